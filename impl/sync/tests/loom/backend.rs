//! Loom's atomics and locks, in place of `src/backend.rs`.

use std::cell::Cell;
use std::time::Instant;

pub(crate) use loom::sync::{Condvar, Mutex, MutexGuard, RwLock, atomic::AtomicU64};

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
