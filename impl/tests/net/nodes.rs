//! Complete nodes over TCP: elections, replication, network failures and crashes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use quorate::clock::span;
use quorate::memory::MemoryDisk;
use quorate::tcp::{Addresses, NetLimits, Security, TcpOptions, TcpTransport};
use quorate::transport::{Transport, Wire};
use quorate::{Builder, Handle, Limits, ReadLevel, RunningNode};
use quorate_spec::{Configuration, Index, NodeId, Params};

use crate::journal::Journal;
use crate::proxy::{Proxy, Weather};
use crate::rig::{Authority, eventually, eventually_async, options, soon};

const ALL: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];

/// A running node with its transport and its state machine.
struct Running {
    node: RunningNode,
    transport: Arc<TcpTransport>,
    journal: Journal,
}

/// Three nodes. The connection between each two of them can be cut.
struct Cluster {
    authority: Option<Authority>,
    disks: BTreeMap<NodeId, MemoryDisk>,
    addresses: BTreeMap<NodeId, Addresses>,
    listen: BTreeMap<NodeId, String>,
    network: BTreeMap<(NodeId, NodeId), Proxy>,
    running: BTreeMap<NodeId, Running>,
    seed: u64,
    election_timeout: Duration,
}

impl Cluster {
    async fn start(authority: Option<Authority>, election_timeout: Duration) -> Cluster {
        let disk = |id| (id, MemoryDisk::new(Configuration::of(ALL)));
        let nobody = |id| (id, Addresses::new([] as [(NodeId, String); 0]));
        let mut cluster = Cluster {
            authority,
            disks: ALL.into_iter().map(disk).collect(),
            addresses: ALL.into_iter().map(nobody).collect(),
            listen: BTreeMap::new(),
            network: BTreeMap::new(),
            running: BTreeMap::new(),
            seed: 1,
            election_timeout,
        };
        for id in ALL {
            cluster.start_node(id).await;
        }
        for (from, to) in ALL.iter().flat_map(|from| ALL.map(|to| (*from, to))) {
            if from != to {
                let proxy = Proxy::to(cluster.listen[&to].clone()).await;
                cluster.addresses[&from].set(to, proxy.address());
                cluster.network.insert((from, to), proxy);
            }
        }
        cluster
    }

    async fn start_node(&mut self, id: NodeId) {
        let security = match &self.authority {
            Some(authority) => Security::Tls(authority.vouches(id.0)),
            None => Security::Open,
        };
        let mut options =
            TcpOptions { addresses: self.addresses[&id].clone(), ..options(id.0, security) };
        if let Some(listen) = self.listen.get(&id) {
            options.listen.clone_from(listen);
        }
        let (transport, arrivals) =
            TcpTransport::start(options).await.expect("the transport can listen");
        self.listen.insert(id, transport.listening().to_string());
        let (transport, journal) = (Arc::new(transport), Journal::default());
        self.seed += 1;
        let params = Params::new(span(self.election_timeout), span(Duration::from_millis(20)));
        let limits = Limits { entries_per_snapshot: 40, ..Limits::default() };
        let wire = Wire {
            transport: Arc::clone(&transport) as Arc<dyn Transport>,
            packets: arrivals.packets,
            letters: Some(arrivals.letters),
        };
        let builder = Builder::new(id).params(params).limits(limits).seed(self.seed);
        let node = builder
            .start(self.disks[&id].open(), wire, journal.clone())
            .expect("the parameters are valid");
        self.running.insert(id, Running { node, transport, journal });
    }

    /// Cuts the node's power.
    async fn kill(&mut self, id: NodeId) {
        let Running { node, transport, .. } = self.running.remove(&id).expect("the node runs");
        self.disks[&id].crash();
        node.kill().await;
        transport.shutdown().await;
    }

    fn turn(&self, id: NodeId, weather: Weather) {
        for ((from, to), proxy) in &self.network {
            if *from == id || *to == id {
                proxy.turn(weather);
            }
        }
    }

    fn handle(&self, id: NodeId) -> &Handle {
        self.running[&id].node.handle()
    }

    /// The last entry of a node's log, and the last entry that its snapshot covers.
    async fn last_and_base(&self, id: NodeId) -> (Index, Index) {
        let status = self.handle(id).status().await.expect("the node runs");
        (status.last.index, status.base.index)
    }

    /// Waits until these nodes follow the same leader, which must be one of them.
    async fn leader_of(&self, nodes: &[NodeId]) -> NodeId {
        eventually("all nodes follow one leader", || {
            let mut views = nodes.iter().map(|id| self.handle(*id).view());
            let first = views.next()?;
            let agreed = views.all(|view| (view.leader, view.term) == (first.leader, first.term));
            first.leader.filter(|leader| agreed && nodes.contains(leader))
        })
        .await
    }

    /// Proposes a command until one of these nodes acknowledges it.
    async fn propose(&self, nodes: &[NodeId], command: String) {
        let acknowledged = async {
            loop {
                for id in nodes {
                    match self.handle(*id).propose(command.as_bytes()).await {
                        Ok(_) => return,
                        Err(error) if error.is_worth_resending() => {}
                        Err(error) => panic!("{error}"),
                    }
                }
                tokio::time::sleep(Duration::from_millis(2)).await;
            }
        };
        soon("a proposal is acknowledged", acknowledged).await;
    }

    /// Waits until this is the last command of all nodes and all have the same commands before it.
    async fn all_have(&self, command: &str) {
        eventually("all state machines are equal", || {
            let lines = Vec::from_iter(self.running.values().map(|it| it.journal.lines().clone()));
            let has =
                |lines: &Vec<Vec<u8>>| lines.last().is_some_and(|it| it == command.as_bytes());
            lines.iter().all(|other| has(other) && *other == lines[0]).then_some(())
        })
        .await;
    }

    async fn stop(mut self) {
        while let Some((_, Running { node, transport, .. })) = self.running.pop_first() {
            node.shutdown().await;
            transport.shutdown().await;
        }
    }
}

/// Runs three nodes through elections, a network failure and a crash.
async fn life(authority: Option<Authority>) {
    let mut cluster = Cluster::start(authority, Duration::from_millis(150)).await;
    let leader = cluster.leader_of(&ALL).await;
    for i in 0..20 {
        cluster.propose(&ALL, format!("first-{i}")).await;
    }
    cluster.all_have("first-19").await;
    // A follower forwards the command, and returns the leader's answer.
    let follower = cluster
        .handle(ALL.into_iter().find(|id| *id != leader).expect("the cluster has three nodes"));
    let open = async || follower.open_session().await.ok();
    let session = eventually_async("a session", open).await;
    let applied = soon("the command is answered", session.propose(follower, "forwarded")).await;
    let length = applied.expect("the session retries the command").response;
    cluster.all_have("forwarded").await;
    let lines = cluster.running[&leader].journal.lines().clone();
    assert_eq!(
        length,
        lines.len().to_string().into_bytes(),
        "the response comes from the leader's state machine"
    );
    let read = async || cluster.handle(leader).read(ReadLevel::ReadIndex).await.ok();
    eventually_async("the read is served", read).await;

    // The leader is cut off. The others elect a new one, continue, and compact the entries that the
    // old leader will need.
    cluster.turn(leader, Weather::Cut);
    let last = cluster.last_and_base(leader).await.0;
    let rest: Vec<NodeId> = ALL.into_iter().filter(|id| *id != leader).collect();
    cluster.leader_of(&rest).await;
    for id in &rest {
        while cluster.last_and_base(*id).await.1 <= last {
            cluster.propose(&rest, "meanwhile".to_owned()).await;
        }
    }
    cluster.turn(leader, Weather::Fair);
    cluster.propose(&ALL, "mended".to_owned()).await;
    cluster.all_have("mended").await;
    let moved = rest.iter().map(|id| cluster.running[id].transport.moved(leader)).sum::<u64>();
    assert!(moved > 0, "the node needed a snapshot");

    // A node crashes and returns with what its disk has.
    let crashed = rest[0];
    let before = cluster.running[&crashed].transport.identity().incarnation;
    cluster.kill(crashed).await;
    let others: Vec<NodeId> = ALL.into_iter().filter(|id| *id != crashed).collect();
    cluster.propose(&others, "without it".to_owned()).await;
    cluster.start_node(crashed).await;
    assert_ne!(cluster.running[&crashed].transport.identity().incarnation, before);
    cluster.propose(&ALL, "back".to_owned()).await;
    cluster.all_have("back").await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_survives_network_failures_and_crashes_over_tcp() {
    life(None).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_survives_network_failures_and_crashes_over_tls() {
    life(Some(Authority::new())).await;
}

/// Sending the whole command takes longer than the election timeout. If heartbeats waited that
/// long, the leader would lose its quorum.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_long_command_on_a_slow_network_deposes_no_leader() {
    let cluster = Cluster::start(None, Duration::from_secs(4)).await;
    let leader = [cluster.leader_of(&ALL).await];
    cluster.propose(&leader, "first".to_owned()).await;
    let term = cluster.handle(leader[0]).view().term;
    ALL.into_iter().for_each(|id| cluster.turn(id, Weather::Slow));
    let others = async {
        let mut applied = 0;
        let mut long = std::pin::pin!(cluster.propose(&leader, "x".repeat(12 << 20)));
        loop {
            tokio::select! {
                () = &mut long => return applied,
                () = cluster.propose(&leader, "another".to_owned()) => applied += 1,
            }
        }
    };
    assert!(others.await > 0, "other commands are applied before the long one");
    assert_eq!(cluster.handle(leader[0]).view().term, term, "no other node was elected");
    ALL.into_iter().for_each(|id| cluster.turn(id, Weather::Fair));
    cluster.propose(&ALL, "last".to_owned()).await;
    cluster.all_have("last").await;
    cluster.stop().await;
}

/// Until the follower answers, the protocol repeats its first request with every heartbeat. Here one
/// request takes as long as fifty heartbeats.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_that_returns_on_a_slow_link_does_not_fill_the_leaders_queue() {
    let cluster = Cluster::start(None, Duration::from_secs(4)).await;
    let leader = cluster.leader_of(&ALL).await;
    let follower = ALL.into_iter().find(|id| *id != leader).expect("there are three nodes");
    cluster.turn(follower, Weather::Cut);
    for _ in 0..30 {
        cluster.propose(&ALL, "x".repeat(60 << 10)).await;
    }
    cluster.turn(follower, Weather::Slow);
    let mut longest = 0;
    eventually("the follower applies a command", || {
        let peers = cluster.running[&leader].transport.status().peers;
        longest = longest.max(peers[&follower].queued_bytes);
        cluster.running[&follower].journal.lines().last().map(drop)
    })
    .await;
    assert!(longest < NetLimits::default().queued_bytes / 4, "{longest} bytes were queued");
    cluster.turn(follower, Weather::Fair);
    cluster.propose(&ALL, "last".to_owned()).await;
    cluster.all_have("last").await;
    cluster.stop().await;
}
