//! Runs a whole cluster in one process, with disks and network in memory. For tests and examples.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use quorate_spec::{Configuration, Instant, NodeId, Params};
use tokio::runtime::RuntimeFlavor;

use crate::client::handle::Handle;
use crate::client::replica::Replica;
use crate::driver::errors::StopReason;
use crate::machine::StateMachine;
use crate::machine::pending::Stamper;
use crate::machine::typed::{State, TypedMachine};
use crate::memory::MemoryDisk;
use crate::memory::Network;
use crate::memory::paused_time::PausableRuntime;
use crate::node::builder::Builder;
use crate::node::{RunningNode, StartError};
use crate::runtime::clock::{Clock, MonotonicClock, span};
use crate::runtime::limits::Limits;

/// A cluster in one process. Its disks and its network outlive the nodes, so a node can be stopped,
/// killed and restarted.
///
/// The nodes follow tokio's paused time. While a state machine or a disk works, that time passes no faster than
/// the real one.
pub struct Cluster<M> {
    params: Params,
    limits: Limits,
    stamper: Option<Stamper>,
    seed: u64,
    starts: u64,
    compares: bool,
    /// The first start, on the runtime's clock and on that of the nodes.
    origin: Option<(tokio::time::Instant, Instant)>,
    network: Network,
    disks: BTreeMap<NodeId, MemoryDisk>,
    running: BTreeMap<NodeId, RunningNode>,
    machine: Box<dyn FnMut(NodeId) -> M + Send>,
}

/// The capacity of each node's inboxes. Further packets and letters are lost.
const INBOX: usize = 1024;

impl<M: StateMachine> Cluster<M> {
    /// Creates a cluster of the voters `1..=size` with empty disks. No node runs yet. `machine`
    /// creates the state machine whenever a node starts. `params` has each node's timeouts, and `seed` decides the
    /// nodes' random numbers.
    #[must_use]
    pub fn new(
        size: u64,
        params: Params,
        seed: u64,
        machine: impl FnMut(NodeId) -> M + Send + 'static,
    ) -> Cluster<M> {
        let ids = || (1..=size).map(NodeId);
        let configuration = Configuration::of(ids());
        Cluster {
            params,
            limits: Limits::default(),
            stamper: None,
            seed,
            starts: 0,
            compares: true,
            origin: None,
            network: Network::new(seed),
            disks: ids().map(|id| (id, MemoryDisk::new(configuration.clone()))).collect(),
            running: BTreeMap::new(),
            machine: Box::new(machine),
        }
    }

    /// Sets the limits of every node that starts later.
    #[must_use]
    pub fn with_limits(self, limits: Limits) -> Cluster<M> {
        Cluster { limits, ..self }
    }

    /// Sets the [stamp](Builder::stamp) of every node that starts later. Without this call, commands have no stamp,
    /// even if the state machine [needs one](StateMachine::needs_stamp).
    #[must_use]
    pub fn with_stamp<const N: usize>(
        self,
        stamp: impl Fn() -> Option<[u8; N]> + Send + Sync + 'static,
    ) -> Cluster<M> {
        Cluster { stamper: Some(Stamper::of(stamp)), ..self }
    }

    /// Every node that starts later runs [without the comparison](Builder::without_comparison) of the replicas.
    #[must_use]
    pub fn without_comparison(self) -> Cluster<M> {
        Cluster { compares: false, ..self }
    }

    /// Adds an empty disk for a new node. The node does not run yet, and is not a member until you
    /// change the members.
    ///
    /// # Panics
    /// If this id was used before. Never reuse a node id.
    pub fn add(&mut self, id: NodeId) {
        let disk = MemoryDisk::new(Configuration::default());
        let earlier = self.disks.insert(id, disk);
        assert!(earlier.is_none(), "node id {id} was used before: choose a new id");
    }

    /// Starts every node that is not running.
    ///
    /// # Errors
    /// The parameters are invalid.
    pub fn start_all(&mut self) -> Result<(), StartError> {
        let idle: Vec<NodeId> =
            self.disks.keys().copied().filter(|id| !self.running.contains_key(id)).collect();
        for id in idle {
            self.start(id)?;
        }
        Ok(())
    }

    /// Starts a node from its disk and returns its handle.
    ///
    /// # Errors
    /// The parameters are invalid.
    ///
    /// # Panics
    /// If the node does not exist or is already running.
    pub fn start(&mut self, id: NodeId) -> Result<&Handle, StartError> {
        assert!(
            !self.running.contains_key(&id),
            "node {id} is already running: stop or kill it first"
        );

        self.starts += 1;
        let seed = self.seed.wrapping_add(self.starts.wrapping_mul(0x9E37_79B9_7F4A_7C15));
        let mut builder = Builder::new(id).params(self.params).limits(self.limits).seed(seed);
        builder.stamper = self.stamper.clone();
        builder.may_lack_stamp = true;

        let wire = self.network.attach(id, INBOX);
        let storage = self.disk(id).open();
        let machine = (self.machine)(id);
        let builder = if self.compares { builder } else { builder.without_comparison() };

        let node = match self.pausable_runtime() {
            Some(runtime) => builder
                .clock(Arc::new(runtime.clone()))
                .start_with_threads(runtime, storage, wire, machine),
            None => builder.start(storage, wire, machine),
        }?;
        Ok(self.running.entry(id).or_insert(node).handle())
    }

    /// Only a runtime with one thread can pause its time.
    fn pausable_runtime(&mut self) -> Option<PausableRuntime> {
        let runtime = tokio::runtime::Handle::try_current().ok()?;
        if runtime.runtime_flavor() != RuntimeFlavor::CurrentThread {
            return None;
        }

        let now = (tokio::time::Instant::now(), MonotonicClock::new().now());
        Some(PausableRuntime { runtime, origin: *self.origin.get_or_insert(now) })
    }

    /// Shuts a node down cleanly. None if it is not running.
    pub async fn stop(&mut self, id: NodeId) -> Option<StopReason> {
        Some(self.running.remove(&id)?.shutdown().await)
    }

    /// Simulates a power loss. The node ends between two steps, and its disk keeps only what is
    /// durable now. Does nothing if the node is not running.
    pub async fn kill(&mut self, id: NodeId) {
        if let Some(node) = self.running.remove(&id) {
            self.disk(id).crash();
            node.kill().await;
        }
    }

    /// Shuts every node down cleanly.
    pub async fn stop_all(&mut self) {
        while let Some((_, node)) = self.running.pop_first() {
            node.shutdown().await;
        }
    }

    /// The handle of a node. None if it is not running.
    #[must_use]
    pub fn handle(&self, id: NodeId) -> Option<&Handle> {
        self.running.get(&id).map(RunningNode::handle)
    }

    /// The handles of all running nodes, by id.
    pub fn handles(&self) -> impl Iterator<Item = &Handle> {
        self.running.values().map(RunningNode::handle)
    }

    /// The network between the nodes.
    #[must_use]
    pub fn network(&self) -> &Network {
        &self.network
    }

    /// The disk of a node.
    ///
    /// # Panics
    /// If the node does not exist.
    #[must_use]
    pub fn disk(&self, id: NodeId) -> &MemoryDisk {
        &self.disks[&id]
    }
}

impl<S: State> Replica<S> {
    /// Starts the nodes `1..=size` in this process, without a disk. A node stops with the last clone of its
    /// replica. To restart or isolate nodes, use a [`Cluster`] and [`Replica::of`].
    ///
    /// # Panics
    /// Outside a tokio runtime, or if the default value cannot be stored.
    #[must_use]
    pub fn in_memory(size: u64) -> Vec<Self> {
        Replica::start_in_memory(size, None)
    }

    /// Like [`Replica::in_memory`], with this [stamp](Builder::stamp) at every node.
    ///
    /// # Panics
    /// As for [`Replica::in_memory`].
    #[must_use]
    pub fn in_memory_with_stamp<const N: usize>(
        size: u64,
        stamp: impl Fn() -> Option<[u8; N]> + Send + Sync + 'static,
    ) -> Vec<Self> {
        Replica::start_in_memory(size, Some(Stamper::of(stamp)))
    }

    fn start_in_memory(size: u64, stamper: Option<Stamper>) -> Vec<Self> {
        let params = Params::new(span(Duration::from_millis(500)), span(Duration::from_millis(50)));
        let mut cluster = Cluster::new(size, params, 1, |_| TypedMachine::<S>::default());
        cluster.stamper = stamper;
        cluster.start_all().unwrap_or_else(|error| panic!("{error}"));
        cluster.handles().filter_map(Replica::of).collect()
    }
}

impl<M> fmt::Debug for Cluster<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Cluster")
            .field("params", &self.params)
            .field("running", &self.running.keys())
            .field("network", &self.network)
            .finish_non_exhaustive()
    }
}
