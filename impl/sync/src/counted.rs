//! A value with a count of its changes, such as a node's address book. A thread that keeps a copy needs no lock
//! to see that the copy is current.

use std::marker::PhantomData;
use std::sync::atomic::Ordering;

use crate::primitives::{AtomicU64, Mutex, MutexGuard, lock};
use crate::promises::{KeepsPromises, Promises};

/// See the module's documentation.
#[derive(Debug)]
pub struct CountedValue<T, P = KeepsPromises> {
    value: Mutex<T>,
    changes: AtomicU64,
    promises: PhantomData<fn() -> P>,
}

impl<T, P: Promises> CountedValue<T, P> {
    /// The count begins at zero.
    pub fn new(value: T) -> Self {
        CountedValue { value: Mutex::new(value), changes: AtomicU64::new(0), promises: PhantomData }
    }

    /// Locks the value for what outdates no copy.
    pub fn lock(&self) -> MutexGuard<'_, T> {
        lock(&self.value)
    }

    /// Locks the value, and outdates all copies.
    pub fn change(&self) -> MutexGuard<'_, T> {
        let value = P::COUNTS_UNDER_THE_LOCK.then(|| self.lock());
        self.changes.fetch_add(1, Ordering::Release);
        value.unwrap_or_else(|| self.lock())
    }

    /// Whether the copy with this count is outdated. Updates the count, so copy the value afterwards.
    pub fn has_changed(&self, seen: &mut u64) -> bool {
        let changes = self.changes.load(Ordering::Acquire);
        std::mem::replace(seen, changes) != changes
    }
}
