//! Packs the timers and messages of `added_inputs.rs` into a [`Timer`] or a [`Message`].
//!
//! Programs match on `Timer` and `Msg`, so those enums cannot grow. A *carrier* is a value of an old
//! variant that never occurs otherwise.

use quorate_spec::{
    AddedBody, AddedOutgoing, AppendOutcome, Body, Message, NodeId, Outgoing, Stamp, Term,
    lost_snapshot,
};

use crate::Timer;

/// An added timer is a [`Timer::GiveUp`] for a server that does not exist: its peer's number plus
/// a multiple of this.
const IDS_PER_TIMER: u64 = 100;

/// No leader reaches this round, so no real refusal repeats it.
const LOSS: Stamp = Stamp { round: u64::MAX, ..Stamp::NONE };

/// A timer that [`Timer`] lacks.
#[derive(Clone, Copy)]
pub(crate) enum AddedTimer {
    /// The server sends this peer a snapshot of its committed entries.
    SendSnapshot(NodeId),
    /// It tells this peer that it has lost its snapshot.
    ReportLoss(NodeId),
}

impl From<AddedTimer> for Timer {
    fn from(timer: AddedTimer) -> Timer {
        let (kind, peer) = match timer {
            AddedTimer::SendSnapshot(peer) => (1, peer),
            AddedTimer::ReportLoss(peer) => (2, peer),
        };
        Timer::GiveUp(NodeId(kind * IDS_PER_TIMER + peer.0))
    }
}

/// The added timer that this timer carries, if any.
pub(crate) fn added_timer(timer: Timer) -> Option<AddedTimer> {
    let Timer::GiveUp(NodeId(number)) = timer else { return None };
    let peer = NodeId(number % IDS_PER_TIMER);

    match number / IDS_PER_TIMER {
        1 => Some(AddedTimer::SendSnapshot(peer)),
        2 => Some(AddedTimer::ReportLoss(peer)),
        _ => None,
    }
}

/// The carrier of an added message. A copy travels as it does between nodes. The report of a loss
/// looks like a refusal of entries, which promises nothing.
pub(crate) fn message(term: Term, body: AddedBody) -> Option<Message> {
    match body {
        AddedBody::SnapshotCopy(snapshot) => {
            Some(Message { term, ..lost_snapshot::copy(snapshot) })
        }
        AddedBody::SnapshotLost(lost) => {
            let refusal = AppendOutcome::Conflict { prev_index: lost.index, hint: lost };
            Some(Message { term, stamp: LOSS, body: Body::AppendEntriesReply(refusal) })
        }
        _ => None,
    }
}

/// A message without a carrier never arrives, as if its receiver ran an older release.
pub(crate) fn outgoing(AddedOutgoing { needs, envelope }: AddedOutgoing) -> Option<Outgoing> {
    let message = message(envelope.term, envelope.body)?;
    Some(Outgoing { needs, to: envelope.to, message })
}

/// The added message that this message carries, if any.
pub(crate) fn added_body(message: &Message) -> Option<AddedBody> {
    match &message.body {
        Body::InstallSnapshot { snapshot } if lost_snapshot::is_copy(message) => {
            Some(AddedBody::SnapshotCopy(snapshot.clone()))
        }
        Body::AppendEntriesReply(AppendOutcome::Conflict { hint, .. }) if message.stamp == LOSS => {
            Some(AddedBody::SnapshotLost(*hint))
        }
        _ => None,
    }
}

/// Like [`added_body`], but cheap enough for each state of a search.
pub(crate) fn is_carrier(message: &Message) -> bool {
    message.stamp.round == u64::MAX
}
