//! Defines what a run can find to be false: the claims of the specification, and some invariants
//! about its interface to the driver.

use std::collections::BTreeSet;
use std::fmt;

use quorate_spec::property::{Claim, ClaimSet};
use quorate_testbed::server::narrate::joined;

/// A claim or an invariant that was false in a state or step.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Finding {
    /// A claim of the ledger.
    Claim(Claim),
    /// An invariant that a driver relies on, and that no claim covers.
    Invariant(Invariant),
}

texts! {
    /// An invariant that a driver relies on, and that no claim covers.
    pub enum Invariant
    LogIsOrdered "In a log indices follow each other, terms never fall, and none is above the server's.";
    DiskFollowsMemory "The disk, once every pending write is applied, has the term, vote and log in memory.";
    DurableMarkIsTrue "Every entry of the log up to the durable index is on the reported disk.";
    ProgressIsOrdered "match_index < next_index ≤ the log's end + 1, and no more is in flight than the window allows.";
    NothingHeldForEver "What waits in the gate waits for a write that is pending.";
    EffectsSayAll "Effects publish, commit and name proposals exactly where the node has changed so.";
    LateReportsChangeNothing "A report of a write that is known to be durable has no effect.";
    DeadlineIsAhead "After a tick and a poll of every peer with room the next deadline is in the future.";
}

/// A set of findings.
#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub struct Findings(BTreeSet<Finding>);

impl Findings {
    /// Whether the set is empty.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether the set contains this finding.
    #[must_use]
    pub fn contains(&self, finding: Finding) -> bool {
        self.0.contains(&finding)
    }

    /// The findings, in order.
    pub fn iter(&self) -> impl Iterator<Item = Finding> + '_ {
        self.0.iter().copied()
    }

    /// The false claims.
    #[must_use]
    pub fn broken(&self) -> ClaimSet {
        let is_false = |claim: &Claim| self.contains(Finding::Claim(*claim));
        ClaimSet::of(&Vec::from_iter(Claim::ALL.into_iter().filter(is_false)))
    }

    pub(crate) fn claims(&mut self, broken: ClaimSet) {
        self.0.extend(broken.iter().map(Finding::Claim));
    }

    pub(crate) fn require_claim(&mut self, claim: Claim, holds: bool) {
        if !holds {
            self.0.insert(Finding::Claim(claim));
        }
    }

    pub(crate) fn require(&mut self, invariant: Invariant, holds: bool) {
        if !holds {
            self.0.insert(Finding::Invariant(invariant));
        }
    }

    /// The findings that `watch` selects.
    #[must_use]
    pub fn watched(&self, watch: Watch) -> Findings {
        match watch {
            Watch::Everything => self.clone(),
            Watch::Only(claim) => {
                Findings(self.iter().filter(|it| *it == Finding::Claim(claim)).collect())
            }
        }
    }
}

/// Which findings end a run.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Watch {
    /// All findings.
    Everything,
    /// Only this claim.
    Only(Claim),
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Finding::Claim(claim) => write!(f, "{claim}: {}", claim.entry().sentence),
            Finding::Invariant(invariant) => write!(f, "{invariant:?}: {}", invariant.words()),
        }
    }
}

impl fmt::Display for Findings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&joined(self.iter(), "\n"))
    }
}
