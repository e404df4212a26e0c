//! The atomics and locks of the standard library. The program `tests/loom` compiles the other files of
//! this crate with loom's instead.

pub(crate) use std::sync::{Condvar, Mutex, MutexGuard, atomic::AtomicU64};

/// Whether destructors must take no locks. That is never so in production: a thread may panic alone,
/// and its destructors must still tell the other threads.
pub(crate) fn is_over() -> bool {
    false
}
