//! The result of checking a slice: a verdict for the slice, and one for each of its claims.

use std::fmt;

use quorate_spec::property::entry::Need;
use quorate_spec::property::{Claim, ClaimSet};
use quorate_testbed::rules::coverage::Coverage;
use quorate_testbed::rules::witness::Witness;

use crate::search::resources::SearchError;
use crate::search::shortest::{Trace, plain_trace};
use crate::server::fingerprint::Fingerprint;
use crate::state_space::model::SliceModel;
use crate::state_space::slice::{Declared, Slice};
use crate::state_space::stakes::is_at_stake;
use crate::state_space::state::State;

/// The result for a slice or a claim.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Verdict {
    /// Every reachable state of the slice was checked, and every claim held.
    Exhausted,
    /// Every state within this many steps was checked, and every claim held.
    Bounded(usize),
    /// This claim fails.
    Violated(Claim),
    /// The run stopped early, so it proves nothing.
    Incomplete,
}

impl Verdict {
    /// Whether the verdict is what the slice declares.
    #[must_use]
    pub fn is(self, declared: Declared) -> bool {
        match (self, declared) {
            (Verdict::Bounded(reached), Declared::Bounded(depth)) => reached >= depth,
            _ => self == declared.into(),
        }
    }

    /// The verdict on a single claim, without the claim's name.
    #[must_use]
    pub fn word(self) -> String {
        match self {
            Verdict::Violated(_) => "VIOLATED".to_owned(),
            other => other.to_string(),
        }
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Verdict::Exhausted => f.pad("EXHAUSTED"),
            Verdict::Bounded(depth) => f.pad(&format!("BOUNDED({depth})")),
            Verdict::Violated(claim) => f.pad(&format!("VIOLATED {claim}")),
            Verdict::Incomplete => f.pad("INCOMPLETE"),
        }
    }
}

/// A failing claim, with the path to the violation.
pub struct ClaimViolation {
    /// The claim.
    pub claim: Claim,
    /// The number of steps in the path.
    pub steps: usize,
    /// Whether this is the shortest path to a violation of the claim.
    pub shortest: bool,
    /// The path in readable form.
    pub trace: Option<Trace>,
    /// The same path as numbers, for `explore --steps`.
    pub route: Option<Vec<usize>>,
}

impl ClaimViolation {
    /// The violation at the end of this path of stored states.
    pub(crate) fn at(model: &SliceModel, claim: Claim, path: &[State], shortest: bool) -> Self {
        let trace = plain_trace(model, path);
        let steps = trace.as_ref().map_or(path.len() - 1, |trace| trace.steps.len());
        let route = trace
            .as_ref()
            .and_then(|trace| trace.route(&model.numbered_initials(), |it| model.plain_steps(it)));
        ClaimViolation { claim, steps, shortest, trace, route }
    }
}

/// The result of a finished run.
pub struct SliceResult {
    /// The slice.
    pub slice: Slice,
    /// The verdict on the claims that held in every checked state. It says how far the run got.
    pub reach: Verdict,
    /// The claims that fail, undeclared ones first.
    pub violations: Vec<ClaimViolation>,
    /// What the actor model should show sometimes and has never shown.
    pub unseen: Vec<&'static str>,
    /// How the initial state differs from what the slice's bounds say, if it does.
    pub unmet_premise: Option<String>,
    /// The number of unique states.
    pub unique: u64,
    /// The number of generated states, including duplicates.
    pub generated: u64,
    /// The number of steps to the farthest state. Only a breadth-first search knows this.
    pub depth: Option<usize>,
    /// Every state within this many steps was checked. Only a breadth-first search knows this.
    pub checked: Option<usize>,
    /// The steps of the longest run that a depth-first search has followed.
    pub longest_run: Option<usize>,
    /// Why the search could not go on.
    pub error: Option<SearchError>,
    /// The number of each worker's states. Stateright's search has no workers.
    pub shares: Vec<u64>,
    /// How many of this worker's fingerprints were on the disk at the end.
    pub spilled: u64,
    /// Before each level: the number of states, and the peak memory of the process so far.
    pub levels: Vec<(u64, Option<u64>)>,
    /// The depth from which the search has continued, and the seconds that it had taken until then.
    pub continued: Option<(usize, f64)>,
    /// The duration in seconds, including the runs that a checkpoint comes from.
    pub seconds: f64,
    /// The peak memory of the whole process so far, in bytes. Only Linux reports it.
    pub peak_memory: Option<u64>,
    /// The actions, messages and guard outcomes that the run has seen.
    pub coverage: Coverage,
}

impl SliceResult {
    /// Whether Stateright searched. Its search is depth-first, so it measures no depth.
    #[must_use]
    pub fn is_by_stateright(&self) -> bool {
        self.depth.is_none()
    }

    /// The result of a search that found so many unique and generated states.
    pub(crate) fn of(
        model: &SliceModel,
        reach: Verdict,
        violations: Vec<ClaimViolation>,
        unique: usize,
        generated: usize,
    ) -> SliceResult {
        SliceResult {
            slice: model.slice,
            reach,
            violations,
            unseen: Vec::new(),
            unmet_premise: model.unmet_premise(),
            unique: unique as u64,
            generated: generated as u64,
            depth: None,
            checked: None,
            longest_run: None,
            error: None,
            shares: Vec::new(),
            spilled: 0,
            levels: Vec::new(),
            continued: None,
            seconds: 0.0,
            peak_memory: None,
            coverage: model.coverage().clone(),
        }
    }

    /// The verdict on the slice. An undeclared violation takes precedence. A declared violation
    /// counts only after a complete search, because another violation might be left to find.
    #[must_use]
    pub fn verdict(&self) -> Verdict {
        match (self.undeclared().next(), self.violations.first()) {
            (Some(violation), _) => Verdict::Violated(violation.claim),
            (None, Some(_)) if self.reach == Verdict::Incomplete => Verdict::Incomplete,
            (None, Some(violation)) => Verdict::Violated(violation.claim),
            (None, None) => self.reach,
        }
    }

    /// The verdict on one claim of the slice. A violation of another claim does not affect it.
    #[must_use]
    pub fn verdict_on(&self, claim: Claim) -> Verdict {
        self.violation(claim).map_or(self.reach, |_| Verdict::Violated(claim))
    }

    /// The violation of this claim, if there is one.
    #[must_use]
    pub fn violation(&self, claim: Claim) -> Option<&ClaimViolation> {
        self.violations.iter().find(|violation| violation.claim == claim)
    }

    /// The violations that the slice does not declare.
    pub fn undeclared(&self) -> impl Iterator<Item = &ClaimViolation> {
        let declared = self.slice.declared;
        self.violations.iter().filter(move |v| Declared::Violated(v.claim) != declared)
    }

    /// Whether the run settles this claim: the claim held, or it failed as declared. The claims
    /// ledger counts only settled claims.
    #[must_use]
    pub fn settles(&self, claim: Claim) -> bool {
        if !self.slice.claims.contains(claim) {
            return false;
        }
        match self.verdict_on(claim) {
            Verdict::Exhausted | Verdict::Bounded(_) => true,
            Verdict::Violated(_) => self.slice.declared == Declared::Violated(claim),
            Verdict::Incomplete => false,
        }
    }

    /// The claims that the run settles.
    #[must_use]
    pub fn settled(&self) -> ClaimSet {
        ClaimSet::of(&Vec::from_iter(self.slice.claims.iter().filter(|claim| self.settles(*claim))))
    }

    /// The claims that the run settles, and that were at stake in it.
    #[must_use]
    pub fn at_stake(&self) -> ClaimSet {
        let risks =
            |claim: &Claim| is_at_stake(*claim, &self.slice, |it| self.coverage.has_witness(it));
        ClaimSet::of(&Vec::from_iter(self.settled().iter().filter(risks)))
    }

    /// The expected number of fingerprint collisions: half of n² over the number of fingerprints.
    /// Stateright's have 64 bits. TLC calls this estimate optimistic.
    #[must_use]
    pub fn collision_estimate(&self) -> f64 {
        let n = self.unique as f64;
        let bits = if self.is_by_stateright() { 64 } else { Fingerprint::BITS };
        n * n / 2f64.powi(bits + 1)
    }

    /// A sentence about how the run differs from what the slice declares. `None` if it does not
    /// differ.
    #[must_use]
    pub fn complaint(&self) -> Option<String> {
        let expected = Verdict::from(self.slice.declared);
        let undeclared: Vec<_> = self.undeclared().map(|v| v.claim.name()).collect();
        if !undeclared.is_empty() {
            return Some(format!("is VIOLATED {}, expected {expected}", undeclared.join(", ")));
        }
        if let Some(how) = &self.unmet_premise {
            return Some(format!("starts {how}, so the check shows nothing"));
        }
        if !self.verdict().is(self.slice.declared) {
            return Some(format!("is {}, expected {expected}", self.verdict()));
        }
        if let Some(violation) = self.violations.iter().find(|v| v.steps == 0) {
            let claim = violation.claim;
            return Some(format!(
                "is VIOLATED {claim} before its first step, so the check shows nothing"
            ));
        }

        if self.slice.is_custom() { None } else { self.catalogue_complaint() }
    }

    /// The further demands that keep a slice of the catalogue from checking less than it says.
    fn catalogue_complaint(&self) -> Option<String> {
        if !self.unseen.is_empty() {
            return Some(format!("never shows that {}", self.unseen.join(", or that ")));
        }
        if self.slice.node.is_some() && !self.coverage.has_witness(Witness::LogFull) {
            return Some("never reaches its limit of uncommitted entries".to_owned());
        }

        // A search ends once every claim has failed. Stateright and several workers visit the states in
        // another order, so they have another count by then.
        let ends_early = self.violations.len() == self.slice.claims.iter().count();
        let has_one_worker = self.shares.len() == 1;
        let is_comparable = self.reach == Verdict::Exhausted && (!ends_early || has_one_worker);
        let pinned = self.slice.pinned?;
        if !is_comparable || pinned == self.unique {
            return None;
        }
        Some(format!("has {} unique states, but {pinned} are expected", self.unique))
    }
}

impl From<Declared> for Verdict {
    fn from(declared: Declared) -> Verdict {
        match declared {
            Declared::Exhausted => Verdict::Exhausted,
            Declared::Bounded(depth) => Verdict::Bounded(depth),
            Declared::Violated(claim) => Verdict::Violated(claim),
        }
    }
}

/// What no slice of these runs has checked, by kind: claims that were never at stake, and events that
/// never occurred. The table of cut links checks `StableLeader`, and the one-server checks have lost snapshots.
#[must_use]
pub fn not_covered(checked: &[SliceResult]) -> Vec<(&'static str, Vec<String>)> {
    let seen = Coverage::default();
    checked.iter().for_each(|run| seen.absorb(&run.coverage));

    let links = ClaimSet::of(&[Claim::StableLeader]);
    let settled = checked.iter().fold(links, |all, run| all.union(run.at_stake()));
    let is_of_slices = |claim: &Claim| !claim.entry().needs.contains(&Need::Repairs);
    let claims = Claim::ALL.into_iter().filter(is_of_slices).filter(|it| !settled.contains(*it));
    let claims = claims.map(|claim| claim.name().to_owned()).collect();

    let kinds = [("claims", claims)].into_iter().chain(seen.missing());
    kinds.filter(|(_, names)| !names.is_empty()).collect()
}
