//! Finds a shortest run to a state that a search has already found. No verdict depends on this file.
//!
//! Stateright's breadth-first search has no symmetry, so it would visit up to six times as many states.

use std::collections::{HashSet, VecDeque};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::iter::successors;

use stateright::Model;

use crate::{Action, RaftModel, State, symmetry};

/// Within wide bounds, the goal may lie behind more states than the memory holds. A time limit
/// does not end this search, because the same violation must always give the same run.
const MOST_STATES: usize = 1_000_000;

/// An action, and the position of the step before it.
struct Step {
    action: Action,
    before: Option<usize>,
}

/// A shortest run to the goal, unless that takes too long to find.
pub(super) fn shortest(model: &RaftModel, is_goal: &dyn Fn(&State) -> bool) -> Option<Vec<Action>> {
    let representative = symmetry(&model.cfg);
    let hasher = BuildHasherDefault::<DefaultHasher>::new();

    let mut seen = HashSet::new();
    let mut steps = Vec::new();
    let mut queue = VecDeque::from([(model.init_states().remove(0), None)]);

    while let Some((state, last_step)) = queue.pop_front() {
        if is_goal(&state) {
            return Some(actions_up_to(&steps, last_step));
        }
        if seen.len() > MOST_STATES {
            return None;
        }

        for (action, next) in model.next_steps(&state) {
            let is_within = Model::within_boundary(model, &next);
            if is_within && seen.insert(hasher.hash_one(representative(&next))) {
                queue.push_back((next, Some(steps.len())));
                steps.push(Step { action, before: last_step });
            }
        }
    }
    None
}

fn actions_up_to(steps: &[Step], last: Option<usize>) -> Vec<Action> {
    let backwards = successors(last, |position| steps[*position].before);
    let mut actions = Vec::from_iter(backwards.map(|position| steps[position].action.clone()));
    actions.reverse();
    actions
}
