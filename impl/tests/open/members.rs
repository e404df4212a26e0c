//! A cluster is founded, other nodes join it, and all nodes continue after a restart.

use quorate::{Begin, ReadLevel, Site};
use quorate_spec::NodeId;

use crate::rig::{Journal, change_members, eventually, eventually_async, open, propose, site};
use crate::wiped::Nodes;

/// Stops the three nodes once each has these commands and a leader.
async fn stop_when_all_have(nodes: &mut Nodes, lines: &[&str]) {
    for id in 1..=3 {
        nodes.has(id, lines).await;
        eventually("the node has a leader", || nodes.node(id).handle().view().leader).await;
    }
    for id in 1..=3 {
        nodes.stop(id).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_join_a_cluster_of_one_and_survive_a_restart() {
    let mut nodes = Nodes::expecting(&[]);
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
    stop_when_all_have(&mut nodes, &["alone", "together"]).await;

    // The directories exist, so the nodes continue with what they have.
    for id in 1..=3 {
        nodes.open(id, Begin::Resume).await;
    }
    propose(nodes.node(2), "again").await;
    stop_when_all_have(&mut nodes, &["alone", "together", "again"]).await;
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
