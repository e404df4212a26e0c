//! Loom's atomics and locks, in place of `src/backend.rs`.

pub(crate) use loom::sync::{Condvar, Mutex, MutexGuard, atomic::AtomicU64};

/// Whether loom has found a bug and unwinds. Locks do not work then, so destructors must not take them.
pub(crate) fn is_over() -> bool {
    std::thread::panicking()
}
