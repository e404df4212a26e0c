//! Random decisions of a simulated run, all derived from its seed.

use std::time::Duration;

use crate::runtime::random::SplitMix;

/// One stream of random numbers.
#[derive(Clone, Debug)]
pub(super) struct Dice(SplitMix);

impl Dice {
    /// An independent stream for each pair of seed and `stream`.
    pub(super) fn new(seed: u64, stream: u64) -> Dice {
        let mut random = SplitMix::seeded(seed);
        let first = random.next() ^ stream.wrapping_mul(0xD134_2543_DE82_EF95);
        Dice(SplitMix::seeded(first))
    }

    pub(super) fn next(&mut self) -> u64 {
        self.0.next()
    }

    /// A number below `limit`, which must not be 0.
    pub(super) fn below(&mut self, limit: u64) -> u64 {
        self.0.next() % limit
    }

    /// True with this probability.
    pub(super) fn chance(&mut self, percent: u64) -> bool {
        self.below(100) < percent
    }

    /// Between `least` and `most` milliseconds.
    pub(super) fn millis(&mut self, least: u64, most: u64) -> Duration {
        Duration::from_millis(least + self.below(most - least + 1))
    }

    /// A random element. `all` must not be empty.
    pub(super) fn one_of<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.below(all.len() as u64) as usize]
    }
}
