//! The rules as earlier releases had them. Only the replay of a saved run uses them, never a search or a node.

use quorate_spec::{Rules, Term};

use crate::rules::guards::Guard;

/// An earlier release, by its number. As [`Rules`], it has the old body of each guard in [`CHANGES`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Release(pub u8);

/// A guard that has changed since a release.
pub struct RuleChange {
    /// The last release that had the old rule.
    pub after: Release,
    /// The guard.
    pub guard: Guard,
    /// What the present rule demands, with its number.
    pub demands: &'static str,
}

/// Every such change, the latest first.
pub const CHANGES: &[RuleChange] = &[RuleChange {
    after: Release(4),
    guard: Guard::sends_to_non_voter,
    demands: "a new leader sends entries only to voters until its first commit (rule J14)",
}];

impl Rules for Release {
    fn sends_to_non_voter(&self, _: bool, _: Option<Term>, _: Term) -> bool {
        true
    }
}

impl Release {
    /// Whether this guard has changed since the release.
    #[must_use]
    pub fn predates(self, guard: Guard) -> bool {
        CHANGES.iter().any(|change| change.guard == guard && self.0 <= change.after.0)
    }
}
