//! The queue to the writer thread: it loses no item, and no thread sleeps for ever.

use std::collections::VecDeque;
use std::sync::Arc;

use crate::{KeepsPromises, Promises, QueueState, Receiver, Sender, queue};
use loom::thread;

use crate::explore::{Preemptions, finds, holds};
use crate::mistakes::{EndsAtOnce, GoesSilently, NeverCalls, WaitsBlindly};

/// Two threads send items and leave. The receiver must get every item, in the order of its sender.
fn two_senders<C: Promises + Send + 'static>() {
    let (sender, receiver) = queue::<u64, C>();
    let other = sender.clone();
    let threads = [
        thread::spawn(move || {
            sender.send(1).expect("the receiver exists");
            sender.send(2).expect("the receiver exists");
            sender.close();
        }),
        thread::spawn(move || other.send(10).expect("the receiver exists")),
    ];
    let (taken, queue_state) = everything(&receiver);
    threads.into_iter().for_each(|thread| thread.join().expect("the sender does not panic"));
    let mine: Vec<u64> = taken.iter().copied().filter(|item| *item < 10).collect();
    assert_eq!((mine, taken.len()), (vec![1, 2], 3), "an item was lost or arrived out of order");
    assert_eq!(queue_state, QueueState::Closed);
}

/// Takes items until no more can arrive.
fn everything<C: Promises>(receiver: &Receiver<u64, C>) -> (VecDeque<u64>, QueueState) {
    let mut taken = VecDeque::new();
    loop {
        match receiver.take(&mut taken) {
            QueueState::Open => receiver.wait(),
            over => return (taken, over),
        }
    }
}

/// Three threads compete for one lock. Without this limit the model takes minutes. No other model
/// of the queue has a limit.
const TWO: Preemptions = Some(2);

#[test]
fn every_item_is_received_in_order() {
    holds("two senders", TWO, 500, two_senders::<KeepsPromises>);
}

#[test]
fn a_lost_wake_up_is_caught() {
    finds("no call at the end", "deadlock", TWO, two_senders::<GoesSilently>);
    finds("a wait without a look", "deadlock", TWO, two_senders::<WaitsBlindly>);
    finds("no call for an item", "deadlock", TWO, an_answer::<NeverCalls>);
}

#[test]
fn closing_a_queue_before_it_is_empty_is_caught() {
    finds("end before empty", "an item was lost", TWO, two_senders::<EndsAtOnce>);
}

/// The sender waits for an answer before it leaves. So only the item itself can wake the receiver.
fn an_answer<C: Promises + Send + 'static>() {
    let (sender, receiver) = queue::<Sender<u64, C>, C>();
    let (answer, answered) = queue::<u64, C>();
    let client = thread::spawn(move || {
        assert!(sender.send(answer).is_ok(), "the receiver is there");
        answered.wait();
        answered.take(&mut VecDeque::new());
        sender.close();
    });
    let (mut taken, mut queue_state) = (VecDeque::new(), QueueState::Open);
    while queue_state == QueueState::Open {
        queue_state = receiver.take(&mut taken);
        for answer in taken.drain(..) {
            answer.send(7).expect("the client waits");
        }
        if queue_state == QueueState::Open {
            receiver.wait();
        }
    }
    client.join().expect("the client got its answer");
}

#[test]
fn a_waiting_receiver_is_woken_for_each_item() {
    holds("an answer", None, 1_000, an_answer::<KeepsPromises>);
}

#[test]
fn a_receiver_learns_that_all_senders_are_gone() {
    holds("abandoned", None, 50, || {
        let (sender, receiver) = queue::<u64, KeepsPromises>();
        let thread = thread::spawn(move || sender.send(1).expect("the receiver exists"));
        assert_eq!(everything(&receiver), (VecDeque::from([1]), QueueState::Abandoned));
        thread.join().expect("the sender does not panic");
    });
}

#[test]
fn an_item_for_a_dropped_receiver_is_not_leaked() {
    holds("deaf", None, 4, || {
        let (sender, receiver) = queue::<Sender<u64>, KeepsPromises>();
        let (inner, inner_receiver) = queue::<u64, KeepsPromises>();
        let thread = thread::spawn(move || drop(receiver));
        drop(sender.send(inner));
        thread.join().expect("the thread does not panic");
        // The item comes back to the sender, or the queue drops it. Either way it is gone.
        assert_eq!(everything(&inner_receiver).1, QueueState::Abandoned);
    });
}

#[test]
fn a_dropped_receiver_frees_an_item_that_holds_a_sender_of_its_queue() {
    struct Job(Arc<Sender<Job>>);

    holds("own sender", None, 1, || {
        let (sender, receiver) = queue::<Job, KeepsPromises>();
        let inner = Arc::new(sender.clone());
        let watched = Arc::downgrade(&inner);
        assert!(sender.send(Job(inner)).is_ok(), "the receiver is there");

        drop(receiver);
        assert_eq!(watched.strong_count(), 0, "the item is leaked");
    });
}

#[test]
fn a_sender_may_be_cloned_while_another_one_leaves() {
    holds("clone", None, 2, || {
        let (sender, receiver) = queue::<u64, KeepsPromises>();
        let other = sender.clone();
        let thread = thread::spawn(move || drop(other));
        drop(sender.clone());
        thread.join().expect("the thread does not panic");
        assert_eq!(receiver.take(&mut VecDeque::new()), QueueState::Open);

        drop(sender);
        assert_eq!(receiver.take(&mut VecDeque::new()), QueueState::Abandoned);
    });
}
