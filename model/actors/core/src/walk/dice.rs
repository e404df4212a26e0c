//! Random numbers that are the same on every machine.

use quorate_testbed::draws::Draws;

/// The choices of a walk.
pub(super) struct Dice(pub(super) Draws);

impl Dice {
    pub(super) fn below(&mut self, count: usize) -> usize {
        self.0.below(count as u64) as usize
    }

    pub(super) fn one_in(&mut self, count: usize) -> bool {
        self.below(count) == 0
    }

    pub(super) fn pick<T: Copy>(&mut self, items: &[T]) -> T {
        items[self.below(items.len())]
    }
}
