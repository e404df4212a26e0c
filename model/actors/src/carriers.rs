//! Packs the messages of `added_inputs.rs` into a [`Message`].
//!
//! A *carrier* is a value of an old variant that never occurs otherwise.

use quorate_spec::{
    AddedBody, AddedOutgoing, AppendOutcome, Body, Message, Outgoing, Stamp, Term, lost_snapshot,
};

/// No leader reaches this round, so no real refusal repeats it.
const LOSS: Stamp = Stamp { round: u64::MAX, ..Stamp::NONE };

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
