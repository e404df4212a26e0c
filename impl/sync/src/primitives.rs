//! Atomics and locks, and how this crate takes them.

use std::sync::PoisonError;

pub(crate) use crate::backend::{
    AtomicI64, AtomicU64, Condvar, Mutex, MutexGuard, RwLock, is_over, wait_while,
};

/// Locks the mutex. No thread panics while it holds one of these locks, so none is ever poisoned.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Waits for a notification. It may return without one, so the caller must check its condition
/// again.
pub(crate) fn wait<'a, T>(called: &Condvar, guard: MutexGuard<'a, T>) -> MutexGuard<'a, T> {
    called.wait(guard).unwrap_or_else(PoisonError::into_inner)
}
