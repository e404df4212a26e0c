//! Runs Stateright's breadth-first search on one scenario, and shows its progress.

use std::io::{IsTerminal, stderr};
use std::thread;
use std::time::{Duration, Instant};

use quorate_actors::{Bug, RaftModel, Scenario, State, model};
use stateright::{Checker, Expectation, HasDiscoveries, Model, Path, Property};

use crate::report::grouped;

/// What a search has found.
pub(crate) struct Outcome {
    pub(crate) scenario: Scenario,
    pub(crate) states: usize,
    pub(crate) verdicts: Vec<(&'static str, Verdict)>,
    /// The run that ended the search. Without one, the search has visited every state.
    pub(crate) run: Option<Run>,
}

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Verdict {
    Holds,
    /// The property holds, but its case cannot arise in this scenario.
    Vacuous,
    Violated,
    Seen,
    NotSeen,
    /// The search stopped early.
    Unknown,
}

/// A counterexample, or the example of a witness.
pub(crate) struct Run {
    pub(crate) property: &'static str,
    /// "violates" or "reaches".
    pub(crate) verb: &'static str,
    pub(crate) path: Path<State, <RaftModel as Model>::Action>,
}

/// Searches until the `wanted` property is decided, or else until any property fails.
pub(crate) fn search(scenario: Scenario, bug: Bug, wanted: Option<&'static str>) -> Outcome {
    let model = model(scenario, bug);
    let is_safety = |it: &Property<RaftModel>| it.expectation == Expectation::Always;
    let mut goals = model.properties.clone();
    goals.retain(|it| wanted.map_or(is_safety(it), |name| name == it.name));
    // One thread finds the same short run each time.
    let expects_run = bug != Bug::None || wanted.is_some();
    let cores = thread::available_parallelism().map_or(1, usize::from);
    let checker = model
        .checker()
        .threads(if expects_run { 1 } else { cores })
        .finish_when(HasDiscoveries::AnyOf(goals.iter().map(|it| it.name).collect()))
        .spawn_bfs();
    let checker = join_with_progress(checker, scenario.name);

    let run = goals.iter().find_map(|goal| run_to(&checker, goal));
    let verdict = |it: &Property<RaftModel>| match checker.discovery(it.name) {
        Some(_) if is_safety(it) => Verdict::Violated,
        Some(_) => Verdict::Seen,
        None if run.is_some() => Verdict::Unknown,
        None if scenario.vacuous.contains(&it.name) => Verdict::Vacuous,
        None if is_safety(it) => Verdict::Holds,
        None => Verdict::NotSeen,
    };
    let verdicts = checker.model().properties.iter().map(|it| (it.name, verdict(it))).collect();
    Outcome { scenario, states: checker.unique_state_count(), verdicts, run }
}

fn join_with_progress<C: Checker<RaftModel>>(checker: C, name: &str) -> C {
    let (end, pause) = if stderr().is_terminal() { ('\r', 200) } else { ('\n', 10_000) };
    let (start, mut shown) = (Instant::now(), Instant::now());
    let progress = |checker: &C| {
        let (states, seconds) = (grouped(checker.unique_state_count()), start.elapsed().as_secs());
        format!("Searching {name:<8} {states:>10} states {seconds:>3} s")
    };
    while !checker.is_done() {
        thread::sleep(Duration::from_millis(20));
        if shown.elapsed() >= Duration::from_millis(pause) {
            eprint!("{}{end}", progress(&checker));
            shown = Instant::now();
        }
    }
    let checker = checker.join();
    eprintln!("{}", progress(&checker));
    checker
}

/// Stateright keeps its latest discovery. This cuts it at the first state that decides the property.
fn run_to(checker: &impl Checker<RaftModel>, property: &Property<RaftModel>) -> Option<Run> {
    let (model, steps) = (checker.model(), checker.discovery(property.name)?.into_vec());
    let is_safety = property.expectation == Expectation::Always;
    let before =
        steps.iter().take_while(|(state, _)| (property.condition)(model, state) == is_safety);
    let actions = before.filter_map(|(_, action)| action.as_ref());
    let path = Path::from_actions(model, steps[0].0.clone(), actions);
    let verb = if is_safety { "violates" } else { "reaches" };
    Some(Run { property: property.name, verb, path: path.expect("the start of a run is a run") })
}
