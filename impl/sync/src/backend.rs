//! The atomics and locks of the standard library. The program `tests/loom` compiles the other files of
//! this crate with loom's instead.

pub(crate) use std::sync::{
    Condvar, Mutex, MutexGuard, RwLock, atomic::AtomicI64, atomic::AtomicU64,
};
use std::time::Instant;

/// Whether destructors must take no locks. That is never so in production: a thread may panic alone,
/// and its destructors must still tell the other threads.
pub(crate) fn is_over() -> bool {
    false
}

/// Waits while the condition holds, but only until `end`. Frees the lock.
pub(crate) fn wait_while<T>(
    called: &Condvar,
    guard: MutexGuard<'_, T>,
    end: Instant,
    condition: impl FnMut(&mut T) -> bool,
) {
    let time_left = end.saturating_duration_since(Instant::now());
    drop(called.wait_timeout_while(guard, time_left, condition));
}
