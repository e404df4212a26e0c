//! A cluster is founded, other nodes join it, and all nodes continue after a restart.

use std::collections::BTreeMap;

use quorate::tcp::Addresses;
use quorate::{Begin, ReadLevel, Site, TcpNode};
use quorate_spec::NodeId;
use tempfile::TempDir;

use crate::rig::{Journal, change_members, eventually, eventually_async, open, propose, site};

/// The running nodes, each with its own directory.
struct Nodes {
    folder: TempDir,
    peers: Addresses,
    nodes: BTreeMap<u64, (TcpNode, Journal)>,
}

impl Nodes {
    fn new() -> Nodes {
        let folder = tempfile::tempdir().expect("a temporary directory can be created");
        let peers = Addresses::new([] as [(NodeId, String); 0]);
        Nodes { folder, peers, nodes: BTreeMap::new() }
    }

    /// Opens a node on its own directory, and tells its address to all nodes.
    async fn open(&mut self, id: u64, begin: Begin) {
        let directory = self.folder.path().join(id.to_string());
        let site = Site { peers: self.peers.clone(), begin, ..site(&directory) };
        let journal = Journal::default();
        let node = open(id, site, &journal).await.expect("the node opens");
        self.peers.set(NodeId(id), node.network().listening().to_string());
        self.nodes.insert(id, (node, journal));
    }

    fn node(&self, id: u64) -> &TcpNode {
        &self.nodes[&id].0
    }

    async fn all_have(&self, lines: &[&str]) {
        for (node, journal) in self.nodes.values() {
            eventually("the machine has all commands, and the node has a leader", || {
                let found = journal.lines();
                let has_all = found.iter().eq(lines.iter().map(|line| line.as_bytes()));
                (has_all && node.handle().view().leader.is_some()).then_some(())
            })
            .await;
        }
    }

    async fn stop(&mut self) {
        while let Some((_, (node, _))) = self.nodes.pop_first() {
            node.shutdown().await;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_join_a_cluster_of_one_and_survive_a_restart() {
    let mut nodes = Nodes::new();
    nodes.open(1, Begin::found([NodeId(1)])).await;
    propose(nodes.node(1), "alone").await;
    for id in 2..=3 {
        nodes.open(id, Begin::Join).await;
    }
    change_members(&[1, 2, 3].map(|id| nodes.node(id)), &[1, 2, 3].map(NodeId)).await;
    // Any node accepts the command, and the leader applies it.
    propose(nodes.node(3), "together").await;
    let handle = nodes.node(2).handle();
    eventually_async("a read", async || handle.read(ReadLevel::ReadIndex).await.ok()).await;
    nodes.all_have(&["alone", "together"]).await;
    nodes.stop().await;

    // The directories exist, so the nodes continue with what they have.
    for id in 1..=3 {
        nodes.open(id, Begin::Resume).await;
    }
    propose(nodes.node(2), "again").await;
    nodes.all_have(&["alone", "together", "again"]).await;
    nodes.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_joining_node_does_not_campaign() {
    let folder = tempfile::tempdir().expect("a temporary directory can be created");
    let site = Site { begin: Begin::Join, ..site(folder.path()) };
    let node = open(1, site, &Journal::default()).await.expect("the node opens");
    assert!(node.handle().campaign().await.is_err(), "the node is not a member of a cluster");
    let status = node.handle().status().await.expect("the node runs");
    assert_eq!((status.term.0, status.last.index.0), (0, 0), "{status:?}");
    node.shutdown().await;
}
