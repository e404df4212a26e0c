//! Loom's atomics and locks, in place of `src/backend.rs`.

use std::cell::Cell;
use std::ops::{Deref, DerefMut};
use std::sync::{LockResult, TryLockError, TryLockResult};
use std::time::Instant;

pub(crate) use loom::sync::{Condvar, Mutex, MutexGuard, atomic::AtomicI64, atomic::AtomicU64};
use loom::sync::{RwLockReadGuard, RwLockWriteGuard};

use crate::primitives::lock;

thread_local! {
    /// Loom has no clock, so each timeout comes at once or never. All threads of a model run on the test's thread.
    pub(crate) static TIMEOUTS_COME: Cell<bool> = const { Cell::new(false) };
}

/// Whether loom has found a bug and unwinds. Locks do not work then, so destructors must not take them.
pub(crate) fn is_over() -> bool {
    std::thread::panicking()
}

pub(crate) fn wait_while<T>(
    called: &Condvar,
    mut guard: MutexGuard<'_, T>,
    _end: Instant,
    mut condition: impl FnMut(&mut T) -> bool,
) {
    while !TIMEOUTS_COME.get() && condition(&mut guard) {
        guard = crate::primitives::wait(called, guard);
    }
}

/// Loom's lock, for one writer. Loom never switches threads at a release, so it would miss a
/// `try_read` that fails just before. Here both take a mutex, and loom tries them in either order.
#[derive(Debug, Default)]
pub(crate) struct RwLock<T> {
    value: loom::sync::RwLock<T>,
    /// Whether the writer has the lock, or waits for it.
    has_writer: Mutex<bool>,
}

impl<T> RwLock<T> {
    pub(crate) fn read(&self) -> LockResult<RwLockReadGuard<'_, T>> {
        self.value.read()
    }

    pub(crate) fn try_read(&self) -> TryLockResult<RwLockReadGuard<'_, T>> {
        if *lock(&self.has_writer) {
            return Err(TryLockError::WouldBlock);
        }
        self.value.try_read()
    }

    pub(crate) fn write(&self) -> LockResult<WriteGuard<'_, T>> {
        *lock(&self.has_writer) = true;
        let value = self.value.write().expect("loom poisons no lock");
        Ok(WriteGuard { value, has_writer: &self.has_writer })
    }
}

pub(crate) struct WriteGuard<'a, T> {
    value: RwLockWriteGuard<'a, T>,
    has_writer: &'a Mutex<bool>,
}

impl<T> Deref for WriteGuard<'_, T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.value
    }
}

impl<T> DerefMut for WriteGuard<'_, T> {
    fn deref_mut(&mut self) -> &mut T {
        &mut self.value
    }
}

impl<T> Drop for WriteGuard<'_, T> {
    fn drop(&mut self) {
        if !is_over() {
            *lock(self.has_writer) = false;
        }
    }
}
