//! Claims about linearizable reads (thesis §6.4): a read sees every write that any client knew of
//! when the read began.

use crate::effects::{Effects, Input};
use crate::message::{AppendOutcome, Body, Envelope, Stamp};
use crate::node::Node;
use crate::property::history::History;
use crate::read_view::ReadView;
use crate::role::PendingRead;
use crate::types::{Index, Instant, NodeId, Term, Token};

/// A lease read is served at an index that covers every entry committed so far. So it misses no
/// entry that a client can know of (§6.4.1).
#[must_use]
pub fn lease_read_is_linearizable(history: &History, served_at: Index) -> bool {
    served_at >= history.last_committed()
}

/// While a server may serve lease reads, no server leads a later term or has led one (§6.4.1).
/// `led` are the terms that ever had a leader.
#[must_use]
pub fn lease_exclusive(holder: &Node, mut led: impl Iterator<Item = Term>) -> bool {
    led.all(|term| term <= holder.current_term())
}

/// A changed read view is published in the step that changes it. So readers see it before any
/// message of that step leaves, and before any of its commits is acknowledged.
#[must_use]
pub fn published_in_time(before: ReadView, after: ReadView, effects: &Effects) -> bool {
    let fresh = (before != after).then_some(after);
    effects.publish == fresh && effects.commit.is_none_or(|commit| commit <= after.commit_index)
}

/// The view of this node with this lease. [`may_serve`](super::refines::may_serve) checks the lease.
pub(crate) fn view_of(node: &Node, lease_until: Option<Instant>) -> ReadView {
    ReadView {
        term: node.current_term(),
        leader: node.leader(),
        commit_index: node.commit_index(),
        lease_until,
    }
}

/// A leader considers a round of reads or a promise confirmed by a peer only after that peer's
/// answer to a request of the leader's current term. The answer confirms no more than its stamp
/// says (§6.4, rules R3, L1, L2). A new leader starts with nothing confirmed.
#[must_use]
pub fn confirmation_sound(before: &Node, input: &Input, after: &Node) -> bool {
    let Some(is) = after.leadership() else { return true };
    let was = before.leadership().filter(|_| before.current_term() == after.current_term());

    is.peers.iter().all(|(id, peer)| {
        let known = was.and_then(|was| was.peers.get(id)).map_or(Stamp::NONE, |peer| peer.heard);
        let Stamp { round, sent } = borne(input, after, *id).unwrap_or(Stamp::NONE);
        peer.heard.round <= known.round.max(round) && peer.heard.sent <= known.sent.max(sent)
    })
}

/// The stamp of this input, if it is an answer of `from` to a request of the leader's current term.
fn borne(input: &Input, leader: &Node, from: NodeId) -> Option<Stamp> {
    let Envelope { from: sender, message, .. } = input.received()?;
    let answers = matches!(
        message.body,
        Body::AppendEntriesReply(AppendOutcome::Accepted { .. } | AppendOutcome::Conflict { .. })
    );
    let here = *sender == from && message.term == leader.current_term();
    (answers && here).then_some(message.stamp)
}

/// A server that was asked for a read remembers the read until it answers (§6.4, rule R6).
#[must_use]
pub fn waits_for(node: &Node, token: Token) -> bool {
    let own = |read: &PendingRead| read.token == token && read.forwarded_by.is_none();
    node.forwards().iter().any(|forward| forward.token == token)
        || node.leadership().is_some_and(|leadership| leadership.reads.iter().any(own))
}
