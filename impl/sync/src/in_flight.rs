//! Counts the writes that callers wait for, so that a shutdown can let them finish.

use std::sync::atomic::Ordering;

use crate::awaited::AwaitedValue;
use crate::primitives::{AtomicU64, is_over};
use crate::promises::{KeepsPromises, Promises};

/// This bit of the count says that no further write may begin.
const CLOSED: u64 = 1 << (u64::BITS - 1);

/// A write counts from its call to its outcome, with all its attempts.
#[derive(Debug)]
pub struct WritesInFlight<P = KeepsPromises> {
    count: AtomicU64,
    is_drained: AwaitedValue<bool, P>,
}

/// Counts as a write until it is dropped.
#[derive(Debug)]
pub struct WriteInFlight<'a, P: Promises = KeepsPromises>(&'a WritesInFlight<P>);

impl<P: Promises> Default for WritesInFlight<P> {
    fn default() -> Self {
        WritesInFlight { count: AtomicU64::new(0), is_drained: AwaitedValue::new(false) }
    }
}

impl<P: Promises> WritesInFlight<P> {
    /// `None` after [`close`](Self::close).
    pub fn begin(&self) -> Option<WriteInFlight<'_, P>> {
        let early = (!P::COUNTS_AND_CHECKS_AT_ONCE).then(|| self.count.load(Ordering::Acquire));
        let before = self.count.fetch_add(1, Ordering::AcqRel);

        // A refused write was counted too, so it must end like any other.
        let write = WriteInFlight(self);
        if early.unwrap_or(before) & CLOSED == 0 { Some(write) } else { None }
    }

    /// Refuses all further writes. Returns whether any is in flight.
    pub fn close(&self) -> bool {
        self.count.fetch_or(CLOSED, Ordering::AcqRel) & !CLOSED > 0
    }

    /// Waits until the last write has ended. Call it only if [`close`](Self::close) has found one.
    pub async fn drained(&self) {
        self.is_drained.wait_for(|is_drained| is_drained.then_some(())).await;
    }
}

impl<P: Promises> Drop for WriteInFlight<'_, P> {
    fn drop(&mut self) {
        if !is_over() && self.0.count.fetch_sub(1, Ordering::AcqRel) == CLOSED + 1 {
            self.0.is_drained.change(|is_drained| *is_drained = true);
        }
    }
}
