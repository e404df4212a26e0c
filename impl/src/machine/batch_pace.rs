//! Decides how many entries the state machine gets in one call. The node sees progress only between two calls,
//! so a whole batch of slow commands would look like a stuck machine.

use std::time::Duration;

use quorate_spec::Instant;

use crate::runtime::clock::until;

/// Doubles the size of quick calls, and cuts the size of slow ones. So a quick machine gets whole batches.
pub(super) struct BatchPace {
    /// A call of up to this length is quick, and one of more than twice this length is slow.
    quick: Duration,
    entries: usize,
    last_end: Instant,
}

impl BatchPace {
    pub(super) fn new(stuck_after: Duration) -> BatchPace {
        BatchPace { quick: stuck_after / 4, entries: 1, last_end: Instant(0) }
    }

    /// The most entries for a call that begins now. After a rest, the commands may be of another kind.
    pub(super) fn entries(&mut self, now: Instant) -> usize {
        if until(now, self.last_end) > self.quick {
            self.entries = 1;
        }
        self.entries
    }

    pub(super) fn applied(&mut self, entries: usize, began: Instant, ended: Instant) {
        let took = until(ended, began);
        if took <= self.quick {
            self.entries = self.entries.max(2 * entries);
        } else if took > 2 * self.quick {
            let quick_share = self.quick.div_duration_f64(took);
            self.entries = ((entries as f64 * quick_share) as usize).max(1);
        }
        self.last_end = ended;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The sizes of ten calls, each of which takes `millis(entries)`.
    fn sizes(pace: &mut BatchPace, millis: impl Fn(u64) -> u64) -> [usize; 10] {
        [(); 10].map(|()| {
            let began = pace.last_end;
            let entries = pace.entries(began).min(256);
            pace.applied(entries, began, Instant(began.0 + millis(entries as u64) * 1_000_000));
            entries
        })
    }

    #[test]
    fn a_cost_for_each_call_gets_whole_batches_and_slow_commands_do_not() {
        let pace = &mut BatchPace::new(Duration::from_secs(5));
        assert_eq!(sizes(pace, |_| 1_000), [1, 2, 4, 8, 16, 32, 64, 128, 256, 256]);
        assert_eq!(sizes(pace, |entries| 30 * entries)[..4], [256, 41, 82, 82]);
        assert_eq!(pace.entries(Instant(u64::MAX)), 1);
        assert_eq!(sizes(pace, |entries| 3_000 * entries), [1; 10]);
    }
}
