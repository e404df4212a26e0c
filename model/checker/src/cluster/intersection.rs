//! Checks QuorumIntersection for quorums that are not majorities.
//!
//! Unsafe quorums break that claim before the first step, and such a run shows no harm. So the first search
//! leaves the claim out, and it is checked only if that search finds nothing.

use quorate_spec::property::Claim;

use super::ClusterCheck;
use super::doubt::Doubt;
use super::outcome::{CheckOutcome, Ending};
use super::prepared::Prepared;
use super::review::Review;
use crate::slices::custom::quorums;

pub(super) const CLAIM: Claim = Claim::QuorumIntersection;

impl ClusterCheck {
    /// The search for this claim alone. `None` if the first search has not left the claim out, or if the
    /// members never change and all their quorums overlap.
    pub(super) fn search_for_disjoint_quorums(
        &self,
        check: &Prepared,
        search: &dyn Fn(&ClusterCheck, &Prepared) -> CheckOutcome,
    ) -> Option<CheckOutcome> {
        if !check.postpones_intersection {
            return None;
        }
        let disjoint = quorums::disjoint(&check.slice, &check.guards.apart());
        if disjoint.is_none() && check.slice.changes.is_empty() {
            return None;
        }

        let mut settings = check.settings.clone();
        settings.remove("skip");
        settings.put("only", CLAIM);
        let second = self.with_settings(settings);
        let prepared = second.prepare().expect("this cluster can break the claim");

        let mut outcome = search(&second, &prepared);
        let which = disjoint.map_or(String::new(), |it| format!(": {it}"));
        let preface = format!(
            "These quorums need not overlap{which}. No run within these bounds shows the harm."
        );
        outcome.violation = outcome.violation.map(|it| it.with_preface(&preface));
        Some(outcome)
    }
}

impl Review {
    /// Adds that no disjoint quorums were found. `searched` is the search for them, if one was needed.
    pub(super) fn add_intersection(&mut self, searched: Option<&CheckOutcome>) {
        let Some(searched) = searched else { return self.at_stake.push(CLAIM.name()) };

        let cluster = searched.details().0.name;
        if matches!(searched.ending, Ending::Limit(_)) {
            return self
                .warn(format!("the check of {CLAIM} is incomplete. Run it alone: {cluster}"));
        }
        self.at_stake.push(CLAIM.name());
        if searched.reduction_may_hide_violation() {
            self.add_doubt(Doubt::Sequel(CLAIM, cluster));
        }
    }
}
