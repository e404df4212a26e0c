//! Saves a counterexample as text that can be replayed later as a regression scenario.
//!
//! ```text
//! # What it shows.
//! slice election-async
//! mutant CountsOldVotes
//! finds ElectionSafety
//! n0's election timeout passes
//! n1 receives from n0: RequestVote of term 1, log up to 0@t0
//! ```
//!
//! Each line names an action and not its effect, so the same lines can be replayed under other
//! rules. The replay then ends in one of three ways: an action is no longer possible, the claim
//! holds to the end, or the claim fails.

use std::collections::HashSet;
use std::fmt;

use quorate_checker::search::narrate::words;
use quorate_checker::search::shortest::Trace;
use quorate_checker::slices;
use quorate_checker::state_space::action::Action;
use quorate_checker::state_space::model::SliceModel;
use quorate_checker::state_space::slice::Slice;
use quorate_checker::state_space::state::State;
use quorate_spec::property::Claim;
use quorate_testbed::rules::guards::Guards;
use quorate_testbed::rules::mutants::{Mutation, claim_named};

/// How release 1 named some actions, and their names since.
const OLD_WORDS: [(&str, &str); 4] = [
    ("looks whether a quorum is in contact", "checks whether it has heard from a quorum"),
    ("for the members", "to change the members to"),
    ("to hand its leadership over to", "to transfer its leadership to"),
    ("stops moving its snapshot", "stops sending its snapshot"),
];

/// A path through a slice, in words.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Regression {
    /// The slice's name.
    pub slice: String,
    /// The mutant, if the rules are not sound.
    pub mutation: Option<Mutation>,
    /// The claim that becomes false in the last step.
    pub claim: Claim,
    /// The actions in words.
    pub steps: Vec<String>,
}

/// The result of replaying a scenario.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Replayed {
    /// The claim is false after this many steps.
    Violated(usize),
    /// The claim holds to the end.
    Holds,
    /// The action with this number, counted from 1, is no longer possible. The claim held until
    /// then.
    Impossible(usize),
}

/// Why a text is not a scenario.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum RegressionError {
    /// A line names a slice, a mutant or a claim that does not exist.
    #[error("line {line}: there is no {what} {name}")]
    Unknown {
        /// The number of the line, counted from 1.
        line: usize,
        /// The kind of name.
        what: &'static str,
        /// The unknown name.
        name: String,
    },
    /// The slice or the claim is missing.
    #[error("a scenario needs a line \"slice NAME\" and a line \"finds CLAIM\"")]
    Incomplete,
}

impl Regression {
    /// The scenario of a trace through this slice.
    #[must_use]
    pub fn of(
        slice: &Slice,
        mutation: Option<Mutation>,
        claim: Claim,
        trace: &Trace,
    ) -> Regression {
        Regression::in_model(&SliceModel::new(*slice, Guards::of(mutation)), claim, trace)
    }

    pub(crate) fn in_model(model: &SliceModel, claim: Claim, trace: &Trace) -> Regression {
        let mutation = model.silent.protocol.rules.mutation();
        let steps = model.whole_trace(trace).actions().into_iter().map(words).collect();
        Regression { slice: model.slice.name.to_owned(), mutation, claim, steps }
    }

    /// Reads a scenario from a file's text.
    ///
    /// # Errors
    /// If a name is unknown or missing.
    pub fn parse(text: &str) -> Result<Regression, RegressionError> {
        let mut slice = None;
        let mut mutation = None;
        let mut claim = None;
        let mut steps = Vec::new();

        for (number, line) in text.lines().enumerate() {
            let line = line.trim();
            let unknown = |what, name: &str| RegressionError::Unknown {
                line: number + 1,
                what,
                name: name.to_owned(),
            };
            match line.split_once(' ') {
                _ if line.is_empty() || line.starts_with('#') => {}
                Some(("slice", name)) => {
                    let found = slices::named(name).ok_or_else(|| unknown("slice", name))?;
                    slice = Some(found.name.to_owned());
                }
                Some(("mutant", name)) => {
                    mutation = Some(Mutation::named(name).ok_or_else(|| unknown("mutant", name))?);
                }
                Some(("finds", name)) => {
                    claim = Some(claim_named(name).ok_or_else(|| unknown("claim", name))?);
                }
                _ => steps.push(
                    OLD_WORDS.iter().fold(line.to_owned(), |it, (old, new)| it.replace(old, new)),
                ),
            }
        }

        let (Some(slice), Some(claim)) = (slice, claim) else {
            return Err(RegressionError::Incomplete);
        };
        Ok(Regression { slice, mutation, claim, steps })
    }

    /// The actions with the states after them, up to the first state in which the claim is false.
    /// If a line matches several actions, this follows them all. One violation among them is enough.
    ///
    /// # Errors
    /// How the replay ends, if the claim never fails.
    pub fn violation(&self, model: &SliceModel) -> Result<Trace, Replayed> {
        let mut traces: Vec<Trace> =
            model.numbered_initials().into_iter().map(Trace::new).collect();
        let mut lines = self.steps.iter().zip(1..);
        loop {
            // Under some mutants, the claim is false before the first step.
            let fails = |trace: &Trace| model.false_claims(trace.end()).contains(self.claim);
            if let Some(at) = traces.iter().position(fails) {
                return Ok(traces.swap_remove(at));
            }

            let (line, number) = lines.next().ok_or(Replayed::Holds)?;
            let mut seen = HashSet::new();
            for trace in std::mem::take(&mut traces) {
                for (action, state) in model.plain_steps(trace.end()) {
                    if names(model, &trace, action, &state).any(|it| it == *line)
                        && seen.insert(state.clone())
                    {
                        traces.push(trace.then(action, state));
                    }
                }
            }
            if traces.is_empty() {
                return Err(Replayed::Impossible(number));
            }
        }
    }

    /// Performs the same actions under other rules, each as far as it is still possible there.
    /// Returns the new state after each possible action.
    #[must_use]
    pub fn follow(&self, model: &SliceModel, initial: &State) -> Vec<Option<(Action, State)>> {
        let mut trace = Trace::new(initial.clone());
        let mut steps = Vec::new();
        for line in &self.steps {
            let step = closest_step(model, &trace, line);
            trace.steps.extend(step.clone());
            steps.push(step);
        }
        steps
    }

    /// Replays the actions under the rules that the scenario names.
    #[must_use]
    pub fn replay(&self) -> Replayed {
        self.replay_under(Guards::of(self.mutation))
    }

    /// Replays the actions under these rules.
    #[must_use]
    pub fn replay_under(&self, guards: Guards) -> Replayed {
        let Some(slice) = slices::named(&self.slice) else { return Replayed::Impossible(0) };
        match self.violation(&SliceModel::new(slice, guards)) {
            Ok(trace) => Replayed::Violated(trace.steps.len()),
            Err(end) => end,
        }
    }
}

/// The step after this trace that the line names. Failing that, a step that differs only in what becomes of
/// the messages that it sends.
fn closest_step(model: &SliceModel, trace: &Trace, line: &str) -> Option<(Action, State)> {
    let possible = model.plain_steps(trace.end());
    let names_of = |(action, after): &(Action, State)| names(model, trace, *action, after);

    let exact = possible.iter().find(|step| names_of(step).any(|name| name == line));
    let is_close = |name: String| without_delivery(&name) == without_delivery(line);
    exact.or_else(|| possible.iter().find(|step| names_of(step).any(is_close))).cloned()
}

fn without_delivery(line: &str) -> &str {
    line.split("; what is sent").next().unwrap_or_default()
}

/// The words for a step after this trace. Scenarios of release 4 and before name a shortened message.
fn names(
    model: &SliceModel,
    trace: &Trace,
    action: Action,
    after: &State,
) -> impl Iterator<Item = String> + use<> {
    let whole = match action {
        Action::Deliver(..) => {
            Some(model.whole_step(model.whole_trace(trace).end(), action, after).0)
        }
        _ => None,
    };
    whole.into_iter().chain([action]).map(words)
}

impl fmt::Display for Regression {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Regression { slice, mutation, claim, steps } = self;
        let about = mutation.map_or(claim.entry().sentence, Mutation::about);
        writeln!(f, "# {about}")?;
        writeln!(f, "slice {slice}")?;
        if let Some(mutation) = mutation {
            writeln!(f, "mutant {}", mutation.name())?;
        }
        writeln!(f, "finds {claim}")?;
        steps.iter().try_for_each(|step| writeln!(f, "{step}"))
    }
}
