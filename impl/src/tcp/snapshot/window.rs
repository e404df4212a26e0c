//! Decides how many bytes of a snapshot may be under way, beyond the chunk whose answer is next.

use std::time::Duration;

/// On a faster link, one chunk at a time fills the link. An interruption then repeats at most that chunk.
const FAR: Duration = Duration::from_millis(10);
/// The round trip is the shortest of at least this many, so that a busy machine does not look far away.
const SAMPLES: usize = 3;
/// The most bytes under way.
const MOST: u64 = 32 << 20;

/// The round trips of one connection.
#[derive(Debug)]
pub(super) struct Window {
    /// The limit of the transfer, in bytes per second. Zero keeps one chunk under way.
    rate: u64,
    shortest: Duration,
    samples: usize,
}

impl Window {
    pub(super) fn new(rate: u64) -> Window {
        Window { rate, shortest: Duration::MAX, samples: 0 }
    }

    /// An answer has come this long after its request.
    pub(super) fn answered(&mut self, after: Duration) {
        self.shortest = self.shortest.min(after);
        self.samples += 1;
    }

    /// The round trip of a long link, or else zero.
    pub(super) fn round_trip(&self) -> Duration {
        let is_long = self.samples >= SAMPLES && self.shortest >= FAR;
        if is_long { self.shortest } else { Duration::ZERO }
    }

    /// Twice what the rate allows in a round trip, because the receiver also needs time.
    pub(super) fn bytes(&self) -> u64 {
        let per_round_trip = self.rate as f64 * self.round_trip().as_secs_f64();
        MOST.min((2.0 * per_round_trip) as u64)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_link_that_is_always_slow_gets_a_window() {
        let bytes = |rate, millis: &[u64]| {
            let mut window = Window::new(rate);
            millis.iter().for_each(|it| window.answered(Duration::from_millis(*it)));
            window.bytes()
        };
        assert_eq!(bytes(1000, &[500, 600]), 0);
        assert_eq!(bytes(1000, &[500, 600, 700]), 1000);
        assert_eq!(bytes(1000, &[500, 600, 1]), 0);
        assert_eq!(bytes(u64::MAX, &[500; 3]), MOST);
    }
}
