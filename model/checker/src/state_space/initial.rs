//! Creates the initial state of slices with an established leader, by running the protocol itself.

use quorate_spec::property::cluster::leader_undisturbed;
use quorate_spec::{Duration, Envelope, Index, Instant, NodeId, Rules, Term};
use quorate_testbed::server::{E, PRESENT, Server};

use crate::server::intern::Interned;
use crate::server::{Operation, Pacing};
use crate::state_space::model::SliceModel;
use crate::state_space::slice::Established;
use crate::state_space::state::State;

const LEADER: NodeId = NodeId(0);

/// Enough rounds for a pre-vote (if switched on), a vote, the first entry, and its commit.
const ROUNDS_TO_COMMIT: usize = 6;

/// Enough rounds for a pre-vote (if switched on), a vote, and then the first entries and heartbeats.
const ROUNDS_TO_BE_HEARD: usize = 5;

/// The turns that the new voters take, in all, to complete a change. `unmet_premise` checks the result.
const TURNS_OF_CHANGE: usize = 12;

impl SliceModel {
    /// Elects server 0 in term 1. Every member then has the leader's first entry and knows that it
    /// is committed. All of this happens at one instant, before the explored graph begins.
    pub(crate) fn elect(&self, mut state: State) -> State {
        self.campaign(&mut state, ROUNDS_TO_COMMIT);
        state
    }

    /// Elects server 0 in term 1, and lets the other servers hear from it. This happens before the
    /// explored graph begins.
    pub(crate) fn establish(&self, mut state: State, premise: Established) -> State {
        self.campaign(&mut state, ROUNDS_TO_BE_HEARD);

        if let Some(members) = premise.members {
            self.apply(&mut state, LEADER, Operation::ChangeMembers(members));
            let voters = members.voters.iter().map(|id| NodeId(*id)).cycle().take(TURNS_OF_CHANGE);
            for to in voters.filter(|to| *to != LEADER) {
                self.exchange(&mut state, to);
            }
        }
        state
    }

    /// Server 0 times out, then exchanges messages with all others for this many rounds.
    fn campaign(&self, state: &mut State, rounds: usize) {
        self.apply(state, LEADER, Operation::Timeout);
        for to in (0..rounds).flat_map(|_| self.ids()).filter(|to| *to != LEADER) {
            self.exchange(state, to);
        }
    }

    /// Performs the operation at a server. Returns the first message that the server sends.
    fn apply(
        &self,
        state: &mut State,
        id: NodeId,
        operation: Operation,
    ) -> Option<Interned<Envelope>> {
        let outcome = self.dry_run(state.server(id), operation, Pacing::SYNC);
        self.store_reaction(state, id, outcome);
        outcome.sent.first().copied()
    }

    /// The leader sends its request to this server, and gets the reply.
    fn exchange(&self, state: &mut State, to: NodeId) {
        let request = self.apply(state, LEADER, Operation::Transmit(to));
        let reply = request.and_then(|it| self.apply(state, to, Operation::Receive(it)));
        if let Some(reply) = reply {
            self.apply(state, LEADER, Operation::Receive(reply));
        }
    }

    /// How the initial state differs from what the slice's bounds say. A broken rule can spoil the run
    /// that leads to it. The search then starts where that run has ended, and the slice does not pass.
    #[must_use]
    pub(crate) fn unmet_premise(&self) -> Option<String> {
        if !self.slice.led && self.slice.established.is_none() {
            return None;
        }

        let state = self.plain_initial();
        if !leader_undisturbed(&state.server(LEADER).node, Term(1)) {
            return Some("without a leader of term 1".to_owned());
        }

        let committed = |server: &Interned<Server>| server.node.commit_index() == Index(1);
        let mut members = state.servers.iter().take(self.slice.servers - self.slice.joiners);
        if self.slice.led && !members.all(committed) {
            return Some("before all members have committed the leader's first entry".to_owned());
        }

        self.unmet_by_established_leader(&state, self.slice.established?)
    }

    fn unmet_by_established_leader(&self, state: &State, premise: Established) -> Option<String> {
        if premise.flaky.contains(&LEADER.0) {
            return Some("with a leader that times out itself".to_owned());
        }

        let leader = &state.server(LEADER).node;
        let (at, configuration) = leader.log().latest_configuration();
        let done = !configuration.is_joint() && at <= leader.commit_index();
        if premise.members.is_some_and(|to| !done || configuration.destination() != to.target()) {
            return Some(format!("with the members {configuration:?}"));
        }

        // A mutant may make no promises.
        let contact =
            self.silent.protocol.rules.promise_on_contact(Instant(0), PRESENT, Duration(E));
        let promises = self.slice.election.stickiness && contact > PRESENT;
        for voter in configuration.voters.iter().filter(|voter| **voter != LEADER) {
            let node = &state.server(*voter).node;
            if node.leader() != Some(LEADER) || node.current_term() != Term(1) {
                return Some(format!("before n{voter} follows the leader"));
            }
            if promises && node.promised_until() <= PRESENT {
                return Some(format!("before n{voter} has promised the leader its vote"));
            }
        }
        None
    }
}
