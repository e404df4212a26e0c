//! Checks that transfers of leadership end, and that they succeed wherever the links allow it.

use std::fmt;

use quorate_spec::{Kind, NodeId, Role, Rules};

use super::BenignRun;
use crate::server::Operation;

/// What goes wrong with a transfer to the server `to`.
pub(super) enum TransferFault {
    NeverEnds { from: NodeId, to: NodeId },
    AcceptsCommand { to: NodeId },
    NotElected { to: NodeId },
    StopsCommits { to: NodeId },
    CostsLeadership { to: NodeId },
}

/// Continues a sentence about the leader.
impl fmt::Display for TransferFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NeverEnds { from, to } => write!(f, "n{from}'s transfer to n{to} never ends"),
            Self::AcceptsCommand { to } => {
                write!(f, "it accepts a command during a transfer to n{to}")
            }
            Self::NotElected { to } => {
                write!(f, "a transfer to n{to} does not make n{to} the leader")
            }
            Self::StopsCommits { to } => write!(f, "nobody commits after a transfer to n{to}"),
            Self::CostsLeadership { to } => {
                write!(f, "it steps down if n{to} misses the TimeoutNow of a transfer")
            }
        }
    }
}

impl BenignRun<'_> {
    /// The first fault of a transfer under way, or of a new one to a voter that this leader reaches.
    pub(super) fn transfer_fault(&self, leader: NodeId) -> Option<TransferFault> {
        if let Some(fault) = self.ids().find_map(|id| self.endless_transfer(id)) {
            return Some(fault);
        }

        let voters = &self.node(leader).log().configuration().voters;
        let mut targets = self.reached(leader).into_iter().filter(|id| voters.contains(id));
        targets.find_map(|to| {
            let fault = self.clone().hand_over(leader, to);
            fault.or_else(|| self.clone().lose_timeout_now(leader, to))
        })
    }

    /// A transfer must end within an election timeout. An old leader that is cut off needs all of it.
    fn endless_transfer(&self, from: NodeId) -> Option<TransferFault> {
        let target = |run: &Self| Some(run.node(from).leadership()?.transfer?.to);
        target(self)?;

        let mut run = self.clone();
        run.act(from, Operation::Lapse);
        run.act(from, Operation::Tick);
        target(&run).map(|to| TransferFault::NeverEnds { from, to })
    }

    /// The target must become the leader, although it lacks the last command at first. If cut links can
    /// prevent that, some leader must commit again.
    fn hand_over(mut self, leader: NodeId, to: NodeId) -> Option<TransferFault> {
        let can_win = self.can_win(leader, to);
        let waiting = self.node(leader).log().configuration().target.as_ref();
        let will_leave = waiting.is_some_and(|members| !members.voters.contains(&to));

        self.act(leader, Operation::Propose);
        self.act(leader, Operation::Transfer(to));
        let before = self.node(leader).log().last();
        self.act(leader, Operation::Propose);
        if self.node(leader).log().last() != before {
            return Some(TransferFault::AcceptsCommand { to });
        }

        self.exchange();
        if self.node(to).is_leader() {
            return None;
        }

        // The target may reach a new voter that the old leader waited for, and complete its own removal.
        let has_left = will_leave && !self.node(to).log().configuration().is_voter(to);
        if can_win && !has_left {
            return Some(TransferFault::NotElected { to });
        }

        match self.until_commit() {
            Some(_) => None,
            None => Some(TransferFault::StopsCommits { to }),
        }
    }

    /// Whether the target reaches a quorum, and hears no later term that a cut link hides from the leader.
    fn can_win(&self, leader: NodeId, to: NodeId) -> bool {
        let rules = &self.model.silent.protocol.rules;
        let node = self.node(leader);
        let deposes = |id: NodeId| {
            self.node(id).current_term() > node.current_term()
                && !self.is_reached(leader, id)
                && self.links.is_open(id, to)
                && (self.links.is_open(to, id)
                    || !matches!(self.node(id).role(), Role::Follower { .. }))
        };

        let votes = |id: NodeId| id == to || self.is_reached(to, id);
        rules.is_election_quorum(node.log().configuration(), &votes) && !self.ids().any(deposes)
    }

    /// The leader must still lead after an election timeout in which every TimeoutNow was lost.
    fn lose_timeout_now(mut self, leader: NodeId, to: NodeId) -> Option<TransferFault> {
        self.act(leader, Operation::Transfer(to));
        self.loses = Some(Kind::TimeoutNow);

        // This is the leader's clock: the other servers hear it before their promises end.
        self.act(leader, Operation::Lapse);
        self.exchange();
        self.check_quorums();
        if self.node(leader).is_leader() {
            None
        } else {
            Some(TransferFault::CostsLeadership { to })
        }
    }
}
