//! Models the delay of a message, and the time until a reply arrives.

use quorate_spec::Duration;
use quorate_testbed::draws::Draws;

/// The delay of a message in one direction: a minimum delay plus an exponentially distributed part.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct Delay {
    /// The minimum delay, in ticks.
    pub floor: f64,
    /// The mean of the exponentially distributed part, in ticks. With 0, the delay is constant.
    pub tail: f64,
}

impl Delay {
    /// A constant delay.
    #[must_use]
    pub(crate) fn constant(ticks: u64) -> Delay {
        Delay { floor: ticks as f64, tail: 0.0 }
    }

    /// The delay of one direction if both directions take `round_trip` ticks on average. `share` is
    /// the variable share of the delay.
    #[must_use]
    pub(crate) fn of_round_trip(round_trip: f64, share: f64) -> Delay {
        let mean = round_trip / 2.0;
        Delay { floor: mean * (1.0 - share), tail: mean * share }
    }

    /// The delay, multiplied by this factor.
    #[must_use]
    pub fn times(self, factor: f64) -> Delay {
        Delay { floor: self.floor * factor, tail: self.tail * factor }
    }

    pub(crate) fn draw(self, draws: &mut Draws) -> Duration {
        let extra = if self.tail == 0.0 { 0.0 } else { self.tail * draws.exponential() };
        Duration((self.floor + extra).round() as u64)
    }
}

/// The time until a server acknowledges an entry. For a follower, it consists of two message delays
/// and a disk write. For the leader, it is only the disk write.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct AckTime {
    /// The minimum time, in ticks.
    pub floor: f64,
    /// The mean of each of the two exponentially distributed delays, in ticks.
    pub tail: f64,
}

impl AckTime {
    /// The time for a follower with this message delay.
    #[must_use]
    pub fn of(delay: Delay, fsync: Duration) -> AckTime {
        AckTime { floor: 2.0 * delay.floor + fsync.0 as f64, tail: delay.tail }
    }

    /// The time for the leader itself, which needs only its disk.
    #[must_use]
    pub fn own(fsync: Duration) -> AckTime {
        AckTime { floor: fsync.0 as f64, tail: 0.0 }
    }

    /// The probability that the acknowledgement arrives within this many ticks. The sum of two
    /// exponential delays with the same mean has an Erlang distribution of order two.
    #[must_use]
    pub fn within(self, ticks: f64) -> f64 {
        let beyond = ticks - self.floor;
        if beyond < 0.0 {
            return 0.0;
        }
        if self.tail == 0.0 {
            return 1.0;
        }
        let x = beyond / self.tail;
        1.0 - (-x).exp() * (1.0 + x)
    }
}
