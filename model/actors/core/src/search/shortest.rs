//! Finds a shortest run to a goal, breadth first. Only Stateright's search can say that a property holds.
//!
//! Stateright's breadth-first search cannot end at an exact number of states.

use std::collections::{HashSet, VecDeque};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::iter::successors;

use quorate_symbolic::Turn;
use stateright::Model;

use crate::{Action, SmallModel, SmallState};

/// An action, and the position of the step before it.
struct Step {
    turn: Turn,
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
    model: &SmallModel,
    most_states: usize,
    is_goal: &mut dyn FnMut(&SmallState, usize) -> bool,
) -> End {
    let hasher = BuildHasherDefault::<DefaultHasher>::new();

    let first = model.init_states().remove(0);
    let mut seen = HashSet::from([hasher.hash_one(&first)]);
    let mut steps = Vec::new();
    let mut queue = VecDeque::from([(first, None, 0)]);

    while let Some((state, last_step, depth)) = queue.pop_front() {
        if is_goal(&state, depth) {
            return End::Run(actions_up_to(model, &steps, last_step));
        }
        if seen.len() > most_states {
            return End::Limit;
        }

        for (turn, next) in model.next_steps(&state) {
            if seen.insert(hasher.hash_one(&next)) {
                queue.push_back((next, Some(steps.len()), depth + 1));
                steps.push(Step { turn, before: last_step });
            }
        }
    }
    End::AllStates
}

fn actions_up_to(model: &SmallModel, steps: &[Step], last: Option<usize>) -> Vec<Action> {
    let backwards = successors(last, |position| steps[*position].before);
    let mut actions = Vec::from_iter(backwards.map(|position| model.action(steps[position].turn)));
    actions.reverse();
    actions
}
