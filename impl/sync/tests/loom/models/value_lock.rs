//! Readers of a typed value, while the state machine's thread writes it.

use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};

use loom::sync::{Condvar, Mutex};
use loom::thread;

use crate::backend::TIMEOUTS_COME;
use crate::explore::{finds, holds};
use crate::mistakes::{NeverCalls, WaitsBlindly};
use crate::primitives::{lock, wait};
use crate::value_lock::ValueLock;
use crate::{KeepsPromises, Promises};

/// Polls a future again only after its waker was called, as a runtime does.
#[derive(Default)]
struct Task {
    is_woken: Mutex<bool>,
    woken: Condvar,
}

impl Wake for Task {
    fn wake(self: Arc<Self>) {
        *lock(&self.is_woken) = true;
        self.woken.notify_one();
    }
}

fn run<T>(future: impl Future<Output = T>) -> T {
    let task = Arc::new(Task::default());
    let waker = Waker::from(Arc::clone(&task));
    let mut future = pin!(future);
    loop {
        if let Poll::Ready(output) = future.as_mut().poll(&mut Context::from_waker(&waker)) {
            return output;
        }
        let mut is_woken = lock(&task.is_woken);
        while !std::mem::take(&mut *is_woken) {
            is_woken = wait(&task.woken, is_woken);
        }
    }
}

/// Each write adds 2, and the value is odd meanwhile.
fn start_writer<P: Promises + 'static>(value: &Arc<ValueLock<u8, P>>) -> thread::JoinHandle<()> {
    let value = Arc::clone(value);
    thread::spawn(move || {
        for _ in 0..2 {
            value.write(|number| {
                *number += 1;
                thread::yield_now();
                *number += 1;
            });
        }
    })
}

/// Without timeouts, the writer's pause ends only if the readers end it.
fn two_readers<P: Promises + 'static>(timeouts_come: bool) {
    TIMEOUTS_COME.set(timeouts_come);
    let value = Arc::new(ValueLock::<u8, P>::default());
    let writer = start_writer(&value);
    let shared = Arc::clone(&value);
    let other = thread::spawn(move || run(shared.read(|number| *number)));

    let seen = [run(value.read(|number| *number)), other.join().expect("it does not panic")];
    assert!(seen.iter().all(|number| number % 2 == 0), "a reader sees half a write");
    writer.join().expect("it does not panic");
}

/// One future is polled once and then kept or dropped. The writer and the next reader must still end.
fn an_unpolled_reader(is_dropped: bool) {
    TIMEOUTS_COME.set(!is_dropped);
    let value = Arc::new(ValueLock::<u8>::default());
    let writer = start_writer(&value);

    let mut unpolled = Some(Box::pin(value.read(|number| *number)));
    let _ = unpolled.as_mut().map(|it| it.as_mut().poll(&mut Context::from_waker(Waker::noop())));
    if is_dropped {
        unpolled.take();
    }

    run(value.read(|_| ()));
    writer.join().expect("it does not panic");
    assert_eq!(value.blocking_read(|number| *number), 4);
}

#[test]
fn each_reader_of_a_value_is_woken_and_ends_the_writers_pause() {
    holds("two readers", Some(3), 50, || two_readers::<KeepsPromises>(false));
    holds("two readers, short pause", Some(3), 50, || two_readers::<KeepsPromises>(true));
}

#[test]
fn an_unpolled_or_dropped_read_of_a_value_stops_nobody() {
    holds("unpolled reader", None, 4, || an_unpolled_reader(false));
    holds("dropped reader", None, 4, || an_unpolled_reader(true));
}

#[test]
fn a_lost_wake_up_of_a_values_reader_is_found() {
    finds("never wakes", "deadlock", Some(2), || two_readers::<NeverCalls>(true));
    finds("waits blindly", "deadlock", Some(2), || two_readers::<WaitsBlindly>(true));
}
