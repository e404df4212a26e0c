//! Readers of a typed value, while the state machine's thread writes it.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Wake, Waker};

use loom::thread;

use crate::backend::TIMEOUTS_COME;
use crate::explore::{finds, holds};
use crate::mistakes::{NeverCalls, WaitsBlindly};
use crate::task::run;
use crate::value_lock::ValueLock;
use crate::{KeepsPromises, Promises};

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
    holds("two readers", Some(3), 1_000, || two_readers::<KeepsPromises>(false));
    holds("two readers, short pause", Some(3), 1_000, || two_readers::<KeepsPromises>(true));
}

#[test]
fn an_unpolled_or_dropped_read_of_a_value_stops_nobody() {
    holds("unpolled reader", None, 100, || an_unpolled_reader(false));
    holds("dropped reader", None, 50, || an_unpolled_reader(true));
}

#[test]
fn a_lost_wake_up_of_a_values_reader_is_found() {
    finds("never wakes", "deadlock", Some(2), || two_readers::<NeverCalls>(true));
    finds("waits blindly", "deadlock", Some(2), || two_readers::<WaitsBlindly>(true));
}

type Read = Pin<Box<dyn Future<Output = u8> + Send + Sync>>;

/// Begins a read, which must wait. Call this during a write.
fn waiting_read(value: &Arc<ValueLock<u8>>, waker: &Waker) -> Read {
    let value = Arc::clone(value);
    let mut read: Read = Box::pin(async move { value.read(|number| *number).await });

    assert!(read.as_mut().poll(&mut Context::from_waker(waker)).is_pending());
    read
}

#[test]
fn all_woken_readers_get_the_value_before_the_next_write() {
    holds("pause", None, 2, || {
        TIMEOUTS_COME.set(false);
        let value = Arc::new(ValueLock::default());
        let reads = value.write(|_| [(); 2].map(|()| waiting_read(&value, Waker::noop())));

        let readers = thread::spawn(move || reads.map(run));
        value.write(|number| *number = 1);

        let seen = readers.join().expect("it does not panic");
        assert_eq!(seen, [0, 0], "a write has overtaken a woken reader");
    });
}

#[test]
fn a_waiting_read_that_moves_to_another_task_wakes_that_task() {
    holds("moved read", None, 2, || {
        let value = Arc::new(ValueLock::default());
        let reader = value.write(|number| {
            // A read that kept this first waker would leave its new task asleep.
            let read = waiting_read(&value, Waker::noop());
            let reader = thread::spawn(move || run(read));

            thread::yield_now();
            *number = 1;
            reader
        });

        assert_eq!(reader.join().expect("it does not panic"), 1);
    });
}

#[test]
fn a_read_that_is_dropped_during_the_release_delays_no_write() {
    holds("dropped at the release", None, 2, || {
        TIMEOUTS_COME.set(false);
        let value = Arc::new(ValueLock::default());
        let reader = value.write(|_| {
            let read = waiting_read(&value, Waker::noop());
            thread::spawn(move || drop(read))
        });

        value.write(|number| *number = 1);
        reader.join().expect("it does not panic");
        assert_eq!(value.blocking_read(|number| *number), 1);
    });
}

#[test]
fn an_unpolled_read_delays_only_one_write() {
    holds("one pause", None, 1, || {
        let value = Arc::new(ValueLock::default());
        let read = value.write(|_| waiting_read(&value, Waker::noop()));

        TIMEOUTS_COME.set(true);
        value.write(|number| *number = 1);

        // A second pause would now be a deadlock.
        TIMEOUTS_COME.set(false);
        value.write(|number| *number = 2);
        assert_eq!(run(read), 2);
    });
}

/// A task whose last waker drops the task's read.
struct CancelledTask(Read);

impl Wake for CancelledTask {
    fn wake(self: Arc<Self>) {
        drop(self);
    }
}

#[test]
fn a_waker_may_drop_another_read_of_the_same_value() {
    holds("waker with a read", None, 1, || {
        let value = Arc::new(ValueLock::default());
        let read_with_last_waker = || {
            let task = CancelledTask(waiting_read(&value, Waker::noop()));
            waiting_read(&value, &Waker::from(Arc::new(task)))
        };

        // The first waker is dropped with its read, and the second one is woken.
        value.write(|_| drop(read_with_last_waker()));
        drop(value.write(|_| read_with_last_waker()));

        assert_eq!(Arc::strong_count(&value), 1, "a read is leaked");
    });
}
