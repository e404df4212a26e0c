//! The lock of a typed value: a reader never blocks its runtime, and the writer never depends on a future.
//!
//! A fair async lock would hand itself to a reader's future, which its caller may never poll again. Here a reader takes
//! the lock and frees it within one poll. So that readers do not starve, the writer pauses for a moment after it has
//! woken some. It wakes each of them only once.

use std::sync::{Condvar, Mutex, PoisonError, RwLock, TryLockError};
use std::time::{Duration, Instant};

use tokio::sync::Notify;

use crate::runtime::lock::lock;

/// The writer pauses at most for as long as it has held the lock, within these bounds.
const SHORTEST_PAUSE: Duration = Duration::from_millis(1);
const LONGEST_PAUSE: Duration = Duration::from_millis(10);

/// The writer must not panic while it holds the lock.
#[derive(Default)]
pub(super) struct ValueLock<T> {
    value: RwLock<T>,
    readers: Mutex<WaitingReaders>,
    released: Notify,
    all_served: Condvar,
}

#[derive(Default)]
struct WaitingReaders {
    /// How often the writer has freed the lock.
    releases: u64,
    /// The readers that wait for the next release.
    waiting: usize,
    /// The readers that the last release has woken, and that have not read yet.
    woken: usize,
    pause_end: Option<Instant>,
}

impl<T> ValueLock<T> {
    pub(super) async fn read<R>(&self, mut query: impl FnOnce(&T) -> R) -> R {
        let mut _place = None;
        loop {
            let released = self.released.notified();
            query = match self.try_read(query) {
                Ok(result) => return result,
                Err(query) => query,
            };
            _place = Some(ReaderPlace::take(&self.readers, &self.all_served));
            released.await;
        }
    }

    /// Returns the query if the writer has the lock, or waits for it.
    pub(super) fn try_read<R, Q: FnOnce(&T) -> R>(&self, query: Q) -> Result<R, Q> {
        match self.value.try_read() {
            Ok(value) => Ok(query(&value)),
            Err(TryLockError::Poisoned(value)) => Ok(query(&value.into_inner())),
            Err(TryLockError::WouldBlock) => Err(query),
        }
    }

    pub(super) fn blocking_read<R>(&self, query: impl FnOnce(&T) -> R) -> R {
        query(&self.value.read().unwrap_or_else(PoisonError::into_inner))
    }

    pub(super) fn write<R>(&self, change: impl FnOnce(&mut T) -> R) -> R {
        let readers = lock(&self.readers);
        let pause = readers
            .pause_end
            .map_or(Duration::ZERO, |end| end.saturating_duration_since(Instant::now()));
        drop(self.all_served.wait_timeout_while(readers, pause, |readers| readers.woken > 0));

        let began = Instant::now();
        let result = change(&mut self.value.write().unwrap_or_else(PoisonError::into_inner));

        let now = Instant::now();
        let mut readers = lock(&self.readers);
        readers.releases += 1;
        readers.woken = std::mem::take(&mut readers.waiting);
        readers.pause_end = Some(now + (now - began).clamp(SHORTEST_PAUSE, LONGEST_PAUSE));
        drop(readers);
        self.released.notify_waiters();
        result
    }
}

/// Counts one reader until it has read, or its future is dropped.
struct ReaderPlace<'a> {
    readers: &'a Mutex<WaitingReaders>,
    all_served: &'a Condvar,
    releases: u64,
}

impl<'a> ReaderPlace<'a> {
    fn take(readers: &'a Mutex<WaitingReaders>, all_served: &'a Condvar) -> Self {
        let mut counts = lock(readers);
        counts.waiting += 1;
        ReaderPlace { readers, all_served, releases: counts.releases }
    }
}

impl Drop for ReaderPlace<'_> {
    fn drop(&mut self) {
        let mut readers = lock(self.readers);
        if readers.releases == self.releases {
            readers.waiting -= 1;
        } else if readers.releases == self.releases + 1 {
            readers.woken -= 1;
            if readers.woken == 0 {
                self.all_served.notify_one();
            }
        }
    }
}
