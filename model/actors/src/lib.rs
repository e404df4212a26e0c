//! Raft with pre-vote, joint consensus and leases, as three Stateright actors.
//!
//! Each actor calls the `Protocol::step` that production runs. Stateright chooses which timer fires,
//! and which message arrives or is lost. Read `actor.rs`, `properties.rs` and `scenarios.rs`, in this order.

mod actor;
mod bugs;
mod labels;
mod properties;
mod scenarios;

use quorate_spec::NodeId;
use stateright::actor::{ActorModel, ActorModelState, LossyNetwork, Network};

pub use actor::{Msg, RaftActor, Server, Timer};
pub use bugs::{BUGS, Bug};
pub use labels::{describe, election};
pub use scenarios::{SCENARIOS, Scenario};

/// The model of a cluster.
pub type RaftModel = ActorModel<RaftActor, Scenario>;
/// All servers, and the messages in flight.
pub type State = ActorModelState<RaftActor>;

const SERVERS: [NodeId; 3] = [NodeId(0), NodeId(1), NodeId(2)];

/// Builds the model of this scenario. With [`Bug::None`], the servers follow production's rules.
pub fn model(scenario: Scenario, bug: Bug) -> RaftModel {
    let mut model = ActorModel::new(scenario, ())
        .actors(scenario.actors(bug.protocol(scenario.params)))
        .init_network(Network::new_unordered_nonduplicating([]))
        .lossy_network(LossyNetwork::Yes)
        .within_boundary(Scenario::contains);
    model.properties = [properties::safety(), properties::witnesses()].concat();
    model
}

fn servers(state: &State) -> impl Iterator<Item = &Server> {
    state.actor_states.iter().map(|server| &**server)
}

/// Any two different servers, in both orders.
fn pairs(state: &State) -> impl Iterator<Item = (&Server, &Server)> {
    let all = servers(state).flat_map(|a| servers(state).map(move |b| (a, b)));
    all.filter(|(a, b)| a.node.id() != b.node.id())
}
