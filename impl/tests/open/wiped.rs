//! A server starts again under its old id, but its disk was emptied (bug E22). It has forgotten its
//! votes and what it acknowledged, so the other nodes refuse it.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use quorate::tcp::{Addresses, Fault, LinkState, Objection};
use quorate::{Begin, Site, TcpNode};
use quorate_spec::{NodeId, RoleName};
use tempfile::TempDir;

use crate::rig::{Journal, change_members, eventually, open, propose, site};

const ALL: [u64; 3] = [1, 2, 3];

/// Three nodes with their directories.
pub(crate) struct Nodes {
    folder: TempDir,
    peers: Addresses,
    running: BTreeMap<u64, (TcpNode, Journal)>,
}

impl Nodes {
    /// Three nodes that were never started.
    pub(crate) fn new() -> Nodes {
        Nodes::expecting(&ALL)
    }

    /// Each node knows of these peers from its start, and of others once they have started.
    pub(crate) fn expecting(ids: &[u64]) -> Nodes {
        let peers = Addresses::new(ids.iter().map(|id| (NodeId(*id), "127.0.0.1:1")));
        let folder = tempfile::tempdir().expect("a temporary directory can be created");
        Nodes { folder, peers, running: BTreeMap::new() }
    }

    async fn found() -> Nodes {
        let mut nodes = Nodes::new();
        for id in ALL {
            nodes.open(id, founding()).await;
        }
        propose(nodes.node(1), "all are here").await;
        for (from, to) in [(1, 2), (1, 3), (2, 1), (2, 3), (3, 1), (3, 2)] {
            nodes.link(from, to, |link| matches!(link, LinkState::Connected(_))).await;
        }
        nodes
    }

    pub(crate) fn directory(&self, id: u64) -> PathBuf {
        self.folder.path().join(id.to_string())
    }

    pub(crate) async fn open(&mut self, id: u64, begin: Begin) {
        let site = Site { peers: self.peers.clone(), begin, ..site(&self.directory(id)) };
        let journal = Journal::default();
        let node = open(id, site, &journal).await.expect("the directory is intact");
        self.peers.set(NodeId(id), node.network().listening().to_string());
        self.running.insert(id, (node, journal));
    }

    pub(crate) async fn stop(&mut self, id: u64) {
        let (node, _) = self.running.remove(&id).expect("the node runs");
        node.shutdown().await;
    }

    pub(crate) fn node(&self, id: u64) -> &TcpNode {
        &self.running[&id].0
    }

    pub(crate) async fn link(&self, from: u64, to: u64, is: impl Fn(&LinkState) -> bool) {
        eventually("the link has the expected state", || {
            let status = self.node(from).network().status();
            is(&status.peers.get(&NodeId(to))?.link).then_some(())
        })
        .await;
    }

    async fn refuses(&self, from: u64, to: u64) {
        let other = Fault::TurnedAway(Objection::OtherDirectory);
        self.link(from, to, |link| *link == LinkState::Down(other.clone())).await;
    }

    async fn is_refused_by(&self, from: u64, to: u64) {
        let other = Fault::Refused(Objection::OtherDirectory);
        self.link(from, to, |link| *link == LinkState::Down(other.clone())).await;
    }

    pub(crate) async fn has(&self, id: u64, lines: &[&str]) {
        eventually("the machine has all commands", || {
            let found = self.running[&id].1.lines();
            found.iter().eq(lines.iter().map(|line| line.as_bytes())).then_some(())
        })
        .await;
    }
}

pub(crate) fn founding() -> Begin {
    Begin::found(ALL.map(NodeId))
}

/// Node 3 is stopped, and starts again on an empty disk. Then one of the other nodes is stopped,
/// too.
async fn is_refused_with_an_emptied_disk(begin: Begin) {
    let mut nodes = Nodes::found().await;
    nodes.stop(3).await;
    let kept = nodes.folder.path().join("kept");
    fs::rename(nodes.directory(3), &kept).expect("the directory is closed");
    nodes.open(3, begin.clone()).await;
    for member in [1, 2] {
        nodes.refuses(member, 3).await;
        nodes.is_refused_by(3, member).await;
    }
    propose(nodes.node(1), "without it").await;

    // One old server out of three has no majority, however often it asks the others. Nor has the
    // emptied one.
    nodes.stop(2).await;
    let before = nodes.node(1).network().status().turned_away;
    eventually("the node has asked for votes repeatedly", || {
        let is_turned_away = nodes.node(1).network().status().turned_away > before + 50;
        let campaigns = nodes.node(1).handle().vitals().now().role == RoleName::PreCandidate;
        (is_turned_away && campaigns).then_some(())
    })
    .await;
    let (old, new) = (nodes.node(1).handle(), nodes.node(3).handle());
    let (old, new) =
        (old.status().await.expect("the node runs"), new.status().await.expect("the node runs"));
    assert_eq!((old.leader, new.leader), (None, None), "{old:?}, {new:?}");
    assert_eq!((new.voted_for, new.last.index.0, new.term.0), (None, 0, 0), "{new:?}");

    nodes.open(2, Begin::Resume).await;
    propose(nodes.node(2), "go on").await;
    nodes.stop(3).await;
    fs::remove_dir_all(nodes.directory(3)).expect("the directory is closed");
    back_on_its_own(&mut nodes, &kept).await;
}

/// With its old disk, the server is accepted again.
async fn back_on_its_own(nodes: &mut Nodes, kept: &Path) {
    fs::rename(kept, nodes.directory(3)).expect("the directory can be moved");
    nodes.open(3, Begin::Resume).await;
    propose(nodes.node(3), "welcome").await;
    for id in ALL {
        nodes.has(id, &["all are here", "without it", "go on", "welcome"]).await;
    }
    for id in ALL {
        nodes.stop(id).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_server_with_an_emptied_disk_is_refused_when_it_founds_again() {
    is_refused_with_an_emptied_disk(founding()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_server_with_an_emptied_disk_is_refused_when_it_joins_again() {
    is_refused_with_an_emptied_disk(Begin::Join).await;
}

/// This is what the refusal tells the operator to do.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_with_an_emptied_disk_can_return_under_a_new_id() {
    let mut nodes = Nodes::found().await;
    nodes.stop(3).await;
    fs::remove_dir_all(nodes.directory(3)).expect("the directory is closed");
    nodes.open(4, Begin::Join).await;
    change_members(&[1, 2].map(|id| nodes.node(id)), &[1, 2, 4].map(NodeId)).await;
    propose(nodes.node(4), "replaced").await;
    nodes.open(3, Begin::Join).await;
    for member in [1, 2] {
        nodes.refuses(member, 3).await;
        nodes.is_refused_by(3, member).await;
    }
    for id in [1, 2, 4] {
        nodes.has(id, &["all are here", "replaced"]).await;
    }
    for id in [1, 2, 3, 4] {
        nodes.stop(id).await;
    }
}

/// Only the third node knows that the other two had other disks. It also has the data.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_emptied_disks_of_three_create_no_second_cluster() {
    let mut nodes = Nodes::found().await;
    for id in ALL {
        nodes.stop(id).await;
    }
    let kept = nodes.folder.path().join("kept");
    fs::rename(nodes.directory(1), &kept).expect("the directory is closed");
    fs::remove_dir_all(nodes.directory(2)).expect("the directory is closed");
    for id in ALL {
        nodes.open(id, founding()).await;
    }
    for emptied in [1, 2] {
        nodes.refuses(3, emptied).await;
        nodes.is_refused_by(emptied, 3).await;
    }
    // Two nodes that accept each other would elect a leader long before this many attempts.
    let before = nodes.node(3).network().status().turned_away;
    eventually("the nodes have asked for votes repeatedly", || {
        (nodes.node(3).network().status().turned_away > before + 100).then_some(())
    })
    .await;
    for id in ALL {
        assert_eq!(nodes.node(id).handle().view().leader, None, "node {id}");
    }

    nodes.stop(1).await;
    fs::remove_dir_all(nodes.directory(1)).expect("the directory is closed");
    fs::rename(&kept, nodes.directory(1)).expect("the directory can be moved");
    nodes.open(1, Begin::Resume).await;
    propose(nodes.node(3), "go on").await;
    nodes.has(3, &["all are here", "go on"]).await;
    for id in ALL {
        nodes.stop(id).await;
    }
}
