//! The locks and atomics that need no loom model. Each name states the reason.
//!
//! If an order between two shared values matters, or a task waits for one, the code belongs in `impl/sync`.
//! A lint refuses the standard types in the rest of this crate (`impl/clippy.toml`).

#![expect(clippy::disallowed_types, reason = "each type here states its reason")]

use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize};
use std::sync::{Mutex, MutexGuard, PoisonError};

/// Each use leaves the data whole, so any order of the uses is right. Nest two of them only in one order.
pub(crate) type PlainLock<T> = Mutex<T>;

/// A counter or a measurement. A reader concludes nothing about other shared data from it.
pub(crate) type PlainNumber = AtomicU64;

/// Like [`PlainNumber`], for a number of things in memory.
pub(crate) type PlainSize = AtomicUsize;

/// One fact. A reader concludes nothing about other shared data from it.
pub(crate) type PlainFlag = AtomicBool;

/// Lets one task at a time do a job. It guards no data.
pub(crate) type TaskTurn = tokio::sync::Mutex<()>;

/// Locks the mutex and ignores poisoning. That is safe here, because no code panics while its data
/// is half changed.
pub(crate) fn lock<T>(mutex: &PlainLock<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
