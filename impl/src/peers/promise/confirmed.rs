//! Keeps leases safe beside a peer that names its promise in no handshake. The leader asks that peer by letter.
//!
//! A letter and a packet have no order, so the peer may restart with a shorter promise right after its answer. But it
//! then outwaits the promise that it has named. So that promise holds from the moment of the leader's question, and
//! the peer's replies support no lease that begins later.

use std::collections::BTreeMap;

use quorate_spec::{Body, Duration, Envelope, Instant, NodeId, Term};
use serde::{Deserialize, Serialize};

use crate::runtime::safeguards::Safeguard;

/// What the leader knew before it sent its letter.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(crate) struct PromiseQuestion {
    pub(crate) asked_at: Instant,
    pub(crate) term: Term,
}

/// A peer's answer. Never change the order of the fields.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub(crate) struct PromiseAnswer {
    /// The promise that the peer has saved: zero for a node without leases.
    pub(crate) promise: Duration,
    pub(crate) term: Term,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(crate) struct ConfirmedPromises {
    own: Duration,
    /// For each peer, the latest question that it has answered with a promise that is long enough.
    pub(super) asked_at: BTreeMap<NodeId, Instant>,
}

impl ConfirmedPromises {
    pub(crate) fn new(own: Duration) -> ConfirmedPromises {
        ConfirmedPromises { own, asked_at: BTreeMap::new() }
    }

    pub(crate) fn is_long_enough(&self, promise: Duration) -> bool {
        promise >= self.own || !Safeguard::ComparesPromises.is_on()
    }

    pub(crate) fn answered(
        &mut self,
        peer: NodeId,
        question: PromiseQuestion,
        answer: PromiseAnswer,
    ) {
        // The peer may have voted in an earlier run, whose promise was shorter and whose reply is still on its way.
        let may_have_voted = answer.term > question.term && Safeguard::ConfirmsOnlyInTerm.is_on();
        if self.is_long_enough(answer.promise) && !may_have_voted {
            let latest = self.asked_at.entry(peer).or_insert(question.asked_at);
            *latest = question.asked_at.max(*latest);
        }
    }

    /// When this node asked the latest question that the peer has confirmed.
    pub(crate) fn latest(&self, peer: NodeId) -> Option<Instant> {
        self.asked_at.get(&peer).copied()
    }

    pub(crate) fn keep_only(&mut self, is_member: impl Fn(NodeId) -> bool) {
        self.asked_at.retain(|id, _| is_member(*id));
    }

    /// Makes a reply support no more of a lease than its sender has confirmed. All else in the reply still counts.
    pub(crate) fn limit(&self, reply: &mut Envelope) {
        if !matches!(reply.message.body, Body::AppendEntriesReply(_)) {
            return;
        }

        let confirmed = self.latest(reply.from);
        if confirmed.is_none() || Safeguard::EndsLeaseWithConfirmation.is_on() {
            reply.message.stamp.sent = reply.message.stamp.sent.min(confirmed);
        }
    }
}
