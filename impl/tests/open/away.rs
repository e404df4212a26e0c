//! A node returns after the others have compacted their logs. It catches up with a snapshot over
//! TCP while clients keep writing, and no leader loses its leadership.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use quorate::clock::span;
use quorate::tcp::Addresses;
use quorate::{Begin, Builder, Handle, Limits, Site, TcpNode};
use quorate_spec::{NodeId, Params};

use crate::rig::{Journal, eventually, propose, site, soon};

const ALL: [u64; 3] = [1, 2, 3];
/// The entries between two snapshots. Many more are written while the node is away.
const PER_SNAPSHOT: u64 = 100;
const LONG: usize = 10_000;

/// The election timeout is so long that a busy machine causes no election.
fn builder(id: u64) -> Builder {
    let params = Params::new(span(Duration::from_secs(4)), span(Duration::from_millis(100)));
    let limits = Limits { entries_per_snapshot: PER_SNAPSHOT, ..Limits::default() };
    Builder::new(NodeId(id)).params(params).limits(limits)
}

/// Proposes commands one after the other until `stop` is set.
async fn keep_writing(leader: Handle, stop: Arc<AtomicBool>, written: Arc<AtomicU64>) {
    while !stop.load(Ordering::Relaxed) {
        leader.propose([7; 256]).await.expect("the same node still leads");
        written.fetch_add(1, Ordering::Relaxed);
    }
}

/// The value of a node's metric.
fn figure(node: &TcpNode, name: &str) -> f64 {
    let text = node.handle().metrics();
    let line = text.lines().find(|line| line.starts_with(name)).expect("the metric exists");
    line.rsplit(' ').next().and_then(|value| value.parse().ok()).expect("the text is a number")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_returning_node_catches_up_by_snapshot_without_an_election() {
    let folder = tempfile::tempdir().expect("a temporary directory can be created");
    let peers = Addresses::new(ALL.map(|id| (NodeId(id), "127.0.0.1:1")));
    let mut nodes = BTreeMap::new();
    let open = async |id: u64| {
        let directory = folder.path().join(id.to_string());
        let begin = Begin::found(ALL.map(NodeId));
        let site = Site { peers: peers.clone(), begin, ..site(&directory) };
        let journal = Journal::default();
        let node = builder(id).open(site, journal.clone()).await.expect("the node opens");
        peers.set(NodeId(id), node.network().listening().to_string());
        (node, journal)
    };
    for id in ALL {
        nodes.insert(id, open(id).await);
    }
    soon("the first node leads", async {
        loop {
            // Any node may win the first election.
            match nodes[&1].0.handle().view().leader {
                Some(NodeId(1)) => break,
                Some(other) => drop(nodes[&other.0].0.handle().transfer(Some(NodeId(1))).await),
                None => {}
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    })
    .await;
    propose(&nodes[&1].0, "all are here").await;
    let (away, _) = nodes.remove(&3).expect("the node runs");
    away.shutdown().await;
    for _ in 0..2 * PER_SNAPSHOT {
        propose(&nodes[&1].0, vec![7; LONG]).await;
    }

    let leader = nodes[&1].0.handle().clone();
    // This takes a moment, because the leader keeps entries for a peer that answered recently.
    let cut = async {
        loop {
            let status = leader.status().await.expect("the node runs");
            if status.base.index.0 > PER_SNAPSHOT {
                return status;
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    let before = soon("the node compacts its log", cut).await;
    let (stop, written) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicU64::new(0)));
    let writer = |_| tokio::spawn(keep_writing(leader.clone(), stop.clone(), written.clone()));
    let writers: Vec<_> = (0..8).map(writer).collect();
    nodes.insert(3, open(3).await);
    let back = nodes[&3].0.handle();
    eventually("the node has all commands that were committed when it returned", || {
        (back.vitals().now().applied >= before.commit_index).then_some(())
    })
    .await;
    let meanwhile = written.load(Ordering::Relaxed);
    eventually("the cluster commits more writes", || {
        (written.load(Ordering::Relaxed) > meanwhile + PER_SNAPSHOT).then_some(())
    })
    .await;
    stop.store(true, Ordering::Relaxed);
    for writer in writers {
        writer.await.expect("the task does not panic");
    }

    let after = leader.status().await.expect("the node runs");
    assert_eq!(
        (after.term, after.leader),
        (before.term, Some(NodeId(1))),
        "no other node was elected"
    );
    let network = nodes[&3].0.network().status();
    let bytes: u64 = network.heard.values().map(|heard| heard.snapshot_bytes).sum();
    assert!(bytes >= LONG as u64 * PER_SNAPSHOT, "the node got a snapshot: {bytes} bytes");
    eventually("all state machines are equal", || {
        let lines = |id: &u64| nodes[id].1.lines().clone();
        (lines(&1) == lines(&3) && lines(&1) == lines(&2)).then_some(())
    })
    .await;
    println!(
        "{bytes} bytes of state, {} writes meanwhile, longest step {:.1} ms",
        written.load(Ordering::Relaxed),
        1e3 * figure(&nodes[&1].0, "quorate_longest_step_seconds")
    );
    while let Some((_, (node, _))) = nodes.pop_first() {
        node.shutdown().await;
    }
}
