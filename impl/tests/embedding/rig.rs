//! Starts the nodes of these tests.

use std::io::{self, Write};
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, LazyLock, Mutex};
use std::time::Duration;

use quorate::clock::{Clock, span};
use quorate::memory::{MemoryDisk, Network};
use quorate::spec::{Configuration, Instant};
use quorate::tcp::{Addresses, ClusterId, Security};
use quorate::{
    Begin, Builder, Cluster, Handle, Limits, NodeId, Params, ReadLevel, Replica, RunningNode, Site,
    StartError, State, StateMachine, TypedMachine,
};
use serde::{Deserialize, Serialize};

use crate::patience::{PATIENCE, eventually_async};

/// Adds up the lengths of its commands.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Sum(pub(crate) usize);

impl State for Sum {
    type Command = String;
    type Answer = usize;

    fn apply(&mut self, text: String) -> usize {
        self.0 += text.len();
        assert!(text != "panic", "planted");
        self.0
    }
}

pub(crate) fn params(election_timeout: Duration) -> Params {
    Params::new(span(election_timeout), span(election_timeout / 10))
}

/// Three nodes for paused time. Their timeout is so long that only a fault causes an election.
pub(crate) fn three<M: StateMachine + Default>(limits: Limits) -> Cluster<M> {
    let mut cluster =
        Cluster::new(3, params(Duration::from_secs(10)), 1, |_| M::default()).with_limits(limits);
    cluster.start_all().expect("the parameters are valid");
    cluster
}

pub(crate) fn replica<S: State>(node: &Handle) -> Replica<S> {
    Replica::of(node).expect("the machine has this type").with_timeout(PATIENCE)
}

/// A cluster and its replicas, the leader first.
pub(crate) async fn three_sums(limits: Limits) -> (Cluster<TypedMachine<Sum>>, Vec<Replica<Sum>>) {
    let cluster = three(limits);
    let nodes = sums_of(&cluster).await;
    (cluster, nodes)
}

/// The leader comes first.
pub(crate) async fn sums_of(cluster: &Cluster<TypedMachine<Sum>>) -> Vec<Replica<Sum>> {
    let leader = leader(cluster).await.id();
    // The leader raises the library's level meanwhile, so no test counts that entry.
    tokio::time::sleep(Duration::from_secs(1)).await;
    let mut nodes: Vec<Replica<Sum>> = cluster.handles().map(replica).collect();
    nodes.sort_by_key(|node| node.handle().id() != leader);
    nodes
}

pub(crate) async fn leader(cluster: &Cluster<impl StateMachine>) -> Handle {
    let any = cluster.handles().next().expect("a node runs");
    let leader = cluster.handle(any.wait_for_leader().await.expect("it runs")).expect("it runs");
    // A new leader reads by itself before it logs the first state, and some tests have room for only one read.
    let mut read = leader.read(ReadLevel::ReadIndex).await;
    while read == Err(quorate::ReadError::Overloaded) {
        tokio::time::sleep(Duration::from_millis(1)).await;
        read = leader.read(ReadLevel::ReadIndex).await;
    }
    read.expect("it leads");
    leader.clone()
}

pub(crate) fn entries(node: &Handle) -> u64 {
    node.vitals().now().last.0
}

/// A clock that only the test moves.
#[derive(Default)]
pub(crate) struct SteppedClock(AtomicU64);

impl SteppedClock {
    pub(crate) fn advance(&self, by: Duration) {
        self.0.fetch_add(span(by).0, Ordering::SeqCst);
    }
}

impl Clock for SteppedClock {
    fn now(&self) -> Instant {
        Instant(self.0.load(Ordering::SeqCst))
    }

    fn counts_suspended_time(&self) -> bool {
        true
    }
}

/// The leader of a cluster of one, with an election timeout of a day.
pub(crate) async fn alone(
    builder: Builder,
    clock: &Arc<SteppedClock>,
    machine: impl StateMachine,
) -> Handle {
    let (id, day) = (NodeId(1), Duration::from_secs(86_400));
    let (disk, wire) = (MemoryDisk::new(Configuration::of([id])), Network::new(1).attach(id, 8));
    let node = builder.params(params(day)).clock(clock.clone()).start(disk.open(), wire, machine);
    let node = node.expect("the parameters are valid").handle().clone();
    clock.advance(2 * day);
    eventually_async("the node leads", async || {
        node.campaign().await.ok();
        node.view().leader
    })
    .await;
    node
}

/// The site of a cluster of one.
pub(crate) fn site(directory: &Path) -> Site {
    Site {
        cluster: ClusterId::new("embedding").expect("the name is valid"),
        directory: directory.to_path_buf(),
        listen: "127.0.0.1:0".to_owned(),
        peers: Addresses::new([] as [(NodeId, String); 0]),
        security: Security::Open,
        begin: Begin::found([NodeId(1)]),
    }
}

pub(crate) fn builder(id: u64) -> Builder {
    Builder::new(NodeId(id)).params(params(Duration::from_millis(300)))
}

/// The network and the disks of three nodes, whose programs may differ.
pub(crate) struct Hosts(Network, pub(crate) [MemoryDisk; 3]);

impl Hosts {
    pub(crate) fn new() -> Hosts {
        Hosts(
            Network::new(1),
            [(); 3].map(|()| MemoryDisk::new(Configuration::of([0, 1, 2].map(NodeId)))),
        )
    }

    pub(crate) fn start<S: State>(&self, id: u64) -> (RunningNode, Replica<S>) {
        self.try_start(id).expect("it starts")
    }

    pub(crate) fn try_start<S: State>(
        &self,
        id: u64,
    ) -> Result<(RunningNode, Replica<S>), StartError> {
        let builder = builder(id).limits(Limits { entries_kept_for_peers: 1, ..Limits::default() });
        let disk = self.1[id as usize].open();
        let wire = self.0.attach(NodeId(id), 1_024);
        let node = builder.start(disk, wire, TypedMachine::<S>::default())?;
        let replica = replica(node.handle());
        Ok((node, replica))
    }
}

/// The warnings of all tests of this program.
#[derive(Clone, Default)]
pub(crate) struct Warnings(Arc<Mutex<Vec<u8>>>);

pub(crate) fn warnings() -> &'static Warnings {
    static ALL: LazyLock<Warnings> = LazyLock::new(|| {
        let all = Warnings::default();
        let writer = all.clone();
        let subscriber = tracing_subscriber::fmt().with_max_level(tracing::Level::WARN);
        subscriber.with_ansi(false).with_writer(move || writer.clone()).init();
        all
    });
    &ALL
}

impl Warnings {
    pub(crate) fn has_line_with(&self, words: &[&str]) -> bool {
        let bytes = self.0.lock().expect("no writer panics");
        let text = String::from_utf8_lossy(&bytes);
        text.lines().any(|line| words.iter().all(|word| line.contains(word)))
    }
}

impl Write for Warnings {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().expect("no writer panics").write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

pub(crate) type Outcome = Result<(), Box<dyn std::error::Error>>;
