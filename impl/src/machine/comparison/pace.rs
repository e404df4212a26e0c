//! Decides when the comparison does its work, so that it costs the writes little.

use std::time::Duration;

use quorate_spec::Index;
use tokio::time::Instant;

use super::Groups;
use super::standing::{Duty, Standing};
use crate::runtime::clock::span;

/// The time from a change to its mark, and between two attempts at an entry.
pub(crate) const PAUSE: Duration = Duration::from_secs(1);
/// Work on another thread pauses for two thirds of its time. The capture has no pauses, so its time counts threefold.
pub(super) const WEIGHT_OF_CAPTURE: u32 = 3;
/// Two marks are this many times the cost of a digest apart, unless a snapshot lies between them.
const COSTS_PER_ROUND: u32 = 40;
/// A round waits for missing reports for this time, plus so many times the cost of the leader's digest.
const PATIENCE: Duration = Duration::from_secs(5);
const COSTS_OF_PATIENCE: u32 = 4;
/// A suspicion that returns is examined again after this time. The time doubles, up to the longest one.
const FIRST_REPETITION: Duration = Duration::from_secs(15);
const LONGEST_REPETITION: Duration = Duration::from_hours(6);

/// Decides when the next mark or request is due, and whether the mark has copies.
pub(crate) struct RoundPace {
    mark: Index,
    /// When this node saw the mark, and how many snapshots it had taken by then.
    began: Instant,
    snapshots: u64,
    wanted_since: Option<Instant>,
    examined: Option<ExaminedSuspicion>,
}

/// The suspicion for which this node has last logged a mark with copies.
struct ExaminedSuspicion {
    groups: Groups,
    at: Instant,
    /// The time until the same suspicion is examined again.
    rest: Duration,
    /// How long its round waits for findings, and whether some are still missing.
    patience: Duration,
    lacks_findings: bool,
}

impl RoundPace {
    pub(crate) fn new(now: Instant) -> RoundPace {
        RoundPace {
            mark: Index::ZERO,
            began: now,
            snapshots: 0,
            wanted_since: None,
            examined: None,
        }
    }

    /// How long this duty must still wait. `snapshots` is the number of snapshots that this node has taken.
    pub(crate) fn wait(
        &mut self,
        standing: &Standing,
        duty: Duty,
        snapshots: u64,
        now: Instant,
    ) -> Duration {
        self.follow(standing, snapshots, now);
        if matches!(duty, Duty::Rest | Duty::Report(..)) {
            self.wanted_since = None;
            return Duration::ZERO;
        }

        let mut due = *self.wanted_since.get_or_insert(now) + PAUSE;
        if duty != Duty::Request {
            due = due.max(self.began + self.round_length(standing, snapshots));
        }
        if duty == Duty::Confirm {
            due = due.max(self.next_examination(standing).unwrap_or(now));
        }
        due.saturating_duration_since(now)
    }

    /// Whether a mark that is logged now should have copies.
    pub(crate) fn wants_copies(&self, standing: &Standing, now: Instant) -> bool {
        standing.comparison.has_suspicion()
            && self.next_examination(standing).is_none_or(|due| due <= now)
    }

    /// This node has logged a mark with copies, for the suspicion in `standing`.
    pub(crate) fn examines(&mut self, standing: &Standing, now: Instant) {
        let rest = match self.earlier_examination(standing) {
            Some(earlier) => (2 * earlier.rest).min(LONGEST_REPETITION),
            None => FIRST_REPETITION,
        };
        // Copies that were too slow for one round get twice the time in the next one.
        let unfinished = self.earlier_examination(standing).filter(|it| it.lacks_findings);
        let patience =
            unfinished.map_or(FIRST_REPETITION, |it| (2 * it.patience).min(LONGEST_REPETITION));

        let groups = standing.comparison.digest_groups();
        self.examined =
            Some(ExaminedSuspicion { groups, at: now, rest, patience, lacks_findings: false });
    }

    fn follow(&mut self, standing: &Standing, snapshots: u64, now: Instant) {
        let comparison = &standing.comparison;
        if comparison.mark != self.mark {
            self.mark = comparison.mark;
            self.began = now;
            self.snapshots = snapshots;
            self.wanted_since = None;
        }

        let is_over = comparison.is_complete() && comparison.has_equal_digests();
        if comparison.has_copies() {
            if let Some(examined) = &mut self.examined {
                // The copies of a large value cost more than the first rest allows.
                examined.rest = examined.rest.max(standing.cost * COSTS_PER_ROUND);
                examined.lacks_findings = comparison.awaits_findings();
            }
        } else if is_over || comparison.evidence.has_first_report {
            self.examined = None;
        }
    }

    /// The least time from the latest mark to the next one.
    fn round_length(&self, standing: &Standing, snapshots: u64) -> Duration {
        let mut length = Duration::ZERO;
        if snapshots == self.snapshots {
            length = standing.cost * COSTS_PER_ROUND;
        }
        if !standing.comparison.is_complete() {
            length = length.max(PATIENCE + standing.cost * COSTS_OF_PATIENCE);
        }
        if standing.comparison.awaits_findings() {
            let patience = self.examined.as_ref().map_or(FIRST_REPETITION, |it| it.patience);
            length = length.max(patience + standing.cost * COSTS_PER_ROUND);
        }
        length
    }

    fn next_examination(&self, standing: &Standing) -> Option<Instant> {
        self.earlier_examination(standing).map(|it| it.at + it.rest)
    }

    /// `None` if the suspicion in `standing` is a new one, because other members share a digest.
    fn earlier_examination(&self, standing: &Standing) -> Option<&ExaminedSuspicion> {
        self.examined.as_ref().filter(|it| it.groups == standing.comparison.digest_groups())
    }
}

/// Each snapshot brings a comparison. So a node that writes snapshots without a break rests between them for the cost
/// of a digest, and its clients keep their processor time.
#[derive(Default)]
pub(in crate::machine) struct SnapshotRest {
    /// When a due snapshot last had to wait for the previous one.
    delayed_at: Option<quorate_spec::Instant>,
}

impl SnapshotRest {
    /// Whether a due snapshot may begin.
    pub(in crate::machine) fn is_over(
        &mut self,
        standing: &Standing,
        is_writing: bool,
        now: quorate_spec::Instant,
    ) -> bool {
        if is_writing {
            self.delayed_at = Some(now);
        }
        self.delayed_at.is_none_or(|at| now >= at.after(span(standing.cost)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::machine::comparison::Report;
    use crate::machine::comparison::tests::{suspicion, typed_round};

    fn costing(cost: Duration) -> Standing {
        let mut standing = Standing::default();
        standing.cost = cost;
        standing
    }

    #[test]
    fn a_costly_state_waits_for_its_next_mark_or_for_a_snapshot() {
        let now = Instant::now();
        let mut pace = RoundPace::new(now);
        assert_eq!(pace.wait(&Standing::default(), Duty::Mark, 0, now), PAUSE);

        let standing = costing(Duration::from_secs(2));
        assert_eq!(pace.wait(&standing, Duty::Mark, 0, now), Duration::from_secs(80));
        assert_eq!(pace.wait(&standing, Duty::Mark, 1, now), PAUSE);
        let report = Duty::Report(Index(1), Report::default());
        assert_eq!(pace.wait(&standing, report, 0, now), Duration::ZERO);
    }

    #[test]
    fn a_suspicion_that_returns_rests_ever_longer_and_a_new_one_does_not() {
        let mut now = Instant::now();
        let mut pace = RoundPace::new(now);
        let mut standing = Standing::default();
        standing.comparison = suspicion([7, 7, 8]);

        let rests = [(); 13].map(|()| {
            let rest = pace.wait(&standing, Duty::Confirm, 0, now);
            now += rest;
            assert!(pace.wants_copies(&standing, now));
            pace.examines(&standing, now);
            assert!(!pace.wants_copies(&standing, now));
            rest.as_secs()
        });
        assert_eq!(rests[..4], [1, 15, 30, 60]);
        assert_eq!(rests[12], LONGEST_REPETITION.as_secs());

        typed_round(&mut standing.comparison, false, [7, 9, 8]);
        assert_eq!(pace.wait(&standing, Duty::Confirm, 0, now), PAUSE);

        typed_round(&mut standing.comparison, false, [1, 1, 2]);
        assert_eq!(pace.wait(&standing, Duty::Confirm, 0, now), LONGEST_REPETITION);
        standing.comparison.evidence.has_first_report = true;
        assert_eq!(pace.wait(&standing, Duty::Confirm, 0, now), PAUSE, "a member has restarted");
    }

    #[test]
    fn a_round_waits_longer_for_findings_only_after_a_round_that_has_lacked_some() {
        let now = Instant::now();
        let mut pace = RoundPace::new(now);
        let mut standing = Standing::default();
        standing.comparison = suspicion([7, 7, 8]);
        for _ in 0..5 {
            pace.examines(&standing, now);
        }

        for seconds in [15, 30, 60] {
            typed_round(&mut standing.comparison, true, [7, 7, 8]);
            assert_eq!(pace.wait(&standing, Duty::Mark, 0, now).as_secs(), seconds);
            pace.examines(&standing, now);
        }
    }

    #[test]
    fn only_snapshots_without_a_break_make_room_for_a_digest() {
        let mut rest = SnapshotRest::default();
        let standing = costing(Duration::from_nanos(5));
        let at = quorate_spec::Instant;
        assert!(rest.is_over(&standing, false, at(1)));

        assert!(!rest.is_over(&standing, true, at(10)));
        assert!(!rest.is_over(&standing, false, at(14)));
        assert!(rest.is_over(&Standing::default(), false, at(14)), "a node without digests");
        assert!(rest.is_over(&standing, false, at(15)));
    }
}
