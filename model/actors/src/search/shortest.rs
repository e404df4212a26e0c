//! Finds a shortest run to a goal, breadth first. Only Stateright's search can say that a property holds.
//!
//! Stateright's breadth-first search has no symmetry, so it would visit many more states.

use std::collections::{HashSet, VecDeque};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::iter::successors;

use stateright::Model;

use crate::symmetry::symmetry_of;
use crate::{Action, RaftModel, State};

/// An action, and the position of the step before it.
struct Step {
    action: Action,
    before: Option<usize>,
}

/// Why the search has ended.
pub(super) enum End {
    Run(Vec<Action>),
    AllStates,
    Limit,
}

/// A shortest run to the goal, unless that lies behind more than `most_states`. `is_goal` also gets
/// the number of steps to its state.
pub(super) fn shortest(
    model: &RaftModel,
    most_states: usize,
    is_goal: &mut dyn FnMut(&State, usize) -> bool,
) -> End {
    let representative = symmetry_of(model).unwrap_or(State::clone);
    let hasher = BuildHasherDefault::<DefaultHasher>::new();

    let first = model.init_states().remove(0);
    let mut seen = HashSet::from([hasher.hash_one(representative(&first))]);
    let mut steps = Vec::new();
    let mut queue = VecDeque::from([(first, None, 0)]);

    while let Some((state, last_step, depth)) = queue.pop_front() {
        if is_goal(&state, depth) {
            return End::Run(actions_up_to(&steps, last_step));
        }
        if seen.len() > most_states {
            return End::Limit;
        }

        for (action, next) in model.next_steps(&state) {
            let is_within = Model::within_boundary(model, &next);
            if is_within && seen.insert(hasher.hash_one(representative(&next))) {
                queue.push_back((next, Some(steps.len()), depth + 1));
                steps.push(Step { action, before: last_step });
            }
        }
    }
    End::AllStates
}

fn actions_up_to(steps: &[Step], last: Option<usize>) -> Vec<Action> {
    let backwards = successors(last, |position| steps[*position].before);
    let mut actions = Vec::from_iter(backwards.map(|position| steps[position].action.clone()));
    actions.reverse();
    actions
}
