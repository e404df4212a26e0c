//! The model that Stateright searches: the small states, with all conditions of the whole model.

use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};

use quorate_symbolic::Turn;
use stateright::{Model, Property};

use super::{Coverage, Sightings};
use crate::{SmallModel, SmallState};

/// This property is false in the first state that decides a goal.
pub(super) const NO_GOAL: &str = "NoGoal";

/// Stateright's own time limit does not stop a search with one thread. This property does.
pub(super) const STOP: &str = "Stop";

const UNPOISONED: &str = "no thread panics with this lock";

/// What the threads of one search share.
pub(super) struct Watched {
    pub(super) small: SmallModel,
    pub(super) goals: Sightings,
    /// The other properties and witnesses. Stateright would store a path for each state that decides one.
    pub(super) others: Sightings,
    pub(super) has_run: AtomicBool,
    pub(super) is_stopped: AtomicBool,
    /// `None` unless the search counts its steps.
    pub(super) coverage: Option<Mutex<Coverage>>,
}

impl Watched {
    pub(super) fn is_stopped(&self) -> bool {
        self.is_stopped.load(Ordering::Relaxed)
    }

    pub(super) fn coverage(&self) -> Option<Coverage> {
        self.coverage.as_ref().map(|counts| counts.lock().expect(UNPOISONED).clone())
    }

    /// Calls each undecided condition. Returns whether this is the first state that decides a goal.
    fn judge(&self, state: &SmallState) -> bool {
        let decides_goal = self.small.read(state, |model, state| {
            self.others.note(model, state);
            self.goals.note(model, state)
        });

        if let Some(total) = self.coverage.as_ref().filter(|_| !self.is_stopped()) {
            let counts = Coverage::of_state(&self.small, state);
            total.lock().expect(UNPOISONED).add(&counts);
        }
        decides_goal && !self.has_run.swap(true, Ordering::Relaxed)
    }
}

impl Model for Watched {
    type State = SmallState;
    type Action = Turn;

    fn init_states(&self) -> Vec<SmallState> {
        self.small.init_states()
    }

    fn actions(&self, state: &SmallState, turns: &mut Vec<Turn>) {
        self.small.actions(state, turns);
    }

    fn next_state(&self, state: &SmallState, turn: Turn) -> Option<SmallState> {
        self.small.next_state(state, turn)
    }

    /// Stateright looks for an end only after 1,500 states, whose successors can take gigabytes.
    fn within_boundary(&self, _: &SmallState) -> bool {
        !self.is_stopped()
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(NO_GOAL, |watched: &Self, state| !watched.judge(state)),
            Property::sometimes(STOP, |watched: &Self, _| watched.is_stopped()),
        ]
    }
}
