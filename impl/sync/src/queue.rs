//! A queue from many threads to one. The taker removes all waiting items at once, so that they can
//! become one group.
//!
//! The queue has no limit. The senders must limit how much may wait.

use std::collections::VecDeque;
use std::marker::PhantomData;
use std::sync::Arc;

use crate::care::{Care, Sound};
use crate::prim::{Condvar, Mutex, MutexGuard, is_over, lock, wait};

/// Creates a queue with one sender.
#[must_use]
pub fn queue<T, C: Care>() -> (Sender<T, C>, Taker<T, C>) {
    let state =
        Backlog { items: VecDeque::new(), senders: 1, closed: false, waits: false, deaf: false };
    let shared = Arc::new(Shared { state: Mutex::new(state), came: Condvar::new() });
    (Sender { shared: Arc::clone(&shared), care: PhantomData }, Taker { shared, care: PhantomData })
}

#[derive(Debug)]
struct Shared<T> {
    state: Mutex<Backlog<T>>,
    /// Notified when the taker waits and an item arrives, or when the last sender leaves.
    came: Condvar,
}

#[derive(Debug)]
struct Backlog<T> {
    items: VecDeque<T>,
    senders: usize,
    /// Whether a sender closed the queue. Otherwise all senders just disappeared.
    closed: bool,
    /// Whether the taker is waiting and needs a notification.
    waits: bool,
    /// Whether the taker is gone.
    deaf: bool,
}

/// The sending end. A clone sends to the same queue.
#[derive(Debug)]
pub struct Sender<T, C: Care = Sound> {
    shared: Arc<Shared<T>>,
    care: PhantomData<C>,
}

/// The receiving end.
#[derive(Debug)]
pub struct Taker<T, C: Care = Sound> {
    shared: Arc<Shared<T>>,
    care: PhantomData<C>,
}

/// Whether more items can arrive.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Feed {
    /// More items may arrive.
    Open,
    /// The queue was closed and all senders have left. Finish the remaining items.
    Closed,
    /// All senders have left without closing the queue. The taker must treat this as a crash.
    Abandoned,
}

impl<T, C: Care> Sender<T, C> {
    /// Adds an item. Never waits for the taker.
    ///
    /// # Errors
    /// Returns the item if the taker is gone.
    pub fn send(&self, item: T) -> Result<(), T> {
        let mut state = lock(&self.shared.state);
        if state.deaf {
            return Err(item);
        }
        state.items.push_back(item);
        self.call(state, C::WAKES);
        Ok(())
    }

    /// Closes the queue. The taker still finishes every item, including those that other senders
    /// add later.
    pub fn close(self) {
        lock(&self.shared.state).closed = true;
    }

    /// Notifies the taker only if it waits, because a notification costs a system call.
    fn call(&self, mut state: MutexGuard<'_, Backlog<T>>, keeps_promise: bool) {
        let waits = std::mem::take(&mut state.waits);
        // Otherwise the taker would wake up only to wait for this lock.
        drop(state);
        if waits && keeps_promise {
            self.shared.came.notify_one();
        }
    }
}

impl<T, C: Care> Clone for Sender<T, C> {
    fn clone(&self) -> Sender<T, C> {
        lock(&self.shared.state).senders += 1;
        Sender { shared: Arc::clone(&self.shared), care: PhantomData }
    }
}

impl<T, C: Care> Drop for Sender<T, C> {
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

impl<T, C: Care> Taker<T, C> {
    /// Moves all waiting items to the end of `into`, and says whether more can arrive.
    pub fn take(&self, into: &mut VecDeque<T>) -> Feed {
        let mut state = lock(&self.shared.state);
        if !C::EMPTIES_BEFORE_THE_END && state.feed() != Feed::Open {
            return state.feed();
        }
        into.append(&mut state.items);
        state.feed()
    }

    /// Waits until there is an item, or until no more can arrive.
    pub fn wait(&self) {
        let mut state = lock(&self.shared.state);
        if !C::LOOKS_AGAIN {
            state.waits = true;
            state = wait(&self.shared.came, state);
        }
        while state.items.is_empty() && state.feed() == Feed::Open {
            state.waits = true;
            state = wait(&self.shared.came, state);
        }
        state.waits = false;
    }
}

impl<T, C: Care> Drop for Taker<T, C> {
    fn drop(&mut self) {
        if is_over() {
            return;
        }
        let mut state = lock(&self.shared.state);
        state.deaf = true;
        let left = std::mem::take(&mut state.items);
        // Drop the items after the lock is released: they may contain senders of this very queue.
        drop(state);
        drop(left);
    }
}

impl<T> Backlog<T> {
    fn feed(&self) -> Feed {
        match (self.senders, self.closed) {
            (1.., _) => Feed::Open,
            (0, true) => Feed::Closed,
            (0, false) => Feed::Abandoned,
        }
    }
}
