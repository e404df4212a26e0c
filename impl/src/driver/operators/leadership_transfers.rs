//! Answers operators who wait for a leadership transfer (thesis §3.10).

use quorate_spec::{Index, Instant, Node, NodeId, Params, Refusal, Term};
use thiserror::Error;
use tokio::sync::oneshot;
use tracing::{Span, info, info_span};

use crate::driver::errors::Stopped;

/// Why a leadership transfer did not succeed, and what to do next.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Error)]
pub enum TransferError {
    /// The protocol does not allow the transfer now. Nothing has changed.
    #[error("leadership was not transferred: {0}")]
    Refused(Refusal),
    /// The other node did not take over within an election timeout, so this node continues to lead.
    /// The other node may still take over if the message that asks it to is delayed.
    #[error(
        "n{to} did not take over, so the leader stays the same: check that n{to} runs and can be \
         reached, then retry"
    )]
    GivenUp {
        /// The node that should have taken over.
        to: NodeId,
    },
    /// Another node became leader instead.
    #[error("n{leader} became leader instead of n{to}: ask n{leader} to transfer its leadership")]
    AnotherLeads {
        /// The node that should have taken over.
        to: NodeId,
        /// The current leader.
        leader: NodeId,
    },
    /// The other node did not take over, and no node leads any more.
    #[error("n{to} did not take over, and no node leads: check that a majority of the nodes runs")]
    NobodyLeads {
        /// The node that should have taken over.
        to: NodeId,
    },
    /// The node stopped before the outcome was known.
    #[error("the node stopped before the outcome was known: ask another node which one leads")]
    OutcomeUnknown,
    /// The node has stopped.
    #[error(transparent)]
    Stopped(#[from] Stopped),
}

/// The voter to which this leader can hand over soonest: among those that answered within the last two
/// heartbeat intervals, the one whose log lacks least. If all are silent, the one that answered last.
/// None if the node does not lead, or is the only voter.
///
/// The transfer is safe whichever voter this returns.
pub(crate) fn successor(node: &Node, params: &Params, now: Instant) -> Option<NodeId> {
    let recent = params.heartbeat_interval.0.saturating_mul(2);
    let peers = &node.leadership()?.peers;
    let voters = node.log().configuration().voters.iter().filter(|id| **id != node.id());

    let candidates = voters.filter_map(|id| Some((*id, peers.get(id)?)));
    let best = candidates.max_by_key(|(_, peer)| match peer.last_contact {
        Some(at) if now.0.saturating_sub(at.0) > recent => Readiness::SilentSince(at),
        _ => Readiness::HasLogUpTo(peer.match_index),
    });
    best.map(|(id, _)| id)
}

/// How soon a voter could take over. The greater value is the better one.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Readiness {
    SilentSince(Instant),
    HasLogUpTo(Index),
}

/// The channel to a waiting operator.
pub(crate) type TransferAnswer = oneshot::Sender<Result<(), TransferError>>;

/// The transfer that an operator waits for, at most one at a time.
#[derive(Debug, Default)]
pub(crate) struct Transfers {
    waiting: Option<PendingTransfer>,
}

#[derive(Debug)]
struct PendingTransfer {
    term: Term,
    to: NodeId,
    /// See [`deadline`]. Without a majority, no node ever leads.
    until: Instant,
    answer: TransferAnswer,
    span: Span,
}

/// When to stop waiting for a leader after a transfer that begins now. Within one election timeout, this
/// node gives the transfer up or steps down. Two more are for an election.
pub(crate) fn deadline(params: &Params, now: Instant) -> Instant {
    Instant(now.0.saturating_add(params.election_timeout.0.saturating_mul(3)))
}

impl Transfers {
    /// Records the outcome of a request for a transfer to node `to`: the node refused it, or began
    /// the transfer. The node begins no second transfer before the first has ended, and
    /// [`Transfers::answer_if_ended`] has answered the first operator by then.
    pub(crate) fn asked(
        &mut self,
        node: &Node,
        to: NodeId,
        refused: Option<Refusal>,
        answer: TransferAnswer,
        until: Instant,
    ) {
        if let Some(refusal) = refused {
            info!(%to, %refusal, "a leadership transfer was refused");
            // The operator may have stopped waiting, here and below.
            let _ = answer.send(Err(TransferError::Refused(refusal)));
            return;
        }

        let term = node.current_term();
        let span = info_span!("transfer_leadership", term = term.0, %to);
        span.in_scope(|| info!("the leadership transfer begins"));
        self.waiting = Some(PendingTransfer { term, to, until, answer, span });
    }

    /// Checks after each step whether the transfer has ended.
    pub(crate) fn answer_if_ended(&mut self, node: &Node, now: Instant) {
        let Some(outcome) = self.waiting.as_ref().and_then(|it| it.outcome(node, now)) else {
            return;
        };

        if let Some(PendingTransfer { answer, span, .. }) = self.waiting.take() {
            span.in_scope(|| info!(?outcome, "the leadership transfer has ended"));
            let _ = answer.send(outcome);
        }
    }
}

impl PendingTransfer {
    /// `None` while the transfer may still succeed.
    fn outcome(&self, node: &Node, now: Instant) -> Option<Result<(), TransferError>> {
        let to = self.to;
        if let Some(leadership) = node.leadership()
            && node.current_term() == self.term
        {
            let is_under_way = leadership.transfer.is_some();
            return if is_under_way { None } else { Some(Err(TransferError::GivenUp { to })) };
        }

        match node.leader() {
            None if now < self.until => None,
            None => Some(Err(TransferError::NobodyLeads { to })),
            Some(leader) if leader == to => Some(Ok(())),
            Some(leader) if leader == node.id() => Some(Err(TransferError::GivenUp { to })),
            Some(leader) => Some(Err(TransferError::AnotherLeads { to, leader })),
        }
    }
}
