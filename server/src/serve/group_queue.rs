//! The clients that wait for the next group. An arrival wakes the gathering task only if it completes
//! what that task waits for.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};

use tokio::sync::{Notify, oneshot};
use tokio::time::Instant;

use super::caller::{Caller, Unanswered};

/// The bytes of a full group. With one more batch, it still needs only one round of replication.
const GROUP_BYTES: usize = 44 << 10;
/// Bounds the number of batches in a group, so that its response has room for their replies.
const LEAST_BYTES: usize = 176;

/// A client that waits with others. Its batch is empty if it reads.
pub(super) struct GroupMember<T> {
    pub(super) batch: Vec<u8>,
    pub(super) caller: Caller,
    pub(super) answer: oneshot::Sender<Result<T, Unanswered>>,
}

/// Each client has at most one place in such a queue.
#[derive(Default)]
pub(super) struct GroupQueue<T> {
    waiting: Mutex<WaitingMembers<T>>,
    is_enough: Notify,
}

#[derive(Default)]
struct WaitingMembers<T> {
    members: VecDeque<GroupMember<T>>,
    bytes: usize,
    /// The number of members for which the gathering task waits.
    wanted: usize,
    is_closed: bool,
}

/// The gathering task's end of a queue. After it is dropped, every `join` returns `None`.
pub(super) struct GroupArrivals<'a, T>(pub(super) &'a GroupQueue<T>);

impl<T> GroupQueue<T> {
    /// Joins the next group, and waits for its outcome. `None` if the node stops.
    pub(super) async fn join(
        &self,
        batch: Vec<u8>,
        caller: &Caller,
    ) -> Option<Result<T, Unanswered>> {
        let (answer, answered) = oneshot::channel();
        self.add(GroupMember { batch, caller: caller.clone(), answer });
        answered.await.ok()
    }

    pub(super) fn count(&self) -> usize {
        self.waiting().members.len()
    }

    fn add(&self, member: GroupMember<T>) {
        let mut waiting = self.waiting();
        if waiting.is_closed {
            return;
        }

        waiting.bytes += member.weight();
        waiting.members.push_back(member);
        let is_enough = waiting.is_enough();
        drop(waiting);

        if is_enough {
            self.is_enough.notify_one();
        }
    }

    fn waiting(&self) -> MutexGuard<'_, WaitingMembers<T>> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<T> GroupArrivals<'_, T> {
    /// Waits until the queue has `count` members or a full group. Safe to cancel.
    pub(super) async fn reach(&mut self, count: usize) {
        self.0.waiting().wanted = count;
        while !self.0.waiting().is_enough() {
            self.0.is_enough.notified().await;
        }
    }

    /// How many of the members began their request before this moment.
    pub(super) fn count_before(&self, moment: Instant) -> usize {
        self.0.waiting().members.iter().filter(|member| member.caller.began < moment).count()
    }

    /// The first members, as many as one group holds.
    pub(super) fn take(&mut self) -> Vec<GroupMember<T>> {
        let mut waiting = self.0.waiting();
        let mut count = 0;
        let mut bytes = 0;
        while count < waiting.members.len() && bytes < GROUP_BYTES {
            bytes += waiting.members[count].weight();
            count += 1;
        }

        waiting.bytes -= bytes;
        waiting.members.drain(..count).collect()
    }
}

impl<T> Drop for GroupArrivals<'_, T> {
    fn drop(&mut self) {
        let mut waiting = self.0.waiting();
        waiting.is_closed = true;
        waiting.members.clear();
    }
}

impl<T> WaitingMembers<T> {
    fn is_enough(&self) -> bool {
        self.members.len() >= self.wanted || self.bytes >= GROUP_BYTES
    }
}

impl<T> GroupMember<T> {
    fn weight(&self) -> usize {
        self.batch.len().max(LEAST_BYTES)
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
    use std::task::{Context, Poll, Wake, Waker};

    use super::*;

    #[derive(Default)]
    struct Wakes(AtomicUsize);

    impl Wake for Wakes {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, Relaxed);
        }
    }

    fn add(queue: &GroupQueue<()>, bytes: usize) -> oneshot::Receiver<Result<(), Unanswered>> {
        let (answer, answered) = oneshot::channel();
        queue.add(GroupMember { batch: vec![0; bytes], caller: Caller::server(), answer });
        answered
    }

    /// The arrival that wakes a task which waits for `count` members.
    fn waking_arrival(count: usize, bytes: usize) -> Option<usize> {
        let (queue, wakes) = (GroupQueue::default(), Arc::new(Wakes::default()));
        let (mut arrivals, waker) = (GroupArrivals(&queue), Waker::from(Arc::clone(&wakes)));
        let (mut reach, mut context) = (pin!(arrivals.reach(count)), Context::from_waker(&waker));
        assert!(reach.as_mut().poll(&mut context).is_pending());
        let arrival = (1..1_000).find(|_| {
            drop(add(&queue, bytes));
            wakes.0.load(Relaxed) > 0
        });
        assert!(reach.poll(&mut context).is_ready());
        arrival
    }

    #[test]
    fn only_the_arrival_that_completes_a_group_wakes_the_task() {
        assert_eq!(waking_arrival(1, 0), Some(1));
        assert_eq!(waking_arrival(64, 0), Some(64));
        assert_eq!(waking_arrival(64, 16 << 10), Some(3));
        assert_eq!(waking_arrival(usize::MAX, 0), Some(256));
    }

    #[test]
    fn members_beyond_a_full_group_wait_for_the_next_one_in_their_order() {
        let queue = GroupQueue::default();
        let mut arrivals = GroupArrivals(&queue);
        (16_000..16_007).for_each(|bytes| drop(add(&queue, bytes)));
        let mut next = || Vec::from_iter(arrivals.take().iter().map(|it| it.batch.len() - 16_000));
        assert_eq!([next(), next(), next()], [vec![0, 1, 2], vec![3, 4, 5], vec![6]]);
        assert_eq!(queue.waiting().bytes, 0);
    }

    #[test]
    fn no_client_waits_for_a_task_that_has_ended() {
        let queue = GroupQueue::default();
        let (arrivals, early) = (GroupArrivals(&queue), add(&queue, 0));
        drop(arrivals);
        for answered in [early, add(&queue, 0)] {
            let outcome = pin!(answered).poll(&mut Context::from_waker(Waker::noop()));
            assert!(matches!(outcome, Poll::Ready(Err(_))));
        }
    }
}
