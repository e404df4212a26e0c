//! Computes how long to wait before the next attempt to connect.

use std::time::Duration;

use crate::runtime::random::SplitMix;

/// Waiting times that double, each shortened by a random part. Nodes that lost their connections at
/// the same moment would otherwise always retry at the same moment.
pub(crate) struct Backoff {
    next: Duration,
    first: Duration,
    longest: Duration,
    random: SplitMix,
}

impl Backoff {
    pub(crate) fn new(first: Duration, longest: Duration, seed: u64) -> Backoff {
        Backoff { next: first, first, longest, random: SplitMix::seeded(seed) }
    }

    /// The next waiting time: between half of its full length and all of it.
    pub(crate) fn wait(&mut self) -> Duration {
        let whole = self.next.min(self.longest);
        self.next = whole.saturating_mul(2);

        let draw = u32::try_from(self.random.next() >> 32).unwrap_or(u32::MAX);
        let fraction = f64::from(draw) / f64::from(u32::MAX);
        whole / 2 + (whole / 2).mul_f64(fraction)
    }

    /// Starts again with the shortest waiting time, after a success.
    pub(crate) fn reset(&mut self) {
        self.next = self.first;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_backoff_doubles_up_to_its_maximum() {
        let ms = Duration::from_millis;
        let mut backoff = Backoff::new(ms(10), ms(65), 1);
        for whole in [10, 20, 40, 65, 65] {
            let wait = backoff.wait();
            assert!(wait >= ms(whole) / 2 && wait <= ms(whole), "{wait:?} of {whole} ms");
        }
        backoff.reset();
        assert!(backoff.wait() <= ms(10));
    }

    #[test]
    fn two_nodes_have_different_backoffs() {
        let waits =
            |seed| Backoff::new(Duration::from_secs(1), Duration::from_secs(1), seed).wait();
        assert_ne!(waits(1), waits(2));
    }
}
