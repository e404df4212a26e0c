//! Tells a disk that is too small from one that only seems so for a moment.
//!
//! The free space and the node's own files are never measured at the same instant. And a removed file keeps its room
//! until its last reader has closed it. So a small shortage counts only if fresh measurements keep showing it.

use quorate_spec::{Duration, Instant};

/// How long a small shortage must last, and the time between two measurements meanwhile.
const CONFIRMATION: Duration = Duration(10_000_000_000);
const MEASUREMENT_PAUSE: Duration = Duration(1_000_000_000);

/// Removed files that are still open explain a shortage of at most so many segments.
const SEGMENTS_IN_DOUBT: u64 = 2;

/// What the driver has seen of a shortage of disk space.
#[derive(Debug, Default)]
pub(super) struct Shortage {
    /// From then on, the shortage counts. `None` while there is none.
    confirmed_at: Option<Instant>,
    has_lasted: bool,
    next_measurement: Option<Instant>,
}

impl Shortage {
    /// The bytes that really lack, if `lacking` seem to lack now.
    pub(super) fn confirm(&mut self, lacking: u64, segment: u64, now: Instant) -> u64 {
        if lacking == 0 {
            self.confirmed_at = None;
            return 0;
        }

        let confirmed_at = self.confirmed_at.get_or_insert(now.after(CONFIRMATION));
        self.has_lasted = now >= *confirmed_at;
        let is_large = lacking > SEGMENTS_IN_DOUBT * segment;
        if is_large || self.has_lasted { lacking } else { 0 }
    }

    pub(super) fn is_in_doubt(&self) -> bool {
        self.confirmed_at.is_some() && !self.has_lasted
    }

    /// Whether the disk should be measured again now. An idle node would otherwise keep an outdated measurement.
    pub(super) fn takes_measurement(&mut self, now: Instant) -> bool {
        let is_due = self.is_in_doubt() && self.next_measurement.is_none_or(|next| now >= next);
        if is_due {
            self.next_measurement = Some(now.after(MEASUREMENT_PAUSE));
        }
        is_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SEGMENT: u64 = 16;

    /// The confirmed shortage at each second, if so much seems to lack then.
    fn confirmed(lacking: &[u64]) -> Vec<u64> {
        let mut shortage = Shortage::default();
        let at = |second: u64| Instant(second * 1_000_000_000);
        (0..).zip(lacking).map(|(time, it)| shortage.confirm(*it, SEGMENT, at(time))).collect()
    }

    #[test]
    fn segments_that_are_being_deleted_are_no_shortage() {
        assert_eq!(confirmed(&[16, 32, 5, 0].repeat(10)), [0; 40]);
    }

    #[test]
    fn a_lasting_or_large_shortage_counts_until_it_ends() {
        assert_eq!(confirmed(&[&[1; 12][..], &[0, 1]].concat())[9..], [0, 1, 1, 0, 0]);
        assert_eq!(confirmed(&[33, 0]), [33, 0]);
    }

    #[test]
    fn only_a_doubtful_shortage_is_measured_again() {
        let mut shortage = Shortage::default();
        assert!(!shortage.takes_measurement(Instant(0)));
        let measures = [0, 1, MEASUREMENT_PAUSE.0, CONFIRMATION.0].map(|time| {
            shortage.confirm(1, SEGMENT, Instant(time));
            shortage.takes_measurement(Instant(time))
        });
        assert_eq!(measures, [true, false, true, false]);
    }
}
