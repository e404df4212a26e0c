//! Hands a user's cluster to Stateright, with the claims and the user's invariants as properties.

use std::fmt;

use stateright::{Expectation, Model, Path, Property};

use super::invariant::{MOST_INVARIANTS, OwnInvariant};
use super::prepared::Prepared;
use crate::actors::{ActorAction, ActorState, Actors};
use crate::search::narrate;
use crate::state_space::render::table;

/// A cluster as a [`stateright::Model`]. Call [`Model::checker`] on it.
///
/// It runs Stateright's [`ActorModel`](stateright::actor::ActorModel), and has the same states and
/// actions. Around each step it keeps what no actor can see: the budgets, the distances between the
/// clocks, and the history that the claims need.
///
/// Its properties are `always` properties: `ElectionSafety`, `QuorumIntersection`,
/// `StateMachineSafety`, `LeaseExclusive`, `every other claim`, and your invariants by their names.
pub struct ClusterActors {
    actors: Actors,
    claims: Vec<Property<Actors>>,
    invariants: Vec<(&'static str, OwnInvariant)>,
}

type Condition = fn(&ClusterActors, &ActorState) -> bool;

/// Stateright takes only functions without captures, so each position needs its own.
macro_rules! conditions {
    ($method:ident: $($at:literal)*) => { [$(|model, state| model.$method($at, state)),*] };
}

const CLAIMS: [Condition; 5] = conditions!(claim_holds: 0 1 2 3 4);
const INVARIANTS: [Condition; MOST_INVARIANTS] =
    conditions!(invariant_holds: 0 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15);

impl ClusterActors {
    pub(super) fn new(Prepared { slice, guards, invariants, .. }: Prepared) -> ClusterActors {
        let actors = Actors::new(slice, guards.silent());
        let mut claims = actors.properties();
        claims.retain(|property| property.expectation == Expectation::Always);

        // Stateright takes only static names for properties.
        let named = |it: OwnInvariant| (&*it.name.clone().leak(), it);
        ClusterActors { actors, claims, invariants: invariants.into_iter().map(named).collect() }
    }

    fn claim_holds(&self, at: usize, state: &ActorState) -> bool {
        (self.claims[at].condition)(&self.actors, state)
    }

    fn invariant_holds(&self, at: usize, state: &ActorState) -> bool {
        self.invariants[at].1.holds_in(&self.actors.raft, &self.actors.cluster(state))
    }
}

impl Model for ClusterActors {
    type State = ActorState;
    type Action = ActorAction;

    fn init_states(&self) -> Vec<ActorState> {
        self.actors.init_states()
    }

    fn actions(&self, state: &ActorState, actions: &mut Vec<ActorAction>) {
        self.actors.actions(state, actions);
    }

    fn next_state(&self, last: &ActorState, action: ActorAction) -> Option<ActorState> {
        self.actors.next_state(last, action)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let claims = self.claims.iter().enumerate().map(|(at, it)| (it.name, CLAIMS[at]));
        let invariants = self.invariants.iter().map(|(name, _)| *name).zip(INVARIANTS);
        claims.chain(invariants).map(|(name, holds)| Property::always(name, holds)).collect()
    }

    fn format_action(&self, action: &ActorAction) -> String {
        let direct = self.actors.direct_action(action).filter(|_| !is_sending(action));
        direct.map_or_else(|| self.actors.format_action(action), |action| action.to_string())
    }

    fn format_step(&self, last: &ActorState, action: ActorAction) -> Option<String> {
        let direct = self.actors.direct_action(&action);
        let before = self.actors.cluster(last);
        let after = self.actors.cluster(&self.next_state(last, action)?);

        let told = match direct {
            // The servers may have other names after the step.
            _ if self.actors.raft.slice.symmetric => return Some(table(&after)),
            Some(action) => narrate::step(&self.actors.raft, &before, action, &after),
            None => "the message is lost".to_owned(),
        };
        Some(format!("{told}\n\n{}", table(&after)))
    }

    fn as_svg(&self, path: Path<ActorState, ActorAction>) -> Option<String> {
        self.actors.stateright.as_svg(path)
    }
}

/// The direct model calls such a step a delay, which would mislead here.
fn is_sending(action: &ActorAction) -> bool {
    matches!(action, ActorAction::Timeout(_, crate::actors::Timer::Send(_)))
}

impl fmt::Debug for ClusterActors {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ClusterActors({})", self.actors.raft.slice.name)
    }
}
