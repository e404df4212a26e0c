//! A value for which tasks wait, such as the packets for a peer.
//!
//! One lock guards the value and the list of waiting tasks. So no change can come between a task's look at the
//! value and the start of its wait.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::marker::PhantomData;
use std::task::{Poll, Waker};

use crate::primitives::{Mutex, is_over, lock};
use crate::promises::{KeepsPromises, Promises};

/// See the module's documentation.
#[derive(Debug)]
pub struct AwaitedValue<T, P = KeepsPromises> {
    state: Mutex<AwaitedState<T>>,
    promises: PhantomData<fn() -> P>,
}

#[derive(Debug)]
struct AwaitedState<T> {
    value: T,
    /// Sorted by ticket.
    waiting: VecDeque<(u64, Waker)>,
    last_ticket: u64,
}

impl<T: Default, P: Promises> Default for AwaitedValue<T, P> {
    fn default() -> Self {
        AwaitedValue::new(T::default())
    }
}

impl<T, P: Promises> AwaitedValue<T, P> {
    /// No task waits yet.
    pub fn new(value: T) -> Self {
        let state = AwaitedState { value, waiting: VecDeque::new(), last_ticket: 0 };
        AwaitedValue { state: Mutex::new(state), promises: PhantomData }
    }

    /// Reads the value, or makes a change for which no task waits.
    pub fn quietly<R>(&self, work: impl FnOnce(&mut T) -> R) -> R {
        work(&mut lock(&self.state).value)
    }

    /// Changes the value, and wakes all tasks that wait.
    pub fn change<R>(&self, change: impl FnOnce(&mut T) -> R) -> R {
        let mut state = lock(&self.state);
        let result = change(&mut state.value);

        // For a single task, the list keeps its memory.
        let first = state.waiting.pop_front();
        let others = if state.waiting.is_empty() {
            VecDeque::new()
        } else {
            std::mem::take(&mut state.waiting)
        };
        // A waker may poll or drop its future at once, which needs this lock.
        drop(state);

        if P::WAKES {
            first.into_iter().chain(others).for_each(|(_, waker)| waker.wake());
        }
        result
    }

    /// Calls `look` now and after each change, until it returns a result. What `look` changes wakes nobody.
    pub async fn wait_for<R>(&self, mut look: impl FnMut(&mut T) -> Option<R>) -> R {
        let mut waiter = Waiter { state: &self.state, ticket: None };
        poll_fn(|context| {
            let mut state = lock(&self.state);
            let found = look(&mut state.value);
            if !P::LOOKS_AGAIN {
                drop(state);
                state = lock(&self.state);
            }

            // A task that also waits for other things polls this future again and again.
            if found.is_none() && waiter.ticket.is_some_and(|it| state.wakes(it, context.waker())) {
                return Poll::Pending;
            }

            let earlier = waiter.ticket.take().and_then(|ticket| state.remove(ticket));
            if found.is_none() {
                waiter.ticket = Some(state.add(context.waker()));
            }

            // The last waker of a task may drop that task's futures, which need this lock.
            drop(state);
            drop(earlier);
            found.map_or(Poll::Pending, Poll::Ready)
        })
        .await
    }
}

impl<T> AwaitedState<T> {
    fn add(&mut self, waker: &Waker) -> u64 {
        self.last_ticket += 1;
        self.waiting.push_back((self.last_ticket, waker.clone()));
        self.last_ticket
    }

    fn wakes(&self, ticket: u64, waker: &Waker) -> bool {
        self.position(ticket).is_some_and(|position| self.waiting[position].1.will_wake(waker))
    }

    fn remove(&mut self, ticket: u64) -> Option<Waker> {
        self.waiting.remove(self.position(ticket)?).map(|(_, waker)| waker)
    }

    fn position(&self, ticket: u64) -> Option<usize> {
        self.waiting.binary_search_by_key(&ticket, |(ticket, _)| *ticket).ok()
    }
}

/// Leaves the list if its future is dropped.
struct Waiter<'a, T> {
    state: &'a Mutex<AwaitedState<T>>,
    ticket: Option<u64>,
}

impl<T> Drop for Waiter<'_, T> {
    fn drop(&mut self) {
        if let Some(ticket) = self.ticket
            && !is_over()
        {
            // The waker is dropped after the lock is free.
            let _waker = lock(self.state).remove(ticket);
        }
    }
}
