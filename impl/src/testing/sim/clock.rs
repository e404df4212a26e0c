//! Clocks of simulated nodes. Each follows tokio's paused time from its own origin and at its own
//! rate. A clock never goes back, not even in a crash.

use std::sync::Mutex;

use quorate_spec::Instant;
use tokio::time;

use crate::runtime::clock::{Clock, span};
use crate::runtime::lock::lock;

/// A clock that can run too fast or too slow.
#[derive(Debug)]
pub(super) struct SimClock(Mutex<ClockRate>);

#[derive(Debug)]
struct ClockRate {
    /// When the rate was set, and what the clock showed then.
    since: time::Instant,
    shown: u64,
    /// How much too fast the clock runs, in parts per million. Negative if it is too slow.
    off: i64,
}

const MILLION: i64 = 1_000_000;

impl SimClock {
    /// A clock that shows `shown` nanoseconds now and runs at the right rate.
    pub(super) fn new(shown: u64) -> SimClock {
        SimClock(Mutex::new(ClockRate { since: time::Instant::now(), shown, off: 0 }))
    }

    /// Makes the clock too fast by `off` parts per million, from now on.
    pub(super) fn set_rate(&self, off: i64) {
        let mut pace = lock(&self.0);
        let shown = pace.shows();
        *pace = ClockRate { since: time::Instant::now(), shown, off };
    }
}

impl ClockRate {
    fn shows(&self) -> u64 {
        let passed = u128::from(span(self.since.elapsed()).0);
        let rate = (MILLION + self.off).max(1).unsigned_abs();
        let counted = passed * u128::from(rate) / u128::from(MILLION.unsigned_abs());
        self.shown + u64::try_from(counted).unwrap_or(u64::MAX)
    }
}

impl Clock for SimClock {
    fn now(&self) -> Instant {
        Instant(lock(&self.0).shows())
    }

    fn counts_suspended_time(&self) -> bool {
        true
    }
}

#[tokio::test(start_paused = true)]
async fn a_simulated_clock_keeps_its_rate_and_never_goes_back() {
    let clock = SimClock::new(7_000);
    time::advance(time::Duration::from_micros(10)).await;
    assert_eq!(clock.now(), Instant(17_000));
    clock.set_rate(500_000);
    assert_eq!(clock.now(), Instant(17_000), "a new rate moves no clock");
    time::advance(time::Duration::from_micros(10)).await;
    assert_eq!(clock.now(), Instant(32_000));
    clock.set_rate(-500_000);
    time::advance(time::Duration::from_micros(10)).await;
    assert_eq!(clock.now(), Instant(37_000));
}
