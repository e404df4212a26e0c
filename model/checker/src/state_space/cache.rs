//! Tabulates what each operation does to a server. Steps of the explored graph, which count for
//! coverage, and hypothetical steps have separate tables.

use std::sync::Arc;

use quorate_spec::{Envelope, Protocol};
use quorate_testbed::rules::coverage::Coverage;
use quorate_testbed::rules::guards::Guards;
use quorate_testbed::server::{PRESENT, Server};

use crate::server::intern::{ByAddress, Interned};
use crate::server::{Operation, Pacing, Reaction, ServerModel};
use crate::state_space::model::SliceModel;
use crate::state_space::slots::CacheMemory;
use crate::state_space::table::MemoTable;

type OperationKey = (Interned<Server>, Operation, Pacing);
type ArrivalKey = (ByAddress<Server>, ByAddress<Envelope>);

/// The known outcomes. The search never takes a hypothetical outcome for an explored one.
/// Otherwise coverage would miss the step.
pub(crate) struct OperationCache {
    /// Steps of the explored graph.
    explored: MemoTable<ServerModel<Guards>, OperationKey, Interned<Reaction>>,
    /// Hypothetical steps.
    hypothetical: MemoTable<ServerModel<Guards>, OperationKey, Interned<Reaction>>,
    /// Most hypothetical steps receive a message, which needs only half of the key.
    hypothetical_arrivals: MemoTable<ServerModel<Guards>, ArrivalKey, Interned<Reaction>>,
}

impl OperationCache {
    pub(crate) fn new(memory: &Arc<CacheMemory>) -> Self {
        OperationCache {
            explored: MemoTable::new(memory, explore),
            hypothetical: MemoTable::new(memory, compute),
            hypothetical_arrivals: MemoTable::new(memory, |machine, (server, message)| {
                compute(machine, (server.0, Operation::Receive(message.0), Pacing::SYNC))
            }),
        }
    }
}

fn compute(
    machine: &ServerModel<Guards>,
    (server, operation, pacing): OperationKey,
) -> Interned<Reaction> {
    Interned::new(machine.perform(&server, operation, pacing))
}

fn explore(machine: &ServerModel<Guards>, key: OperationKey) -> Interned<Reaction> {
    let (server, operation, pacing) = key;
    Interned::new(explored(machine, &server, operation, pacing))
}

/// Computes a step of the explored graph, and records whether the sound rules would take another one.
pub(crate) fn explored(
    machine: &ServerModel<Guards>,
    server: &Server,
    operation: Operation,
    pacing: Pacing,
) -> Reaction {
    let Protocol { rules, params } = &machine.protocol;
    let reaction = machine.perform(server, operation, pacing);

    if !machine.coverage.has_difference()
        && let Some(rules) = rules.repaired()
    {
        let protocol = Protocol { rules, params: *params };
        let sound = ServerModel { protocol, coverage: Coverage::default(), ..*machine };

        // A rule about leases changes what a server answers, and not the server.
        let reads = |it: &ServerModel<Guards>| {
            it.protocol.read_view(&reaction.server.node).lease_read(PRESENT).ok()
        };
        if sound.perform(server, operation, pacing) != reaction || reads(&sound) != reads(machine) {
            machine.coverage.saw_difference();
        }
    }

    reaction
}

/// The same machine without coverage recording.
pub(crate) fn silent(machine: &ServerModel<Guards>) -> ServerModel<Guards> {
    let Protocol { rules, params } = &machine.protocol;
    ServerModel {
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
        pacing: Pacing,
    ) -> Interned<Reaction> {
        let key = (server, operation, pacing);
        match &self.operations {
            Some(cache) => cache.explored.of(&self.machine, key),
            None => explore(&self.machine, key),
        }
    }

    /// What the operation does to the server in a hypothetical step, which does not count for
    /// coverage.
    pub(crate) fn dry_run(
        &self,
        server: Interned<Server>,
        operation: Operation,
        pacing: Pacing,
    ) -> Interned<Reaction> {
        let key = (server, operation, pacing);
        match (&self.operations, operation) {
            (Some(cache), Operation::Receive(message)) if pacing == Pacing::SYNC => {
                let key = (ByAddress(server), ByAddress(message));
                cache.hypothetical_arrivals.of(&self.silent, key)
            }
            (Some(cache), _) => cache.hypothetical.of(&self.silent, key),
            (None, _) => compute(&self.silent, key),
        }
    }
}
