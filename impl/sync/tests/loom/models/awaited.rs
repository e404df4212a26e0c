//! Tasks that wait for a value: the sender of a peer's packets, and the clients of forwarded commands.

use std::sync::Arc;
use std::task::{Context, Wake, Waker};

use loom::thread;

use crate::awaited::AwaitedValue;
use crate::explore::{finds, holds};
use crate::mistakes::{NeverCalls, WaitsBlindly};
use crate::task::run;
use crate::{KeepsPromises, Promises};

/// Two threads queue a packet each. The sender takes whatever is there, until it has both.
fn a_queue_of_packets<P: Promises + 'static>() {
    let queue = Arc::new(AwaitedValue::<Vec<u8>, P>::default());
    let threads = [1, 2].map(|packet| {
        let queue = Arc::clone(&queue);
        thread::spawn(move || queue.change(|packets| packets.push(packet)))
    });

    let mut sent = Vec::new();
    while sent.len() < 2 {
        let take =
            |packets: &mut Vec<u8>| Some(std::mem::take(packets)).filter(|it| !it.is_empty());
        sent.extend(run(queue.wait_for(take)));
    }
    sent.sort_unstable();
    assert_eq!(sent, [1, 2]);
    threads.into_iter().for_each(|it| it.join().expect("it does not panic"));
}

/// Two clients wait for different entries, which the state machine applies one after the other.
fn outcomes_for_two_clients<P: Promises + 'static>() {
    let applied = Arc::new(AwaitedValue::<u8, P>::default());
    let clients = [1, 2].map(|entry| {
        let applied = Arc::clone(&applied);
        thread::spawn(move || run(applied.wait_for(|last| (*last >= entry).then_some(()))))
    });

    for entry in [1, 2] {
        applied.change(|last| *last = entry);
    }
    clients.into_iter().for_each(|it| it.join().expect("it does not panic"));
}

#[test]
fn each_task_that_waits_for_a_value_sees_its_change() {
    holds("packets", Some(3), 50, a_queue_of_packets::<KeepsPromises>);
    holds("outcomes", Some(3), 50, outcomes_for_two_clients::<KeepsPromises>);
}

#[test]
fn a_lost_wake_up_of_a_task_that_waits_for_a_value_is_found() {
    finds("packets, blindly", "deadlock", Some(3), a_queue_of_packets::<WaitsBlindly>);
    finds("outcomes, blindly", "deadlock", Some(3), outcomes_for_two_clients::<WaitsBlindly>);
    finds("outcomes, never wakes", "deadlock", Some(3), outcomes_for_two_clients::<NeverCalls>);
}

/// Only its count of references matters.
struct IdleTask;

#[expect(clippy::manual_noop_waker, reason = "the test counts the clones of this waker")]
impl Wake for IdleTask {
    fn wake(self: Arc<Self>) {}
}

#[test]
fn a_wait_keeps_only_the_waker_of_its_last_poll_and_none_once_it_is_dropped() {
    holds("moved wait", None, 1, || {
        let value = AwaitedValue::<()>::default();
        let tasks = [Arc::new(IdleTask), Arc::new(IdleTask)];
        let kept_wakers = || tasks.each_ref().map(|task| Arc::strong_count(task) - 1);
        let mut wait = Box::pin(value.wait_for(|()| None::<()>));

        for (task, expected) in [(0, [1, 0]), (0, [1, 0]), (1, [0, 1])] {
            let waker = Waker::from(Arc::clone(&tasks[task]));
            assert!(wait.as_mut().poll(&mut Context::from_waker(&waker)).is_pending());
            drop(waker);
            assert_eq!(kept_wakers(), expected);
        }
        drop(wait);
        assert_eq!(kept_wakers(), [0, 0]);
    });
}
