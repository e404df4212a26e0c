//! Tells a state machine that hangs from one that has just finished its work.

use std::marker::PhantomData;
use std::sync::atomic::Ordering;

use crate::primitives::AtomicU64;
use crate::promises::{KeepsPromises, Promises};

/// Counts each call that the state machine has finished, and each part of a snapshot that it has read.
#[derive(Debug)]
pub struct MachineProgress<P = KeepsPromises> {
    count: AtomicU64,
    /// The entries that the state machine is applying in one call.
    entries_in_call: AtomicU64,
    promises: PhantomData<fn() -> P>,
}

impl<P> Default for MachineProgress<P> {
    fn default() -> Self {
        MachineProgress {
            count: AtomicU64::new(0),
            entries_in_call: AtomicU64::new(0),
            promises: PhantomData,
        }
    }
}

impl<P: Promises> MachineProgress<P> {
    /// Call this after publishing what the machine has applied.
    pub fn advance(&self) {
        self.count.fetch_add(1, Ordering::Release);
    }

    /// The machine's next call has so many entries, and may take longer for each.
    pub fn begin_call(&self, entries: usize) {
        self.entries_in_call.store(entries as u64, Ordering::Release);
    }

    /// The entries in the call that the machine has not finished since this count. `None` if it has gone on.
    pub fn stalled_call(&self, count: u64) -> Option<u64> {
        let early = (!P::READS_THE_CALL_FIRST).then(|| self.get());
        let entries = self.entries_in_call.load(Ordering::Acquire);
        (early.unwrap_or_else(|| self.get()) == count).then_some(entries)
    }

    /// The count so far.
    pub fn get(&self) -> u64 {
        self.count.load(Ordering::Acquire)
    }

    /// If the machine has work, a count that it exceeds by finishing that work.
    pub fn awaited(&self, has_unapplied: impl FnOnce() -> bool) -> Option<u64> {
        let before = P::READS_PROGRESS_FIRST.then(|| self.get());
        has_unapplied().then(|| before.unwrap_or_else(|| self.get()))
    }
}
