//! Runs Stateright's search or the random walks on one scenario, and gives each property a verdict.

use std::collections::BTreeSet;
use std::thread;
use std::time::Duration;

use stateright::{Checker, Expectation, HasDiscoveries, Model, Path, Property};

use super::shorten::shorten;
use super::story;
use crate::walk::sample;
use crate::{Action, RaftModel, STAKES, Scenario, State};

/// What a search has found.
pub struct Outcome {
    /// What was searched.
    pub scenario: Scenario,
    /// The number of different states, or of the steps of all walks.
    pub states: usize,
    /// The number of walks.
    pub walks: usize,
    /// Each property and witness with its verdict.
    pub verdicts: Vec<(&'static str, Verdict)>,
    /// The run that ended the search. Without one, the search has visited every state.
    pub run: Option<Run>,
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

/// Searches until the `wanted` property is decided, or else until any property fails. `progress` gets
/// the number of states so far. Only walks use the seed.
pub fn search(
    model: RaftModel,
    wanted: Option<&str>,
    seed: u64,
    progress: &dyn Fn(usize),
) -> Outcome {
    let goals = goals(&model, wanted);
    if model.cfg.is_sampled() {
        return walk(&model, &goals, seed, progress);
    }
    // Depth first needs less time and memory.
    finish(model.checker().finish_when(any_of(&goals)).spawn_dfs(), &goals, progress)
}

/// Like [`search`], but breadth first, which finds a shortest run.
pub fn shortest(model: RaftModel, wanted: Option<&str>, progress: &dyn Fn(usize)) -> Outcome {
    let goals = goals(&model, wanted);
    finish(model.checker().finish_when(any_of(&goals)).spawn_bfs(), &goals, progress)
}

type Goals = Vec<Property<RaftModel>>;

fn goals(model: &RaftModel, wanted: Option<&str>) -> Goals {
    let is_goal = |it: &&Property<RaftModel>| wanted.map_or(is_safety(it), |name| name == it.name);
    model.properties.iter().filter(is_goal).cloned().collect()
}

fn any_of(goals: &Goals) -> HasDiscoveries {
    HasDiscoveries::AnyOf(goals.iter().map(|it| it.name).collect())
}

fn is_safety(property: &Property<RaftModel>) -> bool {
    property.expectation == Expectation::Always
}

/// Whether the state breaks this property, or shows this witness.
fn decides(property: &Property<RaftModel>, model: &RaftModel, state: &State) -> bool {
    (property.condition)(model, state) != is_safety(property)
}

/// Waits for the checker. It has one thread, so it finds the same run each time.
fn finish(checker: impl Checker<RaftModel>, goals: &Goals, progress: &dyn Fn(usize)) -> Outcome {
    while !checker.is_done() {
        thread::sleep(Duration::from_millis(20));
        progress(checker.unique_state_count());
    }
    let checker = checker.join();
    let mut runs = checker.discoveries();
    let found = runs.keys().copied().collect();
    let run = goals.iter().find_map(|goal| Some((goal, runs.remove(goal.name)?.into_actions())));
    outcome(checker.model(), &found, run, checker.unique_state_count())
}

fn walk(model: &RaftModel, goals: &Goals, seed: u64, progress: &dyn Fn(usize)) -> Outcome {
    let mut open = model.properties.clone();
    let mut found = BTreeSet::new();
    let mut steps = 0;
    let sample = sample(model, seed, &mut |state| {
        steps += 1;
        if steps % 4096 == 0 {
            progress(steps);
        }
        let known = found.len();
        found.extend(open.extract_if(.., |it| decides(it, model, state)).map(|it| it.name));
        found.len() > known && goals.iter().any(|goal| found.contains(goal.name))
    });
    let run = goals.iter().find(|goal| found.contains(goal.name)).zip(sample.run);
    Outcome { walks: sample.walks, ..outcome(model, &found, run, sample.steps) }
}

fn outcome(
    model: &RaftModel,
    found: &BTreeSet<&str>,
    run: Option<(&Property<RaftModel>, Vec<Action>)>,
    states: usize,
) -> Outcome {
    let was_at_stake = |name: &str| STAKES.iter().any(|it| it.0 == name && found.contains(it.1));
    let verdict = |it: &Property<RaftModel>| match (found.contains(it.name), is_safety(it)) {
        (true, true) => Verdict::Violated,
        (true, false) => Verdict::Seen,
        _ if run.is_some() => Verdict::Unknown,
        (false, false) => Verdict::NotSeen,
        _ if !was_at_stake(it.name) => Verdict::Vacuous,
        _ if model.cfg.is_sampled() => Verdict::Sampled,
        _ => Verdict::Holds,
    };
    let verdicts = model.properties.iter().map(|it| (it.name, verdict(it))).collect();
    let run = run.map(|(goal, actions)| {
        let actions = shorten(model, actions, &|state| decides(goal, model, state));
        let path = Path::from_actions(model, model.init_states().remove(0), &actions);
        let path = path.expect("the model has taken these steps");
        let story = story(goal.name, &path.clone().into_vec());
        let verb = if is_safety(goal) { "violates" } else { "reaches" };
        Run { property: goal.name, verb, path, story }
    });
    Outcome { scenario: model.cfg, states, walks: 0, verdicts, run }
}
