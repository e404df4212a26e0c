//! What runs in a simulated cluster: a state machine, and clients that use it.

use std::sync::Arc;

use quorate_spec::NodeId;

use super::clients;
use super::machine::SimMachine;
use super::plan::FaultScenario;
use super::world::SimWorld;
use crate::machine::StateMachine;
use crate::machine::pending::Stamper;

/// A state machine and its clients.
pub(super) trait Workload: Clone + Send + Sync + 'static {
    type Machine: StateMachine;

    /// The state machine for one life of a node. It has to pass every command on to `tape`.
    fn machine(&self, tape: SimMachine) -> Self::Machine;

    /// The stamp of this node.
    fn stamper(&self, _world: &SimWorld, _id: NodeId) -> Option<Stamper> {
        None
    }

    /// Starts the clients, which work until the faults are over.
    fn start_clients(&self, world: &Arc<SimWorld>);
}

/// The simulation's own state machine and clients.
#[derive(Clone, Copy)]
pub(super) struct BuiltInWorkload;

impl Workload for BuiltInWorkload {
    type Machine = SimMachine;

    fn machine(&self, tape: SimMachine) -> SimMachine {
        tape
    }

    fn start_clients(&self, world: &Arc<SimWorld>) {
        for number in 0..4 {
            tokio::spawn(clients::write(Arc::clone(world), number));
        }
        if world.plan.faults == FaultScenario::Operations {
            tokio::spawn(clients::share_sessions(Arc::clone(world)));
        }
        for id in world.plan.ids() {
            tokio::spawn(clients::read(Arc::clone(world), id));
        }
    }
}
