//! Turns the findings of a search into a verdict on each property and witness.

use std::collections::BTreeSet;

use quorate_spec::Term;
use stateright::{Model, Path, Property};

use super::{Coverage, Interruption, SearchForHarm, StepKind, decides, is_safety};
use crate::origin::is_original;
use crate::words::story::story;
use crate::{Action, Invariant, PROPERTIES, REFINES, RaftModel, Scenario, State, with_monitor};

/// Ends the story of a run that no command can find.
const FROM_ANOTHER_CRATE: &str =
    " The model has code from another crate, so the program quorate-actors cannot open this run.";

/// What a search has found.
pub struct Outcome {
    /// What was searched.
    pub scenario: Scenario,
    /// The number of different states, or of the steps of all walks. On any network, a state is a
    /// combination of servers, whatever messages they have sent.
    pub states: usize,
    /// After a complete symbolic search: how many of the states differ in their servers.
    pub combinations: Option<usize>,
    /// How often a search on any network began again, because a guess about old messages was wrong.
    pub repeats: usize,
    /// The number of walks.
    pub walks: usize,
    /// The highest term that the walks have reached.
    pub highest_term: Term,
    /// Each property and witness with its verdict.
    pub verdicts: Vec<(&'static str, Verdict)>,
    /// The run that ended the search.
    pub run: Option<Run>,
    /// What ended the search before it had a run, unless the search came to its end.
    pub interruption: Option<Interruption>,
    /// How deep the search got. That depends on its threads, unlike the rest of a complete outcome.
    pub depth: Depth,
    /// How often the search took each step, if it was asked to count them.
    pub coverage: Option<Coverage>,
}

/// How deep a search got, in steps from the first state.
#[derive(Clone, Copy, Default, PartialEq, Debug)]
pub struct Depth {
    /// A breadth-first search has judged every state that so many steps can reach. Otherwise 0.
    pub complete: usize,
    /// The longest run that the search has followed.
    pub longest: usize,
}

impl Depth {
    /// How deep both searches got together.
    #[must_use]
    pub fn max(self, other: Depth) -> Depth {
        Depth {
            complete: self.complete.max(other.complete),
            longest: self.longest.max(other.longest),
        }
    }
}

/// What a search says about a property or a witness.
#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Verdict {
    /// The property is true in every state, and was at stake in some.
    Holds,
    /// The property is true in every state of the walks, and was at stake in some.
    Sampled,
    /// The property is true in every visited state. It has no witness that could show it at stake.
    Unwitnessed,
    /// The property was never at stake.
    Vacuous,
    /// The property is false in some state.
    Violated,
    /// Some state shows the witness.
    Seen,
    /// No state shows the witness.
    NotSeen,
    /// The search stopped early.
    Unknown,
    /// The search left the property out, such as Refines without the monitor.
    Unchecked,
}

/// A counterexample, or the example of a witness.
pub struct Run {
    /// The property or witness.
    pub property: &'static str,
    /// "violates" or "reaches".
    pub verb: &'static str,
    /// The steps.
    pub path: Path<State, Action>,
    /// Who breaks the property, and how.
    pub story: String,
    /// After a failure of Refines: how far a second search has looked for harm in vain.
    pub search_for_harm: Option<SearchForHarm>,
    /// Whether the model had a user's code, so that the program cannot find this run.
    pub is_from_another_crate: bool,
}

impl Run {
    /// Otherwise the run is the example of a witness.
    pub fn is_counterexample(&self) -> bool {
        self.verb == "violates"
    }

    /// Replays these actions through the monitor. The run is about the first goal that its last state decides.
    #[doc(hidden)]
    pub fn of<'a>(
        model: &RaftModel,
        goals: impl IntoIterator<Item = &'a Property<RaftModel>>,
        actions: &[Action],
    ) -> Run {
        let path = Path::from_actions(&with_monitor(model), model.init_states().remove(0), actions);
        let path = path.expect("the model has taken these steps");

        let goal = goals.into_iter().find(|goal| decides(goal, model, path.last_state()));
        let goal = goal.expect("the run ends at a goal");

        let mut story = story(goal.name, &path.clone().into_vec());
        let is_from_another_crate = !is_original(model);
        if is_from_another_crate {
            story += FROM_ANOTHER_CRATE;
        }

        let verb = if is_safety(goal) { "violates" } else { "reaches" };
        Run { property: goal.name, verb, path, story, search_for_harm: None, is_from_another_crate }
    }
}

impl Outcome {
    /// Whether the search has visited every state, or the walks have taken all their steps.
    /// A model without any step is complete after its first state.
    pub fn is_complete(&self) -> bool {
        self.run.is_none() && self.interruption.is_none()
    }

    /// Whether this property or witness has this verdict.
    pub fn says(&self, name: &str, verdict: Verdict) -> bool {
        self.verdicts.contains(&(name, verdict))
    }

    /// The steps that the scenario enables but never takes. Only a complete search that has counted its
    /// steps knows any.
    pub fn never_taken(&self) -> Vec<StepKind> {
        let complete = self.coverage.iter().filter(|_| self.is_complete());
        complete.flat_map(Coverage::never_taken).collect()
    }

    /// Takes only the violations from another search of the same scenario.
    pub fn add_violations_of(&mut self, other: &Outcome) {
        for (name, verdict) in &mut self.verdicts {
            if other.says(name, Verdict::Violated) {
                *verdict = Verdict::Violated;
            }
        }
    }
}

/// What some states have shown.
#[derive(Default)]
pub(super) struct Findings {
    /// The broken properties, and the witnesses that were seen.
    pub(super) decided: BTreeSet<&'static str>,
    pub(super) states: usize,
    pub(super) combinations: Option<usize>,
    pub(super) repeats: usize,
    pub(super) run: Option<Run>,
    /// Whether these are all states of the scenario, or all steps of its walks.
    pub(super) is_complete: bool,
    pub(super) depth: Depth,
    pub(super) coverage: Option<Coverage>,
}

impl Findings {
    /// Adds what another search of the same scenario has decided.
    pub(super) fn include(&mut self, other: &Findings) {
        self.decided.extend(&other.decided);
        self.depth = self.depth.max(other.depth);

        if other.states > self.states {
            self.states = other.states;
            self.coverage.clone_from(&other.coverage);
        }
    }

    pub(super) fn judge(
        mut self,
        model: &RaftModel,
        interruption: Option<Interruption>,
    ) -> Outcome {
        let (properties, witnesses): (Vec<_>, Vec<_>) =
            model.properties.iter().partition(|it| is_safety(it));

        if let Some(run) = &self.run {
            let states = run.path.clone().into_states();
            for property in &properties {
                // Beside a counterexample, only its own violations are named. The reader could not
                // see the others.
                if run.is_counterexample() {
                    self.decided.remove(property.name);
                }
                if states.iter().any(|state| decides(property, model, state)) {
                    self.decided.insert(property.name);
                }
            }
        }

        let mut verdicts = Vec::new();
        verdicts.extend(properties.iter().map(|it| (it.name, self.on_property(it.name, model))));
        for (position, Invariant { name, .. }) in PROPERTIES.iter().enumerate() {
            if properties.iter().all(|it| it.name != *name) {
                verdicts.insert(position, (*name, Verdict::Unchecked));
            }
        }
        verdicts.extend(witnesses.iter().map(|it| (it.name, self.on_witness(it.name))));

        Outcome {
            scenario: model.cfg.scenario,
            states: self.states,
            combinations: self.combinations,
            repeats: self.repeats,
            walks: 0,
            highest_term: Term(0),
            verdicts,
            interruption: interruption.filter(|_| self.run.is_none() && !self.is_complete),
            run: self.run,
            depth: self.depth,
            coverage: self.coverage,
        }
    }

    fn on_property(&self, name: &str, model: &RaftModel) -> Verdict {
        let witnesses = Invariant::named(name).map_or(&[][..], |it| it.witnesses);

        // Refines needs no witness, because the monitor judges every step. But there must be a step.
        let is_judged = name == REFINES && self.states > 1;
        let was_at_stake =
            is_judged || witnesses.iter().any(|(witness, _)| self.decided.contains(witness));

        if self.decided.contains(name) {
            Verdict::Violated
        } else if !self.is_complete {
            Verdict::Unknown
        } else if was_at_stake {
            if model.cfg.is_sampled() { Verdict::Sampled } else { Verdict::Holds }
        } else if witnesses.is_empty() {
            Verdict::Unwitnessed
        } else {
            Verdict::Vacuous
        }
    }

    fn on_witness(&self, name: &str) -> Verdict {
        if self.decided.contains(name) {
            Verdict::Seen
        } else if self.is_complete {
            Verdict::NotSeen
        } else {
            Verdict::Unknown
        }
    }
}
