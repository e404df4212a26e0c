//! Gives the simulation's machine a store that survives a restart, and snapshots that can fail.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read, Write};
use std::sync::{Arc, Mutex};

use quorate_spec::NodeId;

use super::machine::{AppliedCommands, SimMachine};
use super::workload::{BuiltInWorkload, Workload};
use super::world::SimWorld;
use crate::machine::durable::DurableState;
use crate::machine::{Command, Response, StateMachine};
use crate::runtime::lock::lock;

/// The stores of all nodes. Clones share them.
#[derive(Clone)]
pub(super) struct SimStores {
    is_durable: bool,
    state: Arc<Mutex<SimStoresState>>,
}

#[derive(Default)]
struct SimStoresState {
    /// The data and the checkpoint of each node's last commit.
    commits: BTreeMap<NodeId, (AppliedCommands, Vec<u8>)>,
    /// The nodes whose next snapshot fails.
    failing: BTreeSet<NodeId>,
}

impl SimStores {
    pub(super) fn new(is_durable: bool) -> SimStores {
        SimStores { is_durable, state: Arc::default() }
    }

    pub(super) fn fail_next_snapshot(&self, id: NodeId) {
        lock(&self.state).failing.insert(id);
    }

    pub(super) fn lose(&self, id: NodeId) {
        lock(&self.state).commits.remove(&id);
    }

    pub(super) fn stop_failing(&self) {
        lock(&self.state).failing.clear();
    }
}

impl Workload for SimStores {
    type Machine = StoredMachine;

    fn machine(&self, tape: SimMachine) -> StoredMachine {
        StoredMachine { inner: tape, stores: self.clone() }
    }

    fn start_clients(&self, world: &Arc<SimWorld>) {
        BuiltInWorkload.start_clients(world);
    }
}

pub(super) struct StoredMachine {
    inner: SimMachine,
    stores: SimStores,
}

impl StateMachine for StoredMachine {
    fn apply(&mut self, commands: &[Command<'_>]) -> Vec<Response> {
        self.inner.apply(commands)
    }

    fn snapshot(&self) -> impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static {
        let fails = lock(&self.stores.state).failing.remove(&self.inner.id);
        if fails {
            self.inner.world.count("snapshots that failed");
        }
        let write = self.inner.snapshot();
        move |out| if fails { Err(io::Error::other("the snapshot is to fail")) } else { write(out) }
    }

    fn digest(&self) -> Option<impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static> {
        self.inner.digest()
    }

    fn restore(&mut self, state: &mut dyn Read) -> io::Result<()> {
        self.inner.restore(state)
    }

    fn durable_state(&mut self) -> Option<&mut dyn DurableState> {
        self.stores.is_durable.then_some(self)
    }
}

impl DurableState for StoredMachine {
    fn checkpoint(&mut self) -> io::Result<Option<Vec<u8>>> {
        let (commands, checkpoint) =
            lock(&self.stores.state).commits.get(&self.inner.id).cloned().unzip();
        self.inner.tape.with(|tape| *tape = commands.unwrap_or_default());
        Ok(checkpoint)
    }

    fn commit(&mut self, checkpoint: &[u8]) -> io::Result<()> {
        let SimMachine { world, id, life, tape } = &self.inner;
        if world.is_live(*id, *life) {
            lock(&self.stores.state).commits.insert(*id, (tape.read(), checkpoint.to_vec()));
        }
        Ok(())
    }

    /// So a store is usually ahead of its node's snapshot, and sometimes behind the log.
    fn wants_commit(&self) -> bool {
        self.inner.tape.with(|tape| tape.len() % 4 != 3)
    }
}
