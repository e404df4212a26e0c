//! Provides the time to a node. Time is an input of the protocol.

#[cfg(target_os = "linux")]
use std::sync::atomic::{AtomicI64, Ordering};

use quorate_spec::{Duration, Instant};
#[cfg(target_os = "linux")]
use rustix::time::{ClockId, clock_gettime};

/// A monotonic clock in nanoseconds. Its origin is arbitrary, so only differences are meaningful.
pub trait Clock: Send + Sync + 'static {
    /// The current time. It must never go back, and must continue while the machine is suspended.
    /// Otherwise a server that slept would believe that its promises and contacts are still fresh.
    fn now(&self) -> Instant;

    /// Whether the clock continues while the machine is suspended. If not, leases are unsafe, and a
    /// node with leases refuses to start (rule L10).
    fn counts_suspended_time(&self) -> bool;
}

/// The system's monotonic clock.
///
/// On Linux this is `CLOCK_MONOTONIC_RAW` plus the time that the machine was suspended. So it drifts
/// only as its hardware does. NTP slews the system's other clocks, chrony by up to 83,333 ppm.
///
/// On other systems it is [`std::time::Instant`], which may stop while the machine sleeps, so nodes with
/// leases refuse to start there. Whether the clock counts the time while a virtual machine is paused
/// depends on its host. If it does not, a paused leader can serve stale lease reads when it resumes.
#[derive(Clone, Copy, Debug)]
pub struct MonotonicClock {
    #[cfg(not(target_os = "linux"))]
    origin: std::time::Instant,
}

impl MonotonicClock {
    /// Creates the clock. On Linux, all clocks of a process show the same time. On other systems,
    /// each one starts at its creation.
    #[must_use]
    #[allow(clippy::new_without_default, reason = "a clock has no default value")]
    pub fn new() -> MonotonicClock {
        MonotonicClock {
            #[cfg(not(target_os = "linux"))]
            origin: std::time::Instant::now(),
        }
    }
}

#[cfg(target_os = "linux")]
impl Clock for MonotonicClock {
    fn now(&self) -> Instant {
        static SUSPENDED: AtomicI64 = AtomicI64::new(i64::MIN);
        unslewed(&SUSPENDED, |id| {
            let at = clock_gettime(id);
            // The time since boot fits: 2^63 ns are 292 years.
            at.tv_sec.saturating_mul(1_000_000_000).saturating_add(at.tv_nsec)
        })
    }

    fn counts_suspended_time(&self) -> bool {
        true
    }
}

/// Does the work, and also returns the processor time that this thread has spent on it.
#[cfg(target_os = "linux")]
pub(crate) fn processor_time_of<T>(work: impl FnOnce() -> T) -> (T, std::time::Duration) {
    let now = || clock_gettime(ClockId::ThreadCPUTime).try_into().unwrap_or_default();
    let began: std::time::Duration = now();
    let result = work();
    (result, now().saturating_sub(began))
}

/// Does the work. Its processor time counts as zero.
#[cfg(not(target_os = "linux"))]
pub(crate) fn processor_time_of<T>(work: impl FnOnce() -> T) -> (T, std::time::Duration) {
    (work(), std::time::Duration::ZERO)
}

/// Adds the suspended time to the raw clock. `Boottime` and `Monotonic` are slewed alike, and only the
/// first counts a suspension. So their difference is the suspended time.
///
/// Reading `Boottime` first can only underestimate the difference, and `suspended` keeps the largest
/// one. So a delay between the readings moves the result neither back nor into the future.
#[cfg(target_os = "linux")]
fn unslewed(suspended: &AtomicI64, mut read: impl FnMut(ClockId) -> i64) -> Instant {
    let seen = read(ClockId::Boottime).saturating_sub(read(ClockId::Monotonic));
    let known = suspended.load(Ordering::Acquire);
    // Lease reads on many threads would contend for a write, so nearly all calls only read.
    if seen > known {
        suspended.fetch_max(seen, Ordering::AcqRel);
    }
    let now = read(ClockId::MonotonicRaw).saturating_add(seen.max(known));
    Instant(u64::try_from(now).unwrap_or(0))
}

#[cfg(not(target_os = "linux"))]
impl Clock for MonotonicClock {
    fn now(&self) -> Instant {
        Instant(span(self.origin.elapsed()).0)
    }

    fn counts_suspended_time(&self) -> bool {
        false
    }
}

/// Converts a duration of the standard library to the unit of [`Clock`]. Saturates after 584 years.
#[must_use]
pub fn span(duration: std::time::Duration) -> Duration {
    Duration(u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX))
}

/// How long to sleep at `now` until `deadline`. Zero if the deadline has passed.
///
/// Tokio's timer does not count suspended time, so it may wake late after a suspension. This only
/// causes a delay, because each step reads [`Clock::now`]. The timer rounds up and never wakes
/// early; even then, the step would find nothing due and the driver would sleep again.
pub(crate) fn until(deadline: Instant, now: Instant) -> std::time::Duration {
    std::time::Duration::from_nanos(deadline.0.saturating_sub(now.0))
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    const SECOND: i64 = 1_000_000_000;

    /// The clock of a machine that was awake and suspended for so long, and whose slewed clocks lose a
    /// twelfth. Each reading takes `delay`.
    fn now(kept: &AtomicI64, mut awake: i64, suspended: i64, delay: i64) -> i64 {
        let now = unslewed(kept, |id| {
            let (raw, slewed) = (awake, awake - awake / 12);
            awake += delay;
            match id {
                ClockId::MonotonicRaw => raw,
                ClockId::Monotonic => slewed,
                _ => slewed + suspended,
            }
        });
        now.0 as i64
    }

    #[test]
    fn the_clock_ignores_slewing_and_counts_a_suspension() {
        let kept = AtomicI64::new(i64::MIN);
        assert_eq!(now(&kept, 12 * SECOND, 0, 0), 12 * SECOND);
        assert_eq!(now(&kept, 24 * SECOND, 0, 0), 24 * SECOND);
        assert_eq!(now(&kept, 24 * SECOND, 100 * SECOND, 0), 124 * SECOND);
    }

    #[test]
    fn a_delay_between_the_readings_gives_a_time_during_the_call() {
        let kept = AtomicI64::new(i64::MIN);
        let first = now(&kept, 12 * SECOND, 100 * SECOND, SECOND);
        assert!((112 * SECOND..=114 * SECOND).contains(&first), "{first}");
        assert_eq!(now(&kept, 14 * SECOND, 100 * SECOND, 0), 114 * SECOND);
        assert_eq!(now(&kept, 14 * SECOND, 100 * SECOND, SECOND), 116 * SECOND);
    }
}
