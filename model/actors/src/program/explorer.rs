//! Opens the actor model, or one of its runs, in Stateright's Explorer.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::io;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::{Duration, Instant};

use quorate_actors::results::page::{Finding, Goal, MOST_STATES, Page, Position, Reserved, Step};
use quorate_actors::results::{story, wrapped};
use quorate_actors::search::{Interruption, Run, Search, Stage};
use quorate_actors::{
    Bug, Invariant, REFINES, RaftModel, Scenario, State, model, model_for, next_within_bounds,
    with_monitor,
};
use stateright::{Expectation, Model};

/// The page's search goes on at least so long, because a symbolic search passes `MOST_STATES` at once.
const PATIENCE: Duration = Duration::from_secs(5);

/// Serves until the process ends.
pub(crate) fn serve(
    scenario: Scenario,
    bug: Bug,
    run: Option<&Run>,
    advice: Option<String>,
    reserved: Reserved,
) -> io::Result<()> {
    let start = start(scenario, bug, run.map(|run| run.property));
    let expects_violations = bug != Bug::None || run.is_some_and(Run::is_counterexample);
    let goals = goals(scenario, bug, expects_violations);
    let mut page = Page { scenario, bug, start, run: None, story, goals };

    let Some(run) = run else {
        let name = scenario.name;
        return page.serve(&format!("Choose each step of the scenario {name} yourself:"), reserved);
    };

    page.run = Some((run.property, steps_of(run)));
    let mut story = wrapped(&run.story, "");
    story.extend(advice.map(|advice| format!("\n{advice}")));
    page.serve(&format!("{story}\nThis run {} {}:", run.verb, run.property), reserved)
}

/// The first state of the model in which a run to this property or witness is shown.
fn start(scenario: Scenario, bug: Bug, wanted: Option<&str>) -> Arc<dyn Position> {
    let model = Arc::new(with_monitor(&model_for(scenario, bug, wanted)));
    let state = model.init_states().remove(0);
    Arc::new(Cluster { model, state })
}

fn steps_of(run: &Run) -> Vec<Step> {
    run.path.clone().into_actions().into_iter().map(Step::Cluster).collect()
}

/// Every property and witness of the scenario.
fn goals(scenario: Scenario, bug: Bug, expects_violations: bool) -> Vec<Goal> {
    // An address may name Refines, even if this program's own search had no monitor.
    let had_monitor = scenario.is_monitored;
    let scenario = Scenario { is_monitored: true, ..scenario };

    let mut goals = Vec::new();
    for property in model(scenario, Bug::None).properties {
        let name = property.name;
        let is_witness = property.expectation == Expectation::Sometimes;
        goals.push(Goal {
            name,
            is_witness,
            is_listed: if is_witness {
                scenario.witnesses.contains(&name)
            } else {
                expects_violations
            },
            start: start(scenario, bug, Some(name)),
            search: Box::new(move || find(scenario, bug, name)),
        });
    }

    // The page searches in this order, and a property is most likely broken where it is at stake.
    let is_at_stake = |name| {
        let witnesses = Invariant::named(name).map_or(&[][..], |it| it.witnesses);
        witnesses.iter().any(|(witness, _)| scenario.witnesses.contains(witness))
    };
    // Addresses of release 17 count the goals, and Refines was one only with the monitor.
    goals.sort_by_key(|goal| (goal.name == REFINES && !had_monitor, !is_at_stake(goal.name)));
    goals
}

fn find(scenario: Scenario, bug: Bug, name: &str) -> Finding {
    let begun = Instant::now();
    let progress = |stage, states| match stage {
        Stage::First if states > MOST_STATES && begun.elapsed() > PATIENCE => {
            ControlFlow::Break(Interruption::TimeLimit)
        }
        _ => ControlFlow::Continue(()),
    };
    let search = Search { wanted: Some(name), progress: &progress, ..Search::default() };
    let outcome = search.run(&model_for(scenario, bug, Some(name)));
    match &outcome.run {
        Some(run) => Finding::Run(steps_of(run)),
        None if outcome.is_complete() => Finding::NoRun,
        None => Finding::GaveUp,
    }
}

/// A state of the actor model.
struct Cluster {
    model: Arc<RaftModel>,
    state: State,
}

impl Position for Cluster {
    fn cluster(&self) -> State {
        self.state.clone()
    }

    fn fingerprint(&self) -> u64 {
        // The rest of the state never changes.
        let State { actor_states, network, .. } = &self.state;
        BuildHasherDefault::<DefaultHasher>::new().hash_one((actor_states, network))
    }

    fn steps(&self) -> Vec<Step> {
        let mut actions = Vec::new();
        self.model.actions(&self.state, &mut actions);
        actions.into_iter().map(Step::Cluster).collect()
    }

    fn after(&self, step: &Step) -> Option<Arc<dyn Position>> {
        let state = next_within_bounds(&self.model, &self.state, step.action()?)?;
        Some(Arc::new(Cluster { model: self.model.clone(), state }))
    }

    fn properties(&self) -> Vec<(Expectation, &'static str)> {
        self.model.properties.iter().map(|it| (it.expectation.clone(), it.name)).collect()
    }

    fn satisfies(&self, property: &str) -> bool {
        let mut all = self.model.properties.iter();
        all.any(|it| it.name == property && (it.condition)(&self.model, &self.state))
    }
}
