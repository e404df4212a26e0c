//! Replaces a leader whose process is gone, without waiting for the election timeout (rules L14, L15).
//!
//! The news may be false: a firewall also refuses connections. So it ends only the part of the promise
//! on which no lease rests. The campaign still needs a quorum of pre-votes, and a voter that hears the
//! leader grants none.

use crate::protocol::Step;
use crate::refusal::Refusal;
use crate::role::Role;
use crate::rules::Rules;
use crate::types::{Duration, NodeId, Term};

/// The first voter campaigns after so many tenths of a heartbeat interval. The others need that time to
/// notice the loss too.
const FIRST_TURN: u64 = 1;

/// Each further voter waits so many tenths longer. A campaign repeats its requests after ten tenths, so
/// no two of five neighbours ask at the same moment.
const NEXT_TURN: u64 = 6;

impl<R: Rules> Step<'_, R> {
    pub(crate) fn leader_lost(&mut self, leader: NodeId, term: Term) {
        let follows = self.node.role == Role::Follower { leader: Some(leader) };
        if !follows || term != self.node.current_term {
            return self.refuse(Refusal::NotInThatRole);
        }
        self.node.role = Role::Follower { leader: None };

        let promised = self.node.promised_until;
        let leased = self.node.leased_until();
        self.node.promised_until =
            self.rules().promise_on_leader_lost(promised, leased, self.now());

        // A server that may not campaign has no reason to wake early.
        if self.may_stand().is_ok() {
            let free_at = self.node.promised_until.max(self.now());
            let turn = free_at.after(self.wait_for_turn(leader));
            self.node.election_deadline = self.node.election_deadline.min(turn);
        }
    }

    /// All voters learn of the loss at once. Two pre-candidates would grant each other's pre-votes and
    /// split the votes, so they take turns in the order of their ids (rule L15).
    ///
    /// No other decision depends on that order. It moves only the election timer, which the models that
    /// rename servers let fire at any time.
    fn wait_for_turn(&self, lost: NodeId) -> Duration {
        let voters = self.configuration().all_voters();
        let earlier = voters.filter(|id| *id != lost && *id < self.node.id).count() as u64;

        let tenth = self.params().heartbeat_interval.0 / 10;
        Duration(tenth.saturating_mul(FIRST_TURN + NEXT_TURN * earlier))
    }
}
