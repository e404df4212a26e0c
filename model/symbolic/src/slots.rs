//! A list that many threads read without a lock. Each place is filled once, and never moves.

use std::array;
use std::sync::OnceLock;

/// A place for each number. It takes memory only near the numbers that are in use.
pub struct Slots<T> {
    /// Each bucket has twice the places of the one before.
    buckets: [OnceLock<Box<[OnceLock<T>]>>; 33],
}

impl<T> Slots<T> {
    /// The place of this number.
    pub fn slot(&self, number: u32) -> &OnceLock<T> {
        let position = u64::from(number) + 1;
        let bucket = position.ilog2();
        let size = 1_u64 << bucket;

        let new_bucket = || (0..size).map(|_| OnceLock::new()).collect();
        &self.buckets[bucket as usize].get_or_init(new_bucket)[(position - size) as usize]
    }
}

impl<T> Default for Slots<T> {
    fn default() -> Self {
        Slots { buckets: array::from_fn(|_| OnceLock::new()) }
    }
}
