//! The time on which leases rest: the hardware's clock, plus the time for which the machine was suspended.
//!
//! The suspended time is the difference of two clocks that NTP slews alike. Reading the one that counts a suspension
//! first can only underestimate that difference, and all threads share the largest one. So a delay between the
//! readings moves the result neither back nor into the future.

use std::marker::PhantomData;
use std::sync::atomic::Ordering;

use quorate_spec::Instant;

use crate::primitives::AtomicI64;
use crate::promises::{KeepsPromises, Promises};

/// A clock of the operating system.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SystemClock {
    /// Is slewed, and counts a suspension.
    Boottime,
    /// Is slewed, and stops during a suspension.
    Monotonic,
    /// Is not slewed, and stops during a suspension.
    Raw,
}

/// See the module's documentation.
#[derive(Debug)]
pub struct LeaseClock<P = KeepsPromises> {
    /// In nanoseconds.
    suspended: AtomicI64,
    promises: PhantomData<fn() -> P>,
}

impl<P: Promises> LeaseClock<P> {
    /// Takes the atomic, because only the standard library's can be made in a constant.
    pub(crate) const fn new(suspended: AtomicI64) -> Self {
        LeaseClock { suspended, promises: PhantomData }
    }

    /// The time, on any thread. `read` returns the nanoseconds of a clock.
    pub fn now(&self, mut read: impl FnMut(SystemClock) -> i64) -> Instant {
        let early = (!P::READS_BOOTTIME_FIRST).then(|| read(SystemClock::Monotonic));
        let boottime = read(SystemClock::Boottime);
        let seen = boottime.saturating_sub(early.unwrap_or_else(|| read(SystemClock::Monotonic)));

        // Lease reads on many threads would contend for a write, so nearly all calls only read.
        let known = self.suspended.load(Ordering::Acquire);
        if seen > known {
            if P::KEEPS_THE_LONGEST_SUSPENSION {
                self.suspended.fetch_max(seen, Ordering::AcqRel);
            } else {
                self.suspended.swap(seen, Ordering::AcqRel);
            }
        }

        let now = read(SystemClock::Raw).saturating_add(seen.max(known));
        Instant(u64::try_from(now).unwrap_or(0))
    }
}
