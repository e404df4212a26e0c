//! Takes the server to the state in which a search begins. These steps are real, and are judged too.

use quorate_spec::{
    AppendOutcome, Body, Configuration, Durable, EntryId, HardState, Index, Input, Log, NodeId,
    RoleName, Snapshot, Stamp, Term,
};
use quorate_testbed::server::ServerDisk;

use super::bounds::LONG_WAIT;
use super::choices::Choices;
use super::inputs::Action;
use super::members::{Clusters, ME};
use super::state::{MOMENT, Model, ROUND, State};

impl Model {
    /// The server at its first start.
    pub(super) fn started(&self) -> State {
        let first = self.members.first.clone();
        let reported = if !first.is_member(ME) {
            Durable::genesis(Configuration::default())
        } else if self.check.is_new {
            Durable::genesis(first)
        } else {
            let last = EntryId { term: Term(1), index: Index(1) };
            let hard_state = HardState { current_term: last.term, voted_for: None };
            Durable { hard_state, log: Log::from_snapshot(Snapshot::new(last, first)) }
        };

        let node = self.protocol.start(ME, reported.clone(), MOMENT);
        let mut state = State { node, disk: ServerDisk { reported, pending: Vec::new() } };
        self.normalize(&mut state);
        state
    }

    /// Takes the steps before the search. `take` returns the state after an action, or none to end the
    /// run. Returns none also if the server cannot get the role in which the search begins.
    pub(super) fn begin(
        &self,
        choose: &mut Choices,
        mut take: impl FnMut(&State, Action) -> Option<State>,
    ) -> Option<State> {
        let mut take_and_sync = |state: &State, action| {
            let mut state = take(state, action)?;
            // A report may elect the server, which then writes again.
            for _ in 0..2 {
                if !state.disk.pending.is_empty() {
                    state = take(&state, Action::Report(state.disk.pending.len()))?;
                }
            }
            Some(state)
        };

        let mut state = self.inherit_entries(self.started(), choose, &mut take_and_sync)?;
        state = take_and_sync(&state, Action::Wait(LONG_WAIT))?;
        if self.check.starts_as_leader() {
            state = elect(&state, &mut take_and_sync)?;
        }
        if matches!(self.check.clusters, Clusters::Changing(_)) {
            state = self.begin_change(state, &mut take_and_sync)?;
        }
        self.is_within_bounds(&state).then_some(state)
    }

    /// A leader of term 1 sends the server some entries, or none.
    fn inherit_entries(
        &self,
        state: State,
        choose: &mut Choices,
        mut take: impl FnMut(&State, Action) -> Option<State>,
    ) -> Option<State> {
        let log = state.node.log();
        let term = Term(1);
        let prev = log.last();
        let last = Index(prev.index.0 + choose.between(0, self.check.inherited));
        if last == prev.index {
            return Some(state);
        }

        let entries = self.entries(log, prev, term, last, choose);
        let leader_commit = Index(choose.between(prev.index.0, last.0));
        let body = Body::AppendEntries { prev, entries, leader_commit };
        let leader = self.members.peers().next()?;
        take(&state, Action::receive(leader, term, Stamp::NONE, body))
    }

    /// Every peer acknowledges the leader's log. Then an operator asks for the change.
    fn begin_change(
        &self,
        mut state: State,
        mut take: impl FnMut(&State, Action) -> Option<State>,
    ) -> Option<State> {
        let term = state.node.current_term();
        let match_index = state.node.log().last().index;
        let body = Body::AppendEntriesReply(AppendOutcome::Accepted { match_index });
        for peer in self.members.peers() {
            state = take(&state, Action::receive(peer, term, Stamp::NONE, body.clone()))?;
        }

        // These answers must no longer count as contact.
        state = take(&state, Action::Wait(LONG_WAIT))?;
        let request = self.members.requests.first()?.clone();
        take(&state, Action::Step(Input::ChangeMembers(request)))
    }
}

/// The server times out. It gets pre-votes and then votes, each only until it has a quorum.
fn elect(state: &State, mut take: impl FnMut(&State, Action) -> Option<State>) -> Option<State> {
    let mut state = take(state, Action::Step(Input::Tick))?;
    for role in [RoleName::PreCandidate, RoleName::Candidate] {
        let voters = state.node.log().configuration().all_voters();
        for voter in voters.filter(|id| *id != ME).collect::<Vec<_>>() {
            if state.node.role().name() == role {
                state = take(&state, grant(&state, voter))?;
            }
        }
    }
    Some(state)
}

/// The vote or pre-vote that the server waits for.
fn grant(state: &State, voter: NodeId) -> Action {
    let term = state.node.current_term();
    let body = match state.node.role().name() {
        RoleName::PreCandidate => {
            Body::PreVoteReply { asked_in: term, round: ROUND, granted: true }
        }
        _ => Body::RequestVoteReply { granted: true },
    };
    Action::receive(voter, term, Stamp::NONE, body)
}
