//! Opens the actor model, or one of its runs, in Stateright's Explorer.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::io;
use std::net::TcpListener;
use std::sync::Arc;

pub(crate) use quorate_actors::results::page::reserve;
use quorate_actors::results::page::{Page, Position, Step};
use quorate_actors::results::{story, wrapped};
use quorate_actors::search::Run;
use quorate_actors::{
    Bug, RaftModel, Scenario, State, model_for, next_within_bounds, with_monitor,
};
use stateright::{Expectation, Model};

/// Stateright would serve the working directory's folder `ui`, such as `model/ui`, in place of its own page.
pub(crate) fn leave_working_directory() {
    let _ = std::env::set_current_dir("/");
}

/// Serves until the process ends.
pub(crate) fn serve(
    scenario: Scenario,
    bug: Bug,
    run: Option<&Run>,
    advice: Option<String>,
    reserved: TcpListener,
) -> io::Result<()> {
    let searched = model_for(scenario, bug, run.map(|run| run.property));
    let model = Arc::new(with_monitor(&searched));
    let state = model.init_states().remove(0);
    let start = Arc::new(Cluster { model, state });
    let mut page = Page { scenario, bug, start, run: None, story };

    let Some(run) = run else {
        let name = scenario.name;
        return page.serve(&format!("Choose each step of the scenario {name} yourself:"), reserved);
    };

    let steps = run.path.clone().into_actions().into_iter().map(Step::Cluster);
    page.run = Some((run.property, steps.collect()));
    let mut story = wrapped(&run.story, "");
    story.extend(advice.map(|advice| format!("\n{advice}")));
    page.serve(&format!("{story}\nThis run {} {}:", run.verb, run.property), reserved)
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
