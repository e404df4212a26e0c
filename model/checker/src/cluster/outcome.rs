//! The result of checking a user's cluster, and how it prints.

use std::fmt;
use std::io;
use std::path::Path;

use quorate_spec::property::{Claim, ClaimSet};
use quorate_testbed::server::narrate::{counted, grouped, joined};

use super::advice::SmallerBound;
use super::limits::LimitWatch;
use super::prepared::{Broken, Prepared};
use super::saved::SavedRun;
use crate::search::narrate;
use crate::search::resources::SearchError;
use crate::search::shortest::Trace;
use crate::slices::custom::quorums;
use crate::state_space::model::SliceModel;
use crate::state_space::slice::Slice;

/// How a check has ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Ending {
    /// Every reachable state was checked.
    Exhausted,
    /// Every state within the requested number of steps was checked.
    Bounded,
    /// Every requested random run was made.
    Simulated,
    /// The check has reached its limit of `time`, `memory` or `states`. Or its `disk` or one of its
    /// `workers` has failed.
    Limit(&'static str),
    /// A claim or an invariant is false.
    Violated,
}

/// What a check has found. It prints the cluster, the reductions, the verdict and any trace.
#[must_use = "a check that nobody looks at cannot fail: call `assert_holds`"]
pub struct CheckOutcome {
    slice: Slice,
    ending: Ending,
    violation: Option<FoundViolation>,
    states: u64,
    seconds: f64,
    invariants: usize,
    /// The user's rules that made a difference. `None` without such rules.
    changed_rules: Option<Vec<&'static str>>,
    about_majorities: ClaimSet,
    disjoint: Option<String>,
    continued: Option<(usize, f64)>,
    pub(super) error: Option<SearchError>,
    pub(super) checked_steps: Option<usize>,
    pub(super) growth: Option<f64>,
    pub(super) advice: Vec<SmallerBound>,
    /// The number of runs, the seed, and the length of the failing run or the limit of all runs.
    pub(super) simulation: Option<(u64, u64, usize)>,
}

/// A run that ends with a false claim or invariant. It prints as numbered sentences.
pub struct FoundViolation {
    name: String,
    claim: Option<Claim>,
    text: String,
    route: Vec<usize>,
    saved: SavedRun,
}

impl CheckOutcome {
    pub(super) fn new(
        check: &Prepared,
        slice: Slice,
        ending: Ending,
        violation: Option<FoundViolation>,
        (states, watch): (usize, &LimitWatch<'_>),
    ) -> CheckOutcome {
        let changed = check.changed.lock().expect("no thread panics here").clone();
        CheckOutcome {
            slice,
            ending,
            violation,
            states: states as u64,
            seconds: watch.start.elapsed().as_secs_f64(),
            invariants: check.invariants.len(),
            changed_rules: check.rules.as_ref().map(|_| changed.iter().copied().collect()),
            about_majorities: check.claims_about_majorities(),
            disjoint: quorums::disjoint(&slice, &check.guards.silent()),
            continued: None,
            error: None,
            checked_steps: None,
            growth: None,
            advice: Vec::new(),
            simulation: None,
        }
    }

    /// Whether the check has visited every reachable state, and found no violation.
    #[must_use]
    pub fn holds(&self) -> bool {
        self.ending == Ending::Exhausted
    }

    /// The violation, if the check has found one.
    #[must_use]
    pub fn violation(&self) -> Option<&FoundViolation> {
        self.violation.as_ref()
    }

    /// No run of up to this many steps has a violation. `None` after a violation or a simulation.
    #[must_use]
    pub fn checked_steps(&self) -> Option<usize> {
        self.checked_steps
    }

    /// The number of states that the check has found. A simulation also counts repeated ones.
    #[must_use]
    pub fn states(&self) -> u64 {
        self.states
    }

    /// The reductions that were on, by the names of their settings.
    #[must_use]
    pub fn reductions(&self) -> Vec<&'static str> {
        let Slice { symmetric, reduced, forgets, .. } = self.slice;
        let all =
            [(symmetric, "symmetry"), (reduced, "drop-dead-messages"), (forgets, "forget-votes")];
        all.into_iter().filter(|(on, _)| *on).map(|(_, name)| name).collect()
    }

    /// The methods of your [`Rules`](quorate_spec::Rules) that answered differently from the sound
    /// ones in some step. The check says nothing about a rule that is missing here.
    #[must_use]
    pub fn changed_rules(&self) -> &[&'static str] {
        self.changed_rules.as_deref().unwrap_or_default()
    }

    /// Passes only if [`CheckOutcome::holds`].
    ///
    /// # Panics
    /// As [`CheckOutcome::assert_no_violation`], and also after a limit or a simulation.
    #[track_caller]
    pub fn assert_holds(&self) {
        self.assert_no_violation();
        assert!(self.holds(), "the check has not visited every state\n{self}");
    }

    /// Passes if the check has found no violation, however far it got.
    ///
    /// # Panics
    /// After a violation. The message has the trace, and a command that opens it in the Explorer. The
    /// command names a new file in the temporary directory.
    ///
    /// Also if you gave rules, and none of them ever answered differently: that check could not fail.
    #[track_caller]
    pub fn assert_no_violation(&self) {
        let Some(violation) = &self.violation else {
            let idle = self.changed_rules.as_ref().is_some_and(Vec::is_empty);
            let advice = "add what they are about, such as crashes, commands or late-messages";
            return assert!(
                !idle,
                "your rules made no difference in this cluster: {advice}\n{self}"
            );
        };
        match violation.saved.write_temporary() {
            Ok(path) => {
                panic!("{self}\nSee it in a browser:\nquorate-model explore --trace {path:?}")
            }
            Err(error) => panic!("{self}\nThe run cannot be saved for the Explorer: {error}"),
        }
    }

    #[doc(hidden)]
    #[must_use]
    pub fn details(&self) -> (&Slice, Ending, f64, &[SmallerBound]) {
        (&self.slice, self.ending, self.seconds, &self.advice)
    }

    /// Why the search could not go on.
    #[doc(hidden)]
    #[must_use]
    pub fn error(&self) -> Option<&SearchError> {
        self.error.as_ref()
    }

    /// The depth from which the search has continued, and the seconds that it had taken until then.
    #[doc(hidden)]
    #[must_use]
    pub fn continued(&self) -> Option<(usize, f64)> {
        self.continued
    }

    pub(super) fn continue_from(&mut self, continued: Option<(usize, f64)>) {
        self.seconds += continued.map_or(0.0, |(_, seconds)| seconds);
        self.continued = continued;
    }

    /// The number of runs and the seed of a simulation.
    #[doc(hidden)]
    #[must_use]
    pub fn runs(&self) -> Option<(u64, u64)> {
        self.simulation.map(|(runs, seed, _)| (runs, seed))
    }

    fn describe(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let plain = Slice { symmetric: false, reduced: false, forgets: false, ..self.slice };
        writeln!(f, "Cluster: {}", plain.bounds())?;
        let invariants = (self.invariants > 0).then(|| counted(self.invariants, "invariant"));
        let checked =
            [counted(self.slice.claims.iter().count(), "claim")].into_iter().chain(invariants);
        writeln!(f, "Checked: {}", joined(checked, " and "))?;
        if let Some(rules) = &self.changed_rules {
            let names = if rules.is_empty() { "none".to_owned() } else { rules.join(", ") };
            writeln!(f, "Your rules that answered differently: {names}")?;
        }
        if !self.about_majorities.is_empty() {
            let claims = joined(self.about_majorities.iter(), ", ");
            writeln!(f, "Not checked, because they assume majorities: {claims}")?;
        }
        match self.reductions() {
            _ if self.changed_rules.is_some() || self.invariants > 0 => {
                writeln!(
                    f,
                    "Reductions: off, because they may not be exact for your rules and invariants"
                )
            }
            on if on.is_empty() => writeln!(f, "Reductions: off"),
            on => writeln!(f, "Reductions: {}", on.join(", ")),
        }
    }

    fn verdict(&self) -> String {
        let within = match self.checked_steps {
            Some(steps) => format!("no violation within {}", counted(steps, "step")),
            None => "no depth was checked completely".to_owned(),
        };
        let stop = match (self.ending, &self.error) {
            (Ending::Limit("disk" | "workers"), Some(error)) => format!(", then {error}"),
            (Ending::Limit(limit), _) => format!(", stopped at the limit of {limit}"),
            _ => String::new(),
        };
        match (&self.violation, self.simulation) {
            (Some(it), None) => {
                format!("VIOLATED: {} fails after {}", it.title(), counted(it.steps(), "step"))
            }
            (Some(it), Some((runs, seed, length))) => format!(
                "VIOLATED: {} fails in run {} of seed {seed}, shortened from {length} to {}",
                it.title(),
                grouped(runs),
                counted(it.steps(), "step")
            ),
            (None, Some((runs, seed, length))) => format!(
                "{}: no violation in {} of up to {} with seed {seed}{stop}",
                if stop.is_empty() { "SIMULATED" } else { "INCOMPLETE" },
                counted(grouped(runs), "random run"),
                counted(length, "step")
            ),
            (None, None) if self.holds() => {
                "EXHAUSTED: no violation in any reachable state".to_owned()
            }
            (None, None) if stop.is_empty() => format!("BOUNDED: {within}"),
            (None, None) => format!("INCOMPLETE: {within}{stop}"),
        }
    }

    fn advise(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(growth) = self.growth {
            write!(f, "\n\nThe last step multiplied the new states by {growth:.1}.")?;
        }
        if let Some(SmallerBound { steps, .. }) = self.advice.first() {
            write!(f, "\nThese bounds save the most states within {}:", counted(steps, "step"))?;
        }
        for SmallerBound { flag, factor, .. } in &self.advice {
            write!(f, "\n  {flag:<20} {factor:.1} times fewer")?;
        }
        if !self.slice.led && self.slice.established.is_none() {
            write!(
                f,
                "\n--led skips the first election, so the same number of steps reaches further."
            )?;
        }
        write!(f, "\n--simulate tries longer runs of the same cluster at random.")
    }
}

impl fmt::Display for CheckOutcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.describe(f)?;
        let states = counted(grouped(self.states), "state");
        write!(f, "\n{}\n{states} in {:.1} s", self.verdict(), self.seconds)?;
        if let Some(violation) = &self.violation {
            return write!(f, "\n\n{violation}");
        }
        if let Some(disjoint) = &self.disjoint {
            write!(f, "\n\nWarning: {disjoint}. A larger check may show the harm.")?;
        }
        match (self.ending, self.simulation) {
            (Ending::Limit("memory" | "time" | "states"), None) => self.advise(f),
            _ => Ok(()),
        }
    }
}

impl fmt::Debug for CheckOutcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl FoundViolation {
    pub(super) fn new(
        check: &Prepared,
        model: &SliceModel,
        broken: Broken,
        trace: Trace,
    ) -> FoundViolation {
        let (name, claim, text) = match broken {
            Broken::Claim(claim) => {
                let (sentence, steps) =
                    (claim.entry().sentence, narrate::trace(model, &trace, claim));
                (claim.name().to_owned(), Some(claim), format!("{claim}: {sentence}\n{steps}"))
            }
            Broken::Invariant(at) => {
                let name = &check.invariants[at].name;
                (name.clone(), None, narrate::invariant(model, &trace, name))
            }
        };
        let route = trace.route(&model.plain_initials(), |it| model.plain_steps(it));
        let route = route.expect("a trace consists of the model's steps");
        let saved = SavedRun::of(check, &trace, claim.is_none().then(|| name.clone()));
        FoundViolation { name, claim, text, route, saved }
    }

    fn title(&self) -> String {
        self.claim.map_or_else(|| format!("the invariant {:?}", self.name), |it| it.to_string())
    }

    /// The name of the false claim or invariant.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The false claim. `None` if one of your invariants is false.
    #[must_use]
    pub fn claim(&self) -> Option<Claim> {
        self.claim
    }

    /// The number of steps in the run.
    #[must_use]
    pub fn steps(&self) -> usize {
        self.route.len() - 1
    }

    /// Writes the run to a file that `quorate-model explore --trace FILE` opens. The file includes what
    /// your rules answered, so that program does not need them.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn save(&self, path: impl AsRef<Path>) -> io::Result<()> {
        std::fs::write(path, self.saved.to_string())
    }

    /// The run as the numbers of `explore --steps`.
    #[doc(hidden)]
    #[must_use]
    pub fn route(&self) -> &[usize] {
        &self.route
    }
}

impl fmt::Display for FoundViolation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl fmt::Debug for FoundViolation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
