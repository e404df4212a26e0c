//! Raft with pre-vote, joint consensus and leases, as Stateright actors.
//!
//! Each actor calls the `Protocol::step` that production runs. Stateright chooses which timer fires,
//! and which message arrives or is lost. Read `actor.rs`, `server.rs`, `properties.rs` and
//! `scenarios.rs`, in this order.

mod actor;
mod bounds;
mod bugs;
mod cache;
mod forget;
mod journal;
mod monitor;
mod past;
mod properties;
mod quorums;
pub mod results;
mod scenarios;
mod server;
mod start;
mod symmetry;
mod walk;
mod witnesses;

use quorate_spec::{Protocol, Rules};
use stateright::actor::{ActorModel, ActorModelAction, ActorModelState, LossyNetwork, Network};

pub use actor::{Event, Msg, RaftActor, Timer};
pub use bounds::Scenario;
pub use bugs::{BUGS, Bug};
pub use cache::Shared;
pub use properties::REFINES;
pub use quorums::Group;
pub use scenarios::{LARGE, SCENARIOS, SMALL, WALKS};
pub use server::Server;
pub use symmetry::symmetry;
pub use witnesses::STAKES;

/// The model of a cluster.
pub type RaftModel = ActorModel<RaftActor, Scenario>;
/// All servers, and the messages in flight.
pub type State = ActorModelState<RaftActor>;
/// A timer fires, or a message arrives or is lost.
pub type Action = ActorModelAction<Msg, Timer, ()>;

/// Builds the model of this scenario. With [`Bug::None`], the servers follow production's rules.
pub fn model(scenario: Scenario, bug: Bug) -> RaftModel {
    model_for(scenario, bug, None)
}

/// Like [`model`], for a search that may be for one property or witness.
///
/// The monitor would stop a search before the harm that the user wants to see. So it stays off for a
/// planted bug and for another property, unless the search is for Refines.
pub fn model_for(scenario: Scenario, bug: Bug, wanted: Option<&str>) -> RaftModel {
    let wants_monitor = wanted.map_or(bug == Bug::None, |name| name == REFINES);
    let scenario = Scenario { is_monitored: scenario.is_monitored && wants_monitor, ..scenario };

    model_of(scenario, bug.protocol(scenario.params))
}

/// The model under any rules. The scenario alone says whether the monitor runs.
pub fn model_of<R>(scenario: Scenario, raft: Protocol<R>) -> RaftModel
where
    R: Rules + Clone + Send + Sync + 'static,
{
    let servers = start::first_servers(&scenario, &raft);
    let actors = servers.into_iter().map(|server| RaftActor::new(raft.clone(), scenario, server));

    let network = if scenario.duplicates {
        Network::new_unordered_duplicating([])
    } else {
        Network::new_unordered_nonduplicating([])
    };
    let losses = if scenario.is_lossy { LossyNetwork::Yes } else { LossyNetwork::No };

    let mut model = ActorModel::new(scenario, ())
        .actors(actors)
        .init_network(network)
        .lossy_network(losses)
        .within_boundary(is_within_bounds);

    model.properties = properties::safety();
    model.properties.extend(scenario.is_monitored.then(properties::refines));
    model.properties.extend(witnesses::all());
    model
}

/// The same steps and properties, but the monitor marks each step that it rejects, and each server
/// keeps a journal. Runs are shown in this model, even if their search had no monitor.
pub fn with_monitor(model: &RaftModel) -> RaftModel {
    let mut monitored = model.clone();
    monitored.actors = model.actors.iter().map(RaftActor::with_monitor).collect();
    monitored
}

/// The names of the nine properties.
pub fn property_names() -> impl Iterator<Item = &'static str> {
    STAKES.into_iter().map(|(property, _)| property).chain([REFINES])
}

fn is_within_bounds(scenario: &Scenario, state: &State) -> bool {
    let messages = state.network.iter_deliverable().map(|envelope| envelope.msg);
    scenario.contains(servers_of(state), messages, state.network.len())
}

fn servers_of(state: &State) -> impl Iterator<Item = &Server> + Clone {
    state.actor_states.iter().map(|server| &***server)
}
