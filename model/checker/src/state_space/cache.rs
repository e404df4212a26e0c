//! Tabulates what each operation does to a server. Steps of the explored graph, which count for
//! coverage, and hypothetical steps have separate tables.

use quorate_spec::Protocol;

use crate::rules::coverage::Coverage;
use crate::rules::guards::Guards;
use crate::server::intern::Interned;
use crate::server::{Delivery, Machine, Operation, Outcome, Server};
use crate::state_space::model::SliceModel;
use crate::state_space::table::Table;

type Key = (Interned<Server>, Operation, Delivery);

/// The known outcomes. The search never takes a hypothetical outcome for an explored one.
/// Otherwise coverage would miss the step.
pub(crate) struct Memory {
    /// Steps of the explored graph.
    explored: Table<Machine<Guards>, Key, Interned<Outcome>>,
    /// Hypothetical steps.
    imagined: Table<Machine<Guards>, Key, Interned<Outcome>>,
}

impl Default for Memory {
    fn default() -> Self {
        Memory { explored: Table::new(compute), imagined: Table::new(compute) }
    }
}

fn compute(machine: &Machine<Guards>, (server, operation, delivery): Key) -> Interned<Outcome> {
    Interned::new(machine.perform(&server, operation, delivery))
}

/// The same machine without coverage recording.
pub(crate) fn silent(machine: &Machine<Guards>) -> Machine<Guards> {
    let Protocol { rules, params } = &machine.protocol;
    Machine {
        protocol: Protocol { rules: rules.silent(), params: *params },
        coverage: Coverage::default(),
        ..*machine
    }
}

impl SliceModel {
    /// What the operation does to the server.
    pub(crate) fn perform(
        &self,
        server: Interned<Server>,
        operation: Operation,
        delivery: Delivery,
    ) -> Interned<Outcome> {
        let key = (server, operation, delivery);
        match &self.memory {
            Some(memory) => memory.explored.of(&self.machine, key),
            None => compute(&self.machine, key),
        }
    }

    /// What the operation does to the server in a hypothetical step, which does not count for
    /// coverage.
    pub(crate) fn imagine(
        &self,
        server: Interned<Server>,
        operation: Operation,
        delivery: Delivery,
    ) -> Interned<Outcome> {
        let key = (server, operation, delivery);
        match &self.memory {
            Some(memory) => memory.imagined.of(&self.silent, key),
            None => compute(&self.silent, key),
        }
    }
}
