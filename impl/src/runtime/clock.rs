//! Provides the time to a node. Time is an input of the protocol.

use quorate_spec::{Duration, Instant};
#[cfg(target_os = "linux")]
use quorate_sync::{LEASE_CLOCK, SystemClock};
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
        LEASE_CLOCK.now(|clock| {
            let at = clock_gettime(match clock {
                SystemClock::Boottime => ClockId::Boottime,
                SystemClock::Monotonic => ClockId::Monotonic,
                SystemClock::Raw => ClockId::MonotonicRaw,
            });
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
