//! Shows Stateright's actor model of a slice in the Explorer.

use quorate_spec::Envelope;
use quorate_spec::property::ClaimSet;
use stateright::actor::ActorModelAction;
use stateright::{Expectation, Model};

use super::link;
use super::refused::Trial;
use super::slice::{header, leases, verdicts};
use super::story::{self, StepEvent, StepStory};
use super::walk::{ClaimView, HeldLease, PageHeader, Walk};
use crate::actors::{ActorAction, ActorState, Actors, can_act, node_id};
use crate::rules::guards::Guards;
use crate::rules::mutants::Mutation;
use crate::search::actors::{ActorTrace, shortest};
use crate::server::narrate::message;
use crate::state_space::slice::{NetworkModel, Slice};
use crate::state_space::state::State;

/// A counterexample of the actor model is looked for among so many states.
const LIMIT: usize = 1_000_000;

/// The actor model of a slice, to explore step by step.
pub struct ActorWalk {
    model: Actors,
    header: PageHeader,
    mutation: Option<Mutation>,
    initial: ActorState,
}

impl ActorWalk {
    /// The actor model of the slice; none where the slice has a feature that actors do not have.
    #[must_use]
    pub fn of(slice: &Slice, mutation: Option<Mutation>) -> Option<ActorWalk> {
        if !can_act(slice) {
            return None;
        }
        let network = match slice.network {
            // A message has to be under way before it arrives.
            NetworkModel::Pull { parked: 0 } => NetworkModel::Pull { parked: 1 },
            other => other,
        };
        // Servers keep their names, and states keep all that servers know.
        let plain = Slice { actors: true, network, symmetric: false, forgets: false, ..*slice };
        let guards = Guards::of(mutation);
        let model = Actors::new(plain, guards);
        let header = header("actors", &plain, mutation);
        let initial = model.init_states().remove(0);
        Some(ActorWalk { model, header, mutation, initial })
    }

    /// The model.
    #[must_use]
    pub fn model(&self) -> &Actors {
        &self.model
    }

    /// Looks for the shortest way to a state in which the mutant's claim is false, and keeps the link.
    pub fn find_counterexample(&mut self) -> Option<ActorTrace> {
        let claim = self.mutation?.killer();
        let way = shortest(&self.model, ClaimSet::of(&[claim]), LIMIT)?;
        self.initial = way.initial.clone();
        self.header.trace = link::hash(self, &self.header, &way.actions());
        Some(way)
    }
}

impl Walk for ActorWalk {
    type State = ActorState;
    type Action = ActorAction;

    fn header(&self) -> PageHeader {
        self.header.clone()
    }

    fn initial(&self) -> ActorState {
        self.initial.clone()
    }

    fn steps(&self, state: &ActorState) -> Vec<(ActorAction, ActorState)> {
        self.model.next_steps(state)
    }

    fn cluster(&self, state: &ActorState) -> State {
        self.model.cluster(state)
    }

    fn verdicts(&self, state: &ActorState) -> Vec<ClaimView> {
        let raft = &self.model.raft;
        verdicts(raft.slice.claims, raft.false_claims(&self.cluster(state)))
    }

    fn leases(&self, state: &ActorState) -> Vec<HeldLease> {
        leases(&self.model.raft, &self.cluster(state))
    }

    fn sometimes(&self, state: &ActorState) -> Vec<(&'static str, bool)> {
        let properties = self.model.properties().into_iter();
        let sometimes = properties.filter(|it| it.expectation == Expectation::Sometimes);
        sometimes.map(|it| (it.name, (it.condition)(&self.model, state))).collect()
    }

    fn trial(&self) -> Option<Trial> {
        let slice = &self.model.raft.slice;
        let (params, timed) = (slice.params(), slice.clocks.is_some());
        Some(Trial { params, mutation: self.mutation, timed })
    }

    fn tell(&self, before: &ActorState, action: &ActorAction, after: &ActorState) -> StepStory {
        let (before, after) = (self.cluster(before), self.cluster(after));
        if let Some(action) = self.model.direct_action(action) {
            return story::of_slice(&self.model.raft, &before, action, &after);
        }
        let ActorModelAction::Drop(envelope) = action else {
            unreachable!("actors neither crash nor draw numbers by Stateright's own means")
        };
        let (from, to) = (node_id(envelope.src), node_id(envelope.dst));
        let lost = Envelope { from, to, message: envelope.msg.clone() };
        StepStory {
            sentence: format!("a message from n{from} to n{to} is lost: {}", message(&lost)),
            events: vec![StepEvent::At(to, "a message is lost".to_owned())],
            sources: Vec::new(),
        }
    }
}
