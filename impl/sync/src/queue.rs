//! A queue from many threads to one. The receiver removes all waiting items at once, so that they can
//! become one group.
//!
//! The queue has no limit. The senders must limit how much may wait.
//!
//! The standard library's channel would do in production. But loom's model of it never reports that
//! the senders are gone, so loom could not check how the writer thread ends.

use std::collections::VecDeque;
use std::marker::PhantomData;
use std::sync::Arc;

use crate::primitives::{Condvar, Mutex, MutexGuard, is_over, lock, wait};
use crate::promises::{KeepsPromises, Promises};

/// Creates a queue with one sender.
#[must_use]
pub fn queue<T, C: Promises>() -> (Sender<T, C>, Receiver<T, C>) {
    let state = Backlog {
        items: VecDeque::new(),
        senders: 1,
        closed: false,
        waits: false,
        receiver_is_gone: false,
    };
    let shared = Arc::new(SharedQueue { state: Mutex::new(state), came: Condvar::new() });
    (
        Sender { shared: Arc::clone(&shared), promises: PhantomData },
        Receiver { shared, promises: PhantomData },
    )
}

#[derive(Debug)]
struct SharedQueue<T> {
    state: Mutex<Backlog<T>>,
    /// Notified when the receiver waits and an item arrives, or when the last sender leaves.
    came: Condvar,
}

#[derive(Debug)]
struct Backlog<T> {
    items: VecDeque<T>,
    senders: usize,
    /// Whether a sender closed the queue. Otherwise all senders just disappeared.
    closed: bool,
    /// Whether the receiver is waiting and needs a notification.
    waits: bool,
    /// Whether the receiver is gone.
    receiver_is_gone: bool,
}

/// The sending end. A clone sends to the same queue.
#[derive(Debug)]
pub struct Sender<T, C: Promises = KeepsPromises> {
    shared: Arc<SharedQueue<T>>,
    promises: PhantomData<C>,
}

/// The receiving end.
#[derive(Debug)]
pub struct Receiver<T, C: Promises = KeepsPromises> {
    shared: Arc<SharedQueue<T>>,
    promises: PhantomData<C>,
}

/// Whether more items can arrive.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum QueueState {
    /// More items may arrive.
    Open,
    /// The queue was closed and all senders have left. Finish the remaining items.
    Closed,
    /// All senders have left without closing the queue. The receiver must treat this as a crash.
    Abandoned,
}

impl<T, C: Promises> Sender<T, C> {
    /// Adds an item. Never waits for the receiver.
    ///
    /// # Errors
    /// Returns the item if the receiver is gone.
    pub fn send(&self, item: T) -> Result<(), T> {
        let mut state = lock(&self.shared.state);
        if state.receiver_is_gone {
            return Err(item);
        }
        state.items.push_back(item);
        self.call(state, C::WAKES);
        Ok(())
    }

    /// Closes the queue. The receiver still finishes every item, including those that other senders
    /// add later.
    pub fn close(self) {
        lock(&self.shared.state).closed = true;
    }

    /// Notifies the receiver only if it waits, because a notification costs a system call.
    fn call(&self, mut state: MutexGuard<'_, Backlog<T>>, keeps_promise: bool) {
        let waits = std::mem::take(&mut state.waits);
        // Otherwise the receiver would wake up only to wait for this lock.
        drop(state);
        if waits && keeps_promise {
            self.shared.came.notify_one();
        }
    }
}

impl<T, C: Promises> Clone for Sender<T, C> {
    fn clone(&self) -> Sender<T, C> {
        lock(&self.shared.state).senders += 1;
        Sender { shared: Arc::clone(&self.shared), promises: PhantomData }
    }
}

impl<T, C: Promises> Drop for Sender<T, C> {
    fn drop(&mut self) {
        if is_over() {
            return;
        }
        let mut state = lock(&self.shared.state);
        state.senders -= 1;
        if state.senders == 0 {
            self.call(state, C::WAKES_AT_THE_END);
        }
    }
}

impl<T, C: Promises> Receiver<T, C> {
    /// Moves all waiting items to the end of `into`, and says whether more can arrive.
    pub fn take(&self, into: &mut VecDeque<T>) -> QueueState {
        let mut state = lock(&self.shared.state);
        if !C::EMPTIES_BEFORE_THE_END && state.queue_state() != QueueState::Open {
            return state.queue_state();
        }
        into.append(&mut state.items);
        state.queue_state()
    }

    /// Waits until there is an item, or until no more can arrive.
    pub fn wait(&self) {
        let mut state = lock(&self.shared.state);
        if !C::LOOKS_AGAIN {
            state.waits = true;
            state = wait(&self.shared.came, state);
        }
        while state.items.is_empty() && state.queue_state() == QueueState::Open {
            state.waits = true;
            state = wait(&self.shared.came, state);
        }
        state.waits = false;
    }
}

impl<T, C: Promises> Drop for Receiver<T, C> {
    fn drop(&mut self) {
        if is_over() {
            return;
        }
        let mut state = lock(&self.shared.state);
        state.receiver_is_gone = true;
        let left = std::mem::take(&mut state.items);
        // Drop the items after the lock is released: they may contain senders of this very queue.
        drop(state);
        drop(left);
    }
}

impl<T> Backlog<T> {
    fn queue_state(&self) -> QueueState {
        match (self.senders, self.closed) {
            (1.., _) => QueueState::Open,
            (0, true) => QueueState::Closed,
            (0, false) => QueueState::Abandoned,
        }
    }
}
