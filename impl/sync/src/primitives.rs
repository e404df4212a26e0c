//! Atomics and locks: those of the standard library, or those of loom under `--cfg quorate_loom`.

#[cfg(not(quorate_loom))]
pub(crate) use std::sync::{Condvar, Mutex, MutexGuard, atomic::AtomicU64};

#[cfg(quorate_loom)]
pub(crate) use loom::sync::{Condvar, Mutex, MutexGuard, atomic::AtomicU64};

use std::sync::PoisonError;

/// Locks the mutex. No thread panics while it holds one of these locks, so none is ever poisoned.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Waits for a notification. It may return without one, so the caller must check its condition
/// again.
pub(crate) fn wait<'a, T>(called: &Condvar, guard: MutexGuard<'a, T>) -> MutexGuard<'a, T> {
    called.wait(guard).unwrap_or_else(PoisonError::into_inner)
}

/// Whether loom has found a bug and unwinds. Locks do not work then, so destructors must not take
/// them. In production a thread may panic alone, and its destructors must still tell the other
/// threads.
pub(crate) fn is_over() -> bool {
    cfg!(quorate_loom) && std::thread::panicking()
}
