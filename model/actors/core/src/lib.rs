//! The actor model and its searches: the part of `quorate-actors` that needs an optimised build.
//!
//! Depend on `quorate-actors`, which exports the promised names. Read `actor.rs`, `server.rs`,
//! `properties.rs` and `scenarios.rs`, in this order.

mod actor;
mod bounds;
mod bugs;
mod forget;
mod journal;
mod monitor;
mod names;
mod origin;
mod own_conditions;
mod past;
mod properties;
mod quorums;
pub mod register;
mod repairs;
mod scenarios;
pub mod search;
mod server;
mod shared;
mod small;
mod start;
mod symmetry;
mod vetted;
mod walk;
mod witnesses;
pub mod words;

use std::iter::zip;
use std::ops::Deref;
use std::sync::Arc;

use quorate_spec::{Protocol, Rules};
use stateright::Property;
use stateright::actor::{ActorModel, ActorModelAction, ActorModelState, LossyNetwork, Network};

pub use actor::{Event, Msg, RaftActor, Timer, node_id};
pub use bounds::{Scenario, is_within_bounds, next_within_bounds};
pub use bugs::{BUGS, Bug};
pub use names::is_built_in;
use origin::{Origin, USUAL_BOUNDARY};
pub use own_conditions::{AboutServers, ServerCondition};
pub use properties::{Invariant, PROPERTIES, REFINES};
pub use quorums::Group;
pub use scenarios::{
    DEEP, LARGE, SCENARIOS, WALKS, every_change, families, family_of, symbolic_defaults,
    symbolic_families,
};
pub use server::Server;
pub use shared::Shared;
pub use small::{SmallModel, SmallState};
pub use symmetry::uses_symmetry;
pub use walk::step_into;

/// The version of this crate: 0.1.N in release N. Results and saved runs name it.
pub const RELEASE: &str = env!("CARGO_PKG_VERSION");

/// The model of a cluster.
pub type RaftModel = ActorModel<RaftActor, Setup>;
/// All servers, and the messages in flight.
pub type State = ActorModelState<RaftActor>;
/// A timer fires, or a message arrives or is lost.
pub type Action = ActorModelAction<Msg, Timer, ()>;

/// The model's configuration, which dereferences to its [`Scenario`].
#[derive(Clone)]
pub struct Setup {
    /// Each actor keeps a copy, so other crates may only read this one.
    scenario: Scenario,
    /// `None` under a user's rules.
    origin: Option<Arc<Origin>>,
    own_conditions: Vec<ServerCondition>,
}

/// Builds the model of this scenario. With [`Bug::None`], the servers follow production's rules.
pub fn model(scenario: Scenario, bug: Bug) -> RaftModel {
    model_for(scenario, bug, None)
}

/// Like [`model`], for a search that may be for one property or witness.
///
/// The monitor would stop a search before the harm that the user wants to see. So it stays off for a
/// planted bug and for another property, unless the search is for Refines. Likewise, a planted bug
/// meets a user's own property only in a search for that property.
pub fn model_for(scenario: Scenario, bug: Bug, wanted: Option<&str>) -> RaftModel {
    let wants_monitor = wanted.map_or(bug == Bug::None, |name| name == REFINES);
    let scenario = Scenario { is_monitored: scenario.is_monitored && wants_monitor, ..scenario };

    let rafts = scenario.servers.ids().map(|id| bug.protocol(scenario.params_of(id)));
    let mut model = model_with(scenario, rafts.collect());
    if bug != Bug::None {
        remove_unwanted_records(&mut model, wanted);
    }

    model.cfg.origin = Some(Arc::new(Origin::of(&model)));
    model
}

/// Removes a user's properties and their witnesses, unless the search or the scenario asks for them.
fn remove_unwanted_records(model: &mut RaftModel, wanted: Option<&str>) {
    let kept = PROPERTIES.iter().filter(|it| it.is_claimed() || wanted == Some(it.name));

    let mut names = Vec::from_iter(kept.clone().map(|it| it.name));
    names.extend(witnesses::of(kept).map(|(name, _)| *name));
    names.extend(model.cfg.witnesses);
    names.extend(wanted);

    model.properties.retain(|it| names.contains(&it.name));
}

/// The model under any rules, which is searched [without symmetry](uses_symmetry). The scenario alone
/// says whether the monitor runs. Its `other_params` replace the protocol's settings in those servers.
///
/// # Panics
/// If one name in [`PROPERTIES`] stands for two conditions.
pub fn model_of<R>(scenario: Scenario, raft: Protocol<R>) -> RaftModel
where
    R: Rules + Clone + Send + Sync + 'static,
{
    let params_of = |id| scenario.other_params_of(id).unwrap_or(raft.params);
    let rafts = scenario.servers.ids().map(|id| Protocol { params: params_of(id), ..raft.clone() });
    model_with(scenario, rafts.collect())
}

/// `rafts` has the protocol of each server.
fn model_with<R>(scenario: Scenario, rafts: Vec<Protocol<R>>) -> RaftModel
where
    R: Rules + Send + Sync + 'static,
{
    let servers = start::first_servers(&scenario, &rafts);
    let actors = zip(rafts, servers).map(|(raft, server)| RaftActor::new(raft, scenario, server));

    let (network, losses) = network_of(&scenario);
    let setup = Setup { scenario, origin: None, own_conditions: Vec::new() };
    let mut model = ActorModel::new(setup, ())
        .actors(actors)
        .init_network(network)
        .lossy_network(losses)
        .within_boundary(USUAL_BOUNDARY);

    model.properties = properties_and_witnesses();
    model.properties.retain(|it| scenario.is_monitored || it.name != REFINES);
    model
}

fn network_of(scenario: &Scenario) -> (Network<Msg>, LossyNetwork) {
    let network = if scenario.duplicates || scenario.is_any_network {
        Network::new_unordered_duplicating([])
    } else {
        Network::new_unordered_nonduplicating([])
    };
    (network, if scenario.is_lossy { LossyNetwork::Yes } else { LossyNetwork::No })
}

fn properties_and_witnesses() -> Vec<Property<RaftModel>> {
    let mut all =
        Vec::from_iter(PROPERTIES.iter().map(|it| Property::always(it.name, it.condition)));

    for (name, condition) in witnesses::of(PROPERTIES) {
        let witness = Property::sometimes(name, *condition);
        if !all.iter().any(|it| names::is_same(it, &witness)) {
            all.push(witness);
        }
    }

    names::assert_unambiguous(&all);
    all
}

/// The same steps and properties, but the monitor marks each step that it rejects, and each server
/// keeps a journal. Runs are shown in this model, even if their search had no monitor.
pub fn with_monitor(model: &RaftModel) -> RaftModel {
    let mut monitored = model.clone();
    monitored.actors = model.actors.iter().map(RaftActor::with_monitor).collect();
    monitored
}

/// The same model without the monitor and its property, for walks of so many steps.
fn without_monitor(model: &RaftModel, steps: usize) -> RaftModel {
    let scenario = Scenario { is_monitored: false, steps, ..model.cfg.scenario };

    let mut unmonitored = model.clone();
    unmonitored.cfg.scenario = scenario;
    for actor in &mut unmonitored.actors {
        actor.scenario = Scenario { keeps_journals: actor.scenario.keeps_journals, ..scenario };
    }
    unmonitored.properties.retain(|it| it.name != REFINES);
    unmonitored
}

/// The names of the nine properties that the project claims.
pub fn property_names() -> impl Iterator<Item = &'static str> {
    PROPERTIES.iter().filter(|it| it.is_claimed()).map(|it| it.name)
}

/// All servers of this state.
pub fn servers_of(state: &State) -> impl Iterator<Item = &Server> + Clone {
    state.actor_states.iter().map(|server| &***server)
}

impl Deref for Setup {
    type Target = Scenario;

    fn deref(&self) -> &Scenario {
        &self.scenario
    }
}
