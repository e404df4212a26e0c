//! The rules as earlier releases had them. Only the replay of a saved run uses them, never a search or a node.
//!
//! A saved run does not name its release. So a replay tries the present rules, and then those of each
//! earlier release, until the run ends as it was saved.

use quorate_spec::property::Claim;
use quorate_spec::{Rules, Term};

use crate::rules::guards::Guard;

/// An earlier release, by its number. As [`Rules`], it has the old body of each guard in [`CHANGES`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Release(pub u8);

/// A rule that has changed since a release.
pub struct RuleChange {
    /// The last release that had the old rule.
    pub after: Release,
    /// The guard. Rule J13 has none, so the checker leaves out its messages when it lists the steps.
    pub guard: Option<Guard>,
    /// What the present rule demands, with its number.
    pub demands: &'static str,
}

/// Every such change.
pub const CHANGES: &[RuleChange] = &[
    RuleChange {
        after: Release(3),
        guard: None,
        demands: "a learner that hears no leader asks whether it was removed (rule J13)",
    },
    RuleChange {
        after: Release(4),
        guard: Some(Guard::sends_to_non_voter),
        demands: "a new leader sends entries only to voters until its first commit (rule J14)",
    },
];

impl Rules for Release {
    fn sends_to_non_voter(&self, _: bool, _: Option<Term>, _: Term) -> bool {
        true
    }
}

/// The claims whose verdict on some states has been corrected since a release. An export has the old verdict.
pub const CORRECTED_CLAIMS: [Claim; 2] = [Claim::QuorumIntersection, Claim::TransferProgress];

/// The note for a run at whose end this claim had another verdict.
#[must_use]
pub fn corrected(claim: Claim) -> String {
    format!(
        "An earlier release judged {claim} wrongly at the end of this run. This replay shows the present verdict."
    )
}

impl Release {
    /// The first release that printed `--steps`. It had fewer steps to choose from, so its numbers differ.
    pub const FIRST_WITH_STEPS: Release = Release(3);

    /// Whether this guard has changed since the release.
    #[must_use]
    pub fn predates(self, guard: Guard) -> bool {
        self.changes().any(|change| change.guard == Some(guard))
    }

    /// The note for a run that only the rules of this release allow.
    #[must_use]
    pub fn note(self) -> String {
        format!(
            "This run is replayed under the rules of release {}. The present protocol no longer allows it. Since that release, {}.",
            self.0,
            Vec::from_iter(self.changes().map(|change| change.demands)).join(", and ")
        )
    }

    fn changes(self) -> impl Iterator<Item = &'static RuleChange> {
        CHANGES.iter().filter(move |change| self.0 <= change.after.0)
    }
}

/// The first replay that succeeds, with its release. The present rules, `None`, come first, and then the
/// releases from the latest back.
pub fn first_replay<T>(
    mut replay: impl FnMut(Option<Release>) -> Option<T>,
) -> Option<(Option<Release>, T)> {
    let latest = CHANGES.iter().map(|change| change.after.0).max().unwrap_or(0);
    let earlier = (Release::FIRST_WITH_STEPS.0..=latest).rev().map(|number| Some(Release(number)));
    [None].into_iter().chain(earlier).find_map(|release| Some((release, replay(release)?)))
}
