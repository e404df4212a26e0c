//! Chooses the steps of a random run. Each run draws its own weights for the kinds of steps, so that some
//! runs are calm and others full of faults.

use quorate_testbed::draws::Draws;
use quorate_testbed::rules::coverage::ACTION_KINDS;

use crate::state_space::action::{Action, Fates};
use crate::state_space::model::SliceModel;
use crate::state_space::state::State;

/// Each kind of step has two classes: its messages all arrive, or not.
const CLASSES: usize = 2 * ACTION_KINDS.len();

/// The sides of a partition change once in so many choices, on average.
const PARTITION_LENGTH: u64 = 16;

/// How likely each step is in one run.
pub(super) struct StepWeights {
    draws: Draws,
    /// A factor of 1, 4 or 16 for each class of steps.
    factors: [u64; CLASSES],
    /// A bit for each server. Messages between the two sides are rare, until the sides change.
    sides: u64,
}

impl StepWeights {
    pub(super) fn new(mut draws: Draws) -> StepWeights {
        let factors = std::array::from_fn(|_| 1 << (2 * draws.below(3)));
        StepWeights { draws, factors, sides: 0 }
    }

    /// Takes one of these actions that changes something, if there is one.
    pub(super) fn step(
        &mut self,
        model: &SliceModel,
        state: &State,
        mut actions: Vec<Action>,
    ) -> Option<(Action, State)> {
        while !actions.is_empty() {
            let action = actions.swap_remove(self.choose(&actions));
            if let Some(next) = model.after(state, action) {
                model.coverage().saw_action(action.kind());
                return Some((action, model.without_dead_messages(next)));
            }
        }
        None
    }

    /// The position of a random action. A class with many actions is not more likely for that reason.
    fn choose(&mut self, actions: &[Action]) -> usize {
        if self.draws.below(PARTITION_LENGTH) == 0 {
            // Half of the changes put all servers on one side.
            self.sides = self.draws.draw() * self.draws.below(2);
        }

        let mut sizes = [0; CLASSES];
        for action in actions {
            sizes[class(action)] += 1;
        }
        let weight = |it: &Action| 1 + self.weight(it) * self.factors[class(it)] / sizes[class(it)];
        let weights: Vec<u64> = actions.iter().map(weight).collect();

        let drawn = self.draws.below(weights.iter().sum());
        let mut sum = 0;
        let position = weights.iter().position(|weight| {
            sum += weight;
            drawn < sum
        });
        position.expect("the number is below the sum")
    }

    /// Most steps deliver a message or finish a write: a violation needs a cluster that works.
    fn weight(&self, action: &Action) -> u64 {
        let link = |from: u64, to: u64| {
            let crosses_partition = (self.sides >> from ^ self.sides >> to) & 1 == 1;
            if crosses_partition { 1 } else { 32 }
        };

        let weight = match action {
            Action::Exchange(from, to, ..) => 32 * link(from.0, to.0),
            Action::Deliver(envelope, _) => 12 * link(envelope.from.0, envelope.to.0),
            Action::Report(..) => 512,
            Action::Advance(_) | Action::AdvanceAll | Action::Lapse(_) => 256,
            Action::Park(..) | Action::Timeout(..) => 96,
            Action::Crash(..) | Action::Lose(..) | Action::Wipe(_) => 24,
            _ => 64,
        };
        weight * if action.fates() == Fates::ON_THEIR_WAY { 256 } else { 48 }
    }
}

/// The action's position among the [`CLASSES`].
fn class(action: &Action) -> usize {
    2 * action.kind() + usize::from(action.fates() != Fates::ON_THEIR_WAY)
}
