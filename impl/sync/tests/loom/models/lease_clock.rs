//! Threads read the lease clock while NTP slews the system's clocks, and are delayed between two readings.

use std::sync::Arc;

use loom::sync::Mutex;
use loom::sync::atomic::AtomicI64;
use loom::thread;

use crate::explore::{finds, holds};
use crate::lease_clock::{LeaseClock, SystemClock};
use crate::primitives::lock;
use crate::{KeepsPromises, Promises};

const DELAY: i64 = 120;

/// A machine whose slewed clocks gain a twelfth, as chrony may make them.
struct Machine<P> {
    clock: LeaseClock<P>,
    time: Mutex<MachineTime>,
}

#[derive(Clone, Copy)]
struct MachineTime {
    awake: i64,
    suspended: i64,
}

impl<P: Promises> Machine<P> {
    fn new() -> Self {
        let time = Mutex::new(MachineTime { awake: 1_200, suspended: 5_000 });
        Machine { clock: LeaseClock::new(AtomicI64::new(i64::MIN)), time }
    }

    /// Reads the lease clock. The thread is delayed after its first look at a clock of the system.
    fn now(&self, mut delay: i64) -> i64 {
        let now = self.clock.now(|clock| {
            let mut time = lock(&self.time);
            let MachineTime { awake, suspended } = *time;
            time.awake += std::mem::take(&mut delay);
            match clock {
                SystemClock::Raw => awake,
                SystemClock::Monotonic => awake + awake / 12,
                SystemClock::Boottime => awake + awake / 12 + suspended,
            }
        });

        let MachineTime { awake, suspended } = *lock(&self.time);
        let now = now.0.cast_signed();
        assert!(now <= awake + suspended, "the clock shows the future");
        now
    }
}

/// A delayed thread underestimates the suspension, while another one reads the clock twice.
fn two_readers<P: Promises + 'static>() {
    let machine = Arc::new(Machine::<P>::new());
    let shared = Arc::clone(&machine);
    let delayed = thread::spawn(move || shared.now(DELAY));

    let first = machine.now(0);
    let second = machine.now(DELAY);
    assert!(second >= first, "the clock has gone back");

    let other = delayed.join().expect("it does not panic");
    assert!(machine.now(DELAY) >= second.max(other), "the clock has gone back");
}

struct KeepsTheLast;

impl Promises for KeepsTheLast {
    const KEEPS_THE_LONGEST_SUSPENSION: bool = false;
}

struct ReadsMonotonicFirst;

impl Promises for ReadsMonotonicFirst {
    const READS_BOOTTIME_FIRST: bool = false;
}

#[test]
fn the_lease_clock_goes_neither_back_nor_into_the_future() {
    holds("lease clock", None, 100, two_readers::<KeepsPromises>);
    finds("keeps the last", "gone back", None, two_readers::<KeepsTheLast>);
    finds("monotonic first", "the future", None, two_readers::<ReadsMonotonicFirst>);
}

#[test]
fn the_lease_clock_ignores_slewing_and_counts_a_suspension() {
    holds("one reader", None, 1, || {
        let machine = Machine::<KeepsPromises>::new();
        assert_eq!(machine.now(0), 6_200);
        lock(&machine.time).awake += 1_200;
        assert_eq!(machine.now(0), 7_400);
        lock(&machine.time).suspended += 10_000;
        assert_eq!(machine.now(0), 17_400);
        assert_eq!(machine.now(DELAY), 17_400 + DELAY);
    });
}
