//! Models the clocks of a cluster: their readings and their rates.

use quorate_spec::{Duration, Instant};

/// The guarantee about the clocks.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Drift {
    /// None: each clock advances independently.
    Unbounded,
    /// Time passes for all servers together. Over any period, no clock is off by more than this
    /// many parts per million. A server that gets no input in the meantime counts as suspended, so
    /// its timers run late.
    Bounded(u32),
}

/// The number of parts in a tick. A clock with this rate is accurate.
const MILLION: u64 = 1_000_000;

/// Each server's clock starts this many ticks ahead of the previous server's.
const START_OFFSET: u64 = 10_000;

/// The clocks of all servers. A crash does not reset them, and they need not agree.
pub(crate) struct DriftingClocks {
    drift: Drift,
    each: Vec<DriftingClock>,
}

struct DriftingClock {
    /// The time in millionths of a tick. A reading rounds down to a full tick, so it is up to one
    /// tick late: the granularity of a lease.
    shows: u64,
    /// How many millionths the clock advances in one tick of real time.
    rate: u64,
}

impl DriftingClocks {
    pub(crate) fn new(servers: usize, drift: Drift) -> DriftingClocks {
        let clock = |i: u64| DriftingClock { shows: START_OFFSET * i * MILLION, rate: MILLION };
        DriftingClocks { drift, each: (1..=servers as u64).map(clock).collect() }
    }

    pub(crate) fn now(&self, id: usize) -> Instant {
        Instant(self.each[id].shows / MILLION)
    }

    /// Whether time always passes for all clocks together.
    pub(crate) fn go_together(&self) -> bool {
        self.drift != Drift::Unbounded
    }

    /// Lets time pass on this clock, or on all clocks if they advance together.
    pub(crate) fn pass(&mut self, id: usize, by: Duration) {
        let together = self.go_together();
        for (i, clock) in self.each.iter_mut().enumerate() {
            if together || i == id {
                clock.shows += by.0 * clock.rate;
            }
        }
    }

    /// How much time must pass until this clock shows `at`.
    pub(crate) fn until(&self, id: usize, at: Instant) -> Duration {
        let DriftingClock { shows, rate } = self.each[id];
        Duration((at.0 * MILLION).saturating_sub(shows).div_ceil(rate))
    }

    /// Sets the rate of this clock from now on: accurate (0), as slow as allowed (1), as fast as
    /// allowed (2), or anything in between. Returns the error in parts per million.
    pub(crate) fn set_rate(&mut self, id: usize, kind: usize, draw: u64) -> i64 {
        let Drift::Bounded(most) = self.drift else { return 0 };
        let most = i64::from(most);
        let off = match kind % 4 {
            0 => 0,
            1 => -most,
            2 => most,
            _ => (draw % (2 * most.unsigned_abs() + 1)).cast_signed() - most,
        };
        self.each[id].rate = MILLION.saturating_add_signed(off).max(1);
        off
    }
}
