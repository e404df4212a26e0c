//! Snapshots that are due by bytes, on demand, or because the last one is damaged.

use std::assert_matches;
use std::fs;
use std::io::{self, Read, Write};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use quorate::clock::span;
use quorate::tcp::Addresses;
use quorate::testing::NoState;
use quorate::{Begin, Builder, Command, Response, Site, SnapshotError, StateMachine, TcpNode};
use quorate_spec::{NodeId, Params};

use crate::rig::{Journal, eventually, eventually_async, propose, site, soon};

/// A journal whose snapshots fail while the flag is set.
#[derive(Clone, Default)]
struct Fragile(Journal, Arc<AtomicBool>);

impl StateMachine for Fragile {
    fn apply(&mut self, commands: &[Command<'_>]) -> Vec<Response> {
        self.0.apply(commands)
    }

    fn snapshot(&self) -> impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static {
        let (write, fails) = (self.0.snapshot(), self.1.load(Ordering::Relaxed));
        move |out: &mut dyn Write| if fails { Err(io::Error::other("planted")) } else { write(out) }
    }

    fn restore(&mut self, state: &mut dyn Read) -> io::Result<()> {
        self.0.restore(state)
    }
}

fn builder(id: u64) -> Builder {
    let params = Params::new(span(Duration::from_millis(500)), span(Duration::from_millis(30)));
    Builder::new(NodeId(id)).params(params)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_few_long_commands_bring_a_snapshot_about() {
    let folder = tempfile::tempdir().expect("a temporary directory can be created");
    let node = builder(1).bytes_per_snapshot(1 << 20).open(site(folder.path()), NoState).await;
    let node = node.expect("the directory is new");
    for _ in 0..20 {
        propose(&node, vec![7; 60_000]).await;
    }
    let base = async || node.handle().status().await.ok().filter(|it| it.base.index.0 > 0);
    assert!(eventually_async("the log is compacted", base).await.base.index.0 >= 17, "too early");
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_operator_gets_a_snapshot_or_the_reason() {
    let folder = tempfile::tempdir().expect("a temporary directory can be created");
    let machine = Fragile::default();
    let node = builder(1).open(site(folder.path()), machine.clone()).await.expect("it is new");
    let handle = node.handle().clone();
    propose(&node, "a").await;
    let applied = handle.vitals().now().applied;
    machine.1.store(true, Ordering::Relaxed);
    assert_eq!(
        soon("an answer", handle.snapshot()).await,
        Err(SnapshotError::Failed("planted".into()))
    );

    machine.1.store(false, Ordering::Relaxed);
    let (first, second) =
        soon("answers", async { tokio::join!(handle.snapshot(), handle.snapshot()) }).await;
    let first = first.expect("the machine works again");
    assert!(first >= applied && second.is_ok_and(|second| second >= applied));
    assert!(handle.status().await.expect("the node runs").base.index >= first);
    assert!(soon("nothing is new", handle.snapshot()).await.is_ok_and(|again| again >= first));
    node.shutdown().await;
    assert_matches!(handle.snapshot().await, Err(SnapshotError::Stopped(_)));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_idle_leader_replaces_a_damaged_snapshot() {
    joins_despite_damage(&[1], false).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_hands_over_if_it_cannot_replace_a_damaged_snapshot() {
    joins_despite_damage(&[1, 2], true).await;
}

/// The founders compact their logs, a bit flips in the leader's snapshot, and node 3 joins.
async fn joins_despite_damage(founders: &[u64], snapshots_fail: bool) {
    let folder = tempfile::tempdir().expect("a temporary directory can be created");
    let peers = Addresses::new([1, 2, 3].map(|id| (NodeId(id), "127.0.0.1:1")));
    let open = async |id: u64, begin| {
        let site =
            Site { peers: peers.clone(), begin, ..site(&folder.path().join(id.to_string())) };
        let machine = Fragile::default();
        let node = builder(id).open(site, machine.clone()).await.expect("the directory is new");
        peers.set(NodeId(id), node.network().listening().to_string());
        (node, machine)
    };
    let (voters, mut nodes) = (founders.iter().copied().map(NodeId), Vec::new());
    for id in founders {
        nodes.push(open(*id, Begin::found(voters.clone())).await);
    }
    propose(&nodes[0].0, "before the damage").await;
    let leads =
        |(node, _): &&(TcpNode, Fragile)| node.handle().view().leader == Some(node.handle().id());
    let (leader, machine) = eventually("a leader", || nodes.iter().find(leads)).await;
    eventually_async("the whole log is compacted", async || {
        leader.handle().snapshot().await.expect("the disk has room");
        leader.handle().status().await.ok().filter(|status| status.base == status.last)
    })
    .await;
    damage_chunks(&folder.path().join(leader.handle().id().to_string()));
    machine.1.store(snapshots_fail, Ordering::Relaxed);

    let (joiner, joined) = open(3, Begin::Join).await;
    eventually_async("node 3 catches up", async || {
        let (leader, _) = nodes.iter().find(leads)?;
        // The answer does not matter: the next round asks again.
        let _ = leader.handle().change_members(voters.clone(), [NodeId(3)]).await;
        (*joined.0.lines() == [b"before the damage"]).then_some(())
    })
    .await;
    joiner.shutdown().await;
    for (node, _) in nodes {
        node.shutdown().await;
    }
}

fn damage_chunks(directory: &Path) {
    let files = fs::read_dir(directory.join("states")).expect("the folder exists");
    let paths = files.map(|file| file.expect("the folder is readable").path());
    // A chunk is named after its hash, which is longer than the name of a list.
    let chunks: Vec<_> =
        paths.filter(|it| it.file_name().is_some_and(|it| it.len() > 64)).collect();
    assert!(!chunks.is_empty());
    for path in chunks {
        let mut bytes = fs::read(&path).expect("the chunk exists");
        bytes[0] ^= 1;
        fs::write(path, bytes).expect("the chunk is writable");
    }
}
