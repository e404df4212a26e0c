//! Runs Stateright's search or the random walks on one scenario, and gives each property a verdict.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use quorate_spec::Term;
use stateright::{Checker, Expectation, HasDiscoveries, Model, Path, Property};

use super::shorten::shorten;
use super::shortest::shortest;
use super::story;
use crate::walk::sample;
use crate::{Action, RaftModel, STAKES, Scenario, State, servers_of, symmetry};

/// What a search has found.
pub struct Outcome {
    /// What was searched.
    pub scenario: Scenario,
    /// The number of different states, or of the steps of all walks.
    pub states: usize,
    /// The number of walks.
    pub walks: usize,
    /// The highest term that the walks have reached.
    pub highest_term: Term,
    /// Each property and witness with its verdict.
    pub verdicts: Vec<(&'static str, Verdict)>,
    /// The run that ended the search.
    pub run: Option<Run>,
    /// Whether [`interrupt`] ended the search.
    pub is_interrupted: bool,
}

/// What a search says about a property or a witness.
#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Verdict {
    /// The property is true in every state, and was at stake in some.
    Holds,
    /// The property is true in every state of the walks, and was at stake in some.
    Sampled,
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
}

impl Run {
    /// Otherwise the run is the example of a witness.
    pub fn is_counterexample(&self) -> bool {
        STAKES.iter().any(|(property, _)| *property == self.property)
    }
}

impl Outcome {
    /// Whether the search has visited every state, or the walks have taken all their steps.
    pub fn is_complete(&self) -> bool {
        self.run.is_none() && !self.is_interrupted
    }

    /// Whether this property or witness has this verdict.
    pub fn says(&self, name: &str, verdict: Verdict) -> bool {
        self.verdicts.contains(&(name, verdict))
    }
}

/// Stateright's own time limit does not stop a search with one thread. A property does, and a
/// property is a plain function, so this flag is global.
static INTERRUPTED: AtomicBool = AtomicBool::new(false);

/// Ends all present and later searches of this process soon.
pub fn interrupt() {
    INTERRUPTED.store(true, Ordering::Relaxed);
}

fn is_interrupted() -> bool {
    INTERRUPTED.load(Ordering::Relaxed)
}

/// Searches until the `wanted` property is decided, or else until any property fails. `progress` gets
/// the number of states so far. Only walks use the seed.
///
/// The same arguments give the same run, and so does asking for that run's property.
pub fn search(
    model: RaftModel,
    wanted: Option<&str>,
    seed: u64,
    progress: &dyn Fn(usize),
) -> Outcome {
    let is_goal = |it: &&Property<RaftModel>| wanted.map_or(is_safety(it), |name| name == it.name);
    let goals = Vec::from_iter(model.properties.iter().filter(is_goal).cloned());

    if model.cfg.is_sampled() {
        walk(&model, &goals, seed, progress)
    } else {
        exhaust(model, &goals, progress)
    }
}

type Goals = [Property<RaftModel>];

fn exhaust(mut model: RaftModel, goals: &Goals, progress: &dyn Fn(usize)) -> Outcome {
    const STOP: &str = "Interrupted";
    model.properties.push(Property::sometimes(STOP, |_, _| is_interrupted()));
    let ends = goals.iter().map(|goal| goal.name).chain([STOP]).collect();

    // Only Stateright's depth-first search knows symmetry. With one thread, it repeats itself exactly.
    let symmetry = symmetry(&model.cfg);
    let builder = model.checker().symmetry_fn(symmetry);
    let checker = builder.finish_when(HasDiscoveries::AnyOf(ends)).spawn_dfs();
    while !checker.is_done() {
        thread::sleep(Duration::from_millis(20));
        progress(checker.unique_state_count());
    }
    let checker = checker.join();
    let model = checker.model();

    let mut paths = checker.discoveries();
    let found = BTreeSet::from_iter(paths.keys().copied());

    // A depth-first run has many detours, and Stateright overwrites it with later discoveries.
    let long_run = goals.iter().find_map(|goal| Some((goal, paths.remove(goal.name)?)));
    let run = long_run.map(|(goal, path)| {
        let is_end = |state: &State| goals.iter().any(|goal| decides(goal, model, state));
        let actions = shortest(model, &is_end).unwrap_or_else(|| {
            shorten(model, path.into_actions(), &|state| decides(goal, model, state))
        });
        tell(model, goals, &actions)
    });

    let states = checker.unique_state_count();
    let mut outcome = judge(model, &found, run, found.contains(STOP));
    outcome.verdicts.retain(|(name, _)| *name != STOP);
    Outcome { states, ..outcome }
}

fn walk(model: &RaftModel, goals: &Goals, seed: u64, progress: &dyn Fn(usize)) -> Outcome {
    let mut open = model.properties.clone();
    let mut found = BTreeSet::new();
    let mut highest_term = Term(0);
    let mut steps = 0;

    let sample = sample(model, seed, &mut |state| {
        steps += 1;
        progress(steps);
        highest_term =
            servers_of(state).map(|s| s.node.current_term()).fold(highest_term, Term::max);

        let mut reaches_goal = false;
        for decided in open.extract_if(.., |it| decides(it, model, state)) {
            found.insert(decided.name);
            reaches_goal |= goals.iter().any(|goal| goal.name == decided.name);
        }
        reaches_goal || is_interrupted()
    });

    let has_stopped = sample.run.is_some();
    let goal = goals.iter().position(|goal| found.contains(goal.name));
    let run = goal.zip(sample.run).map(|(goal, actions)| {
        let actions = shorten(model, actions, &|state| decides(&goals[goal], model, state));
        tell(model, &goals[goal..], &actions)
    });

    let outcome = judge(model, &found, run, has_stopped);
    Outcome { states: sample.steps, walks: sample.walks, highest_term, ..outcome }
}

/// The run of these actions. It is about the first goal that its last state decides.
fn tell(model: &RaftModel, goals: &Goals, actions: &[Action]) -> Run {
    let path = Path::from_actions(model, model.init_states().remove(0), actions);
    let path = path.expect("the model has taken these steps");

    let goal = goals.iter().find(|goal| decides(goal, model, path.last_state()));
    let goal = goal.expect("the run ends at a goal");

    let story = story(goal.name, &path.clone().into_vec());
    let verb = if is_safety(goal) { "violates" } else { "reaches" };
    Run { property: goal.name, verb, path, story }
}

/// The outcome without its counts. `found` has the broken properties, and the witnesses that were seen.
fn judge(
    model: &RaftModel,
    found: &BTreeSet<&str>,
    run: Option<Run>,
    has_stopped: bool,
) -> Outcome {
    let is_complete = run.is_none() && !has_stopped;
    let was_at_stake = |name: &str| {
        STAKES.iter().any(|(property, witness)| *property == name && found.contains(witness))
    };

    // Beside a counterexample, only its own violations are named. The reader could not see the others.
    let counterexample = run.as_ref().filter(|run| run.is_counterexample());
    let states_of_run = counterexample.map(|run| run.path.clone().into_states());
    let is_decided = |it: &Property<RaftModel>| match &states_of_run {
        Some(states) if is_safety(it) => states.iter().any(|state| decides(it, model, state)),
        _ => found.contains(it.name),
    };

    let verdict = |it: &Property<RaftModel>| match (is_decided(it), is_safety(it)) {
        (true, true) => Verdict::Violated,
        (true, false) => Verdict::Seen,
        _ if !is_complete => Verdict::Unknown,
        (false, false) => Verdict::NotSeen,
        _ if !was_at_stake(it.name) => Verdict::Vacuous,
        _ if model.cfg.is_sampled() => Verdict::Sampled,
        _ => Verdict::Holds,
    };

    Outcome {
        scenario: model.cfg,
        states: 0,
        walks: 0,
        highest_term: Term(0),
        verdicts: model.properties.iter().map(|it| (it.name, verdict(it))).collect(),
        is_interrupted: run.is_none() && has_stopped,
        run,
    }
}

fn is_safety(property: &Property<RaftModel>) -> bool {
    property.expectation == Expectation::Always
}

/// Whether the state breaks this property, or shows this witness.
fn decides(property: &Property<RaftModel>, model: &RaftModel, state: &State) -> bool {
    (property.condition)(model, state) != is_safety(property)
}
