//! The lock of a typed value: a reader never blocks its runtime, and the writer never depends on a future.
//!
//! A fair async lock would hand itself to a reader's future, which its caller may never poll again. Here a reader takes
//! the lock and frees it within one poll. So that readers do not starve, the writer pauses for a moment after it has
//! woken some. It wakes each of them only once.

use std::collections::{BTreeMap, BTreeSet};
use std::future::poll_fn;
use std::marker::PhantomData;
use std::sync::{PoisonError, TryLockError};
use std::task::{Poll, Waker};
use std::time::{Duration, Instant};

use crate::primitives::{Condvar, Mutex, RwLock, is_over, lock, wait_while};
use crate::promises::{KeepsPromises, Promises};

/// The writer pauses at most for as long as it has held the lock, within these bounds.
const SHORTEST_PAUSE: Duration = Duration::from_millis(1);
const LONGEST_PAUSE: Duration = Duration::from_millis(10);

/// See the module's documentation. The writer must not panic while it holds the lock.
#[derive(Debug)]
pub struct ValueLock<T, P = KeepsPromises> {
    value: RwLock<T>,
    readers: Mutex<WaitingReaders>,
    all_served: Condvar,
    promises: PhantomData<fn() -> P>,
}

/// Knows each reader by the number of its [`ReaderTicket`].
#[derive(Debug, Default)]
struct WaitingReaders {
    last_ticket: u64,
    /// The readers that wait for the next release.
    waiting: BTreeMap<u64, Waker>,
    /// The readers that the last release has woken, and that have not tried again yet.
    woken: BTreeSet<u64>,
    pause_end: Option<Instant>,
}

impl<T: Default, P> Default for ValueLock<T, P> {
    fn default() -> Self {
        ValueLock {
            value: RwLock::default(),
            readers: Mutex::default(),
            all_served: Condvar::new(),
            promises: PhantomData,
        }
    }
}

impl<T, P: Promises> ValueLock<T, P> {
    /// Passes the value to `query`, once no writer has it.
    pub async fn read<R>(&self, mut query: impl FnOnce(&T) -> R) -> R {
        let mut _ticket = None;
        loop {
            query = match self.try_read(query) {
                Ok(result) => return result,
                Err(query) => query,
            };
            _ticket = Some(poll_fn(|context| Poll::Ready(self.enqueue(context.waker()))).await);

            // The writer may have left before it could see the ticket.
            if P::LOOKS_AGAIN {
                query = match self.try_read(query) {
                    Ok(result) => return result,
                    Err(query) => query,
                };
            }
            next_poll().await;
        }
    }

    /// Passes the value to `query` at once.
    ///
    /// # Errors
    /// Returns the query if the writer has the lock, or waits for it.
    pub fn try_read<R, Q: FnOnce(&T) -> R>(&self, query: Q) -> Result<R, Q> {
        match self.value.try_read() {
            Ok(value) => Ok(query(&value)),
            Err(TryLockError::Poisoned(value)) => Ok(query(&value.into_inner())),
            Err(TryLockError::WouldBlock) => Err(query),
        }
    }

    /// Like [`ValueLock::read`], for a thread that may block.
    pub fn blocking_read<R>(&self, query: impl FnOnce(&T) -> R) -> R {
        query(&self.value.read().unwrap_or_else(PoisonError::into_inner))
    }

    /// Passes the value to `change`, and then wakes the readers. Blocks the thread.
    pub fn write<R>(&self, change: impl FnOnce(&mut T) -> R) -> R {
        self.pause_for_woken_readers();

        let began = Instant::now();
        let result = change(&mut self.value.write().unwrap_or_else(PoisonError::into_inner));

        self.wake_readers(began);
        result
    }

    fn enqueue(&self, waker: &Waker) -> ReaderTicket<'_> {
        let mut readers = lock(&self.readers);
        readers.last_ticket += 1;
        let number = readers.last_ticket;
        readers.waiting.insert(number, waker.clone());
        ReaderTicket { readers: &self.readers, all_served: &self.all_served, number }
    }

    fn pause_for_woken_readers(&self) {
        let readers = lock(&self.readers);
        if let Some(end) = readers.pause_end {
            wait_while(&self.all_served, readers, end, |readers| !readers.woken.is_empty());
        }
    }

    fn wake_readers(&self, write_began: Instant) {
        let now = Instant::now();
        let pause = (now - write_began).clamp(SHORTEST_PAUSE, LONGEST_PAUSE);

        let mut readers = lock(&self.readers);
        let waiting = std::mem::take(&mut readers.waiting);
        readers.woken = waiting.keys().copied().collect();
        readers.pause_end = Some(now + pause);
        // A waker may poll or drop its future at once, which needs this lock.
        drop(readers);

        if P::WAKES {
            waiting.into_values().for_each(Waker::wake);
        }
    }
}

/// Is pending once, and wakes nobody.
async fn next_poll() {
    let mut was_polled = false;
    poll_fn(
        |_| if std::mem::replace(&mut was_polled, true) { Poll::Ready(()) } else { Poll::Pending },
    )
    .await;
}

/// Counts one reader until it has tried again, or its future is dropped.
struct ReaderTicket<'a> {
    readers: &'a Mutex<WaitingReaders>,
    all_served: &'a Condvar,
    number: u64,
}

impl Drop for ReaderTicket<'_> {
    fn drop(&mut self) {
        if is_over() {
            return;
        }

        let mut readers = lock(self.readers);
        let waker = readers.waiting.remove(&self.number);
        if readers.woken.remove(&self.number) && readers.woken.is_empty() {
            self.all_served.notify_one();
        }

        // The last waker of a task may drop that task's futures, which need this lock.
        drop(readers);
        drop(waker);
    }
}
