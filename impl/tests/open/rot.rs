//! Files rot or vanish, while their node runs or while it is down. No write is lost.

use std::fs;
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate::tcp::Addresses;
use quorate::{
    Begin, Builder, Command, DurableState, Limits, NodeId, ReadLevel, Response, Site, StateMachine,
    TcpNode,
};
use tempfile::TempDir;

use crate::rig::{
    Journal, builder, eventually, eventually_async, metric, noise, propose, site, soon,
};

/// What happens to a file.
type Harm = fn(&Path);

const HARMS: [Harm; 2] = [flip, |path| fs::remove_file(path).expect("the file exists")];

/// Damages the first bytes of each sector of the first pages, in place.
fn flip(path: &Path) {
    let mut bytes = fs::read(path).expect("the file exists");
    bytes.truncate(8192);
    bytes.iter_mut().step_by(512).for_each(|byte| *byte ^= 1);
    let mut file = fs::File::options().write(true).open(path).expect("the file is writable");
    file.write_all(&bytes).expect("the file is writable");
}

fn files(folder: &Path) -> Vec<PathBuf> {
    let files = fs::read_dir(folder).expect("the folder exists");
    files.map(|file| file.expect("the folder is readable").path()).collect()
}

/// A chunk is named after its hash, which is longer than the name of a list.
fn is_chunk(path: &Path) -> bool {
    path.file_name().is_some_and(|name| name.len() > 64)
}

/// A node that takes snapshots only when it has a reason.
fn quiet(id: u64) -> Builder {
    builder(id).limits(Limits::default())
}

async fn compact(node: &TcpNode) {
    let last = soon("a snapshot", node.handle().snapshot()).await.expect("the disk has room");
    let status = async || {
        node.handle().status().await.ok().filter(|it| it.base.index >= last && it.unwritten == 0)
    };
    eventually_async("the log is compacted", status).await;
}

/// The only node of a cluster stops. Nobody can help it, and its directory must have all writes.
async fn restarts_whole(node: TcpNode, directory: &Path, journal: &Journal) {
    node.shutdown().await;
    let again = Journal::default();
    let node = quiet(1).open(site(directory), again.clone()).await.expect("the directory is whole");
    eventually_async("a read", async || node.handle().read(ReadLevel::ReadIndex).await.ok()).await;
    assert!(*again.lines() == *journal.lines(), "the data has changed");
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_snapshot_that_is_reported_is_whole() {
    for (harm, is_idle) in HARMS.into_iter().flat_map(|harm| [(harm, false), (harm, true)]) {
        let (folder, journal) = (TempDir::new().expect("it is writable"), Journal::default());
        let node = quiet(1).scrub_rate(0).open(site(folder.path()), journal.clone()).await;
        let node = node.expect("the directory is new");
        propose(&node, noise(1, 3 << 20)).await;
        compact(&node).await;
        files(&folder.path().join("states")).iter().for_each(|file| harm(file));
        if !is_idle {
            propose(&node, "after the damage").await;
        }
        compact(&node).await;
        let is_counted = metric(&node, "damages_total") > 0;
        restarts_whole(node, folder.path(), &journal).await;
        assert!(is_counted);
    }
}

/// Harms a file or a folder of an idle node, and waits for the scrub.
async fn is_repaired(part: &'static str, harm: Harm) {
    let (folder, journal) = (TempDir::new().expect("it is writable"), Journal::default());
    let node =
        quiet(1).open(site(folder.path()), journal.clone()).await.expect("the directory is new");
    propose(&node, "in the snapshot").await;
    compact(&node).await;
    if part.starts_with("log") {
        propose(&node, "in the log").await;
    }
    assert_eq!(metric(&node, "damages_total"), 0);
    let states = files(&folder.path().join("states")).into_iter();
    match part {
        "chunks" | "list" => {
            states.filter(|it| is_chunk(it) == (part == "chunks")).for_each(|it| harm(&it))
        }
        part => harm(&folder.path().join(part)),
    }
    let passes = metric(&node, "scrubs_total");
    let is_over = || {
        metric(&node, "repairs_total") > 0
            && metric(&node, "damaged_files") == 0
            && metric(&node, "scrubs_total") > passes
    };
    eventually(part, || is_over().then_some(())).await;
    assert_eq!(metric(&node, "damages_total"), metric(&node, "repairs_total"), "{part}");
    restarts_whole(node, folder.path(), &journal).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_scrub_repairs_every_file_that_a_restart_needs() {
    let (mut nodes, here) = (tokio::task::JoinSet::new(), tokio::task::LocalSet::new());
    for part in ["chunks", "list", "log/0000000001", "log/mark", "identity", "register", "settings"]
    {
        for harm in HARMS {
            nodes.spawn_local_on(is_repaired(part, harm), &here);
        }
    }
    for folder in ["states", "log"] {
        let remove: Harm = |path| fs::remove_dir_all(path).expect("the folder exists");
        nodes.spawn_local_on(is_repaired(folder, remove), &here);
    }
    here.run_until(nodes.join_all()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_shutdown_first_replaces_the_files_that_are_missing() {
    for part in ["log/0000000001", "states", "identity"] {
        let (folder, journal) = (TempDir::new().expect("it is writable"), Journal::default());
        let node = quiet(1).open(site(folder.path()), journal.clone()).await;
        let node = node.expect("the directory is new");
        propose(&node, "in the snapshot").await;
        compact(&node).await;
        let path = folder.path().join(part);
        fs::remove_file(&path).or_else(|_| fs::remove_dir_all(&path)).expect("it exists");
        propose(&node, "after the damage").await;
        restarts_whole(node, folder.path(), &journal).await;
    }
}

/// A journal that survives the end of its node, if it has a store.
#[derive(Clone, Default)]
struct Stored {
    journal: Journal,
    store: Option<Arc<Mutex<Option<Commit>>>>,
    next_snapshot_fails: Arc<AtomicBool>,
}

/// A checkpoint and the lines.
type Commit = (Vec<u8>, Vec<Vec<u8>>);

impl StateMachine for Stored {
    fn apply(&mut self, commands: &[Command<'_>]) -> Vec<Response> {
        self.journal.apply(commands)
    }

    fn snapshot(&self) -> impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static {
        let (fails, write) =
            (self.next_snapshot_fails.swap(false, Relaxed), self.journal.snapshot());
        move |out| if fails { Err(io::Error::other("no room")) } else { write(out) }
    }

    fn restore(&mut self, state: &mut dyn Read) -> io::Result<()> {
        self.journal.restore(state)
    }

    fn durable_state(&mut self) -> Option<&mut dyn DurableState> {
        if self.store.is_some() { Some(self) } else { None }
    }
}

impl DurableState for Stored {
    fn checkpoint(&mut self) -> io::Result<Option<Vec<u8>>> {
        let commit =
            self.store.as_ref().and_then(|it| it.lock().expect("nobody has panicked").clone());
        let (checkpoint, lines) = commit.unzip();
        *self.journal.lines() = lines.unwrap_or_default();
        Ok(checkpoint)
    }

    fn commit(&mut self, checkpoint: &[u8]) -> io::Result<()> {
        let commit = (checkpoint.to_vec(), self.journal.lines().clone());
        *self.store.as_ref().expect("it is durable").lock().expect("nobody has panicked") =
            Some(commit);
        Ok(())
    }
}

/// Three nodes. The position of each is its id.
struct Three {
    folder: TempDir,
    peers: Addresses,
    nodes: [Option<TcpNode>; 3],
    machines: [Stored; 3],
    written: Vec<Vec<u8>>,
}

impl Three {
    /// Each node has a snapshot, a later one than the node before it, and entries after it.
    async fn start(is_durable: bool) -> Three {
        let mut three = Three {
            folder: TempDir::new().expect("it is writable"),
            peers: Addresses::new([0, 1, 2].map(|id| (NodeId(id), "127.0.0.1:1"))),
            nodes: [None, None, None],
            machines: [(); 3]
                .map(|()| Stored { store: is_durable.then(Arc::default), ..Stored::default() }),
            written: Vec::new(),
        };
        for id in 0..3 {
            three.open(id).await;
        }
        for id in 0..3 {
            three.write(id).await;
            three.has_all(id).await;
            compact(three.node(id)).await;
        }
        three.write(0).await;
        for id in 0..3 {
            three.has_all(id).await;
        }
        three
    }

    fn node(&self, id: usize) -> &TcpNode {
        self.nodes[id].as_ref().expect("the node runs")
    }

    async fn open(&mut self, id: usize) {
        self.machines[id].journal = Journal::default();
        let (peers, begin) = (self.peers.clone(), Begin::found([0, 1, 2].map(NodeId)));
        let site = Site { peers, begin, ..site(&self.folder.path().join(id.to_string())) };
        let node =
            quiet(id as u64).open(site, self.machines[id].clone()).await.expect("the node starts");
        self.peers.set(NodeId(id as u64), node.network().listening().to_string());
        self.nodes[id] = Some(node);
    }

    async fn stop(&mut self, id: usize) {
        self.nodes[id].take().expect("the node runs").shutdown().await;
    }

    fn harm(&self, id: usize, harm: Harm, only_chunks: bool) {
        let files = files(&self.folder.path().join(format!("{id}/states")));
        files.iter().filter(|it| is_chunk(it) || !only_chunks).for_each(|it| harm(it));
    }

    async fn write(&mut self, id: usize) {
        let line = format!("write {}", self.written.len()).into_bytes();
        propose(self.node(id), line.clone()).await;
        self.written.push(line);
    }

    async fn has_all(&self, id: usize) {
        let handle = self.node(id).handle();
        let read = async || soon("a read ends", handle.read(ReadLevel::ReadIndex)).await.ok();
        eventually_async("a read", read).await;
        assert_eq!(*self.machines[id].journal.lines(), self.written, "node {id}");
        eventually("a whole snapshot", || {
            (metric(self.node(id), "snapshot_lost") == 0).then_some(())
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_node_in_turn_loses_its_snapshot_and_gets_a_new_one() {
    let mut three = Three::start(false).await;
    for (id, harm, only_chunks) in [(0, HARMS[0], true), (1, HARMS[1], true), (2, HARMS[1], false)]
    {
        let before = three.node(id).handle().view().commit_index;
        three.stop(id).await;
        three.harm(id, harm, only_chunks);
        three.write((id + 1) % 3).await;
        for other in [(id + 1) % 3, (id + 2) % 3] {
            three.has_all(other).await;
            compact(three.node(other)).await;
        }
        three.open(id).await;
        three.has_all(id).await;
        let is_counted = || (metric(three.node(id), "repairs_total") > 0).then_some(());
        eventually("the repair is counted", is_counted).await;
        let has_compacted = async || {
            let status = three.node(id).handle().status().await.ok()?;
            // A leader that is elected after the snapshot appends an entry of its own.
            let is_whole = status.base == status.last || status.base.term < status.last.term;
            (is_whole && status.base.index > before).then_some(())
        };
        eventually_async("the log begins with the new snapshot", has_compacted).await;
    }
    for id in 0..3 {
        three.stop(id).await;
    }
    for id in 0..3 {
        three.open(id).await;
        assert_eq!(metric(three.node(id), "snapshot_lost"), 0);
    }
    three.has_all(0).await;
}

/// After the restart, node 0 does not know that the snapshots of the others were committed.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_oldest_snapshot_and_its_log_repair_both_other_nodes() {
    let mut three = Three::start(false).await;
    for id in 0..3 {
        three.stop(id).await;
    }
    for id in [1, 2] {
        three.harm(id, HARMS[id - 1], true);
        three.open(id).await;
        assert_eq!(metric(three.node(id), "snapshot_lost"), 1);
    }
    // Both have a quorum of logs, and no state.
    let handle = three.node(1).handle();
    let read = tokio::time::timeout(Duration::from_secs(1), handle.read(ReadLevel::Stale)).await;
    assert!(read.is_err(), "a node without its state has served a read");
    assert!(handle.campaign().await.is_err() && handle.snapshot().await.is_err());
    assert_eq!(handle.view().leader, None);
    three.open(0).await;
    for id in 0..3 {
        three.has_all(id).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_is_far_behind_elects_the_only_whole_node_and_gets_its_snapshot() {
    for is_durable in [false, true] {
        let mut three = Three::start(is_durable).await;
        three.stop(0).await;
        three.harm(0, HARMS[1], false);
        three.machines[0].store = is_durable.then(Arc::default);
        three.write(1).await;
        compact(three.node(1)).await;
        three.stop(2).await;
        three.open(0).await;
        three.has_all(0).await;
        three.write(0).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_durable_leader_without_a_quorum_replaces_its_stub_for_the_follower_that_it_needs() {
    let mut three = Three::start(true).await;
    three.stop(0).await;
    three.write(1).await;
    three.has_all(1).await;
    three.stop(2).await;
    compact(three.node(1)).await;
    three.open(0).await;
    three.has_all(0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn durable_nodes_that_all_lose_their_stubs_need_no_peer() {
    let mut three = Three::start(true).await;
    for id in 0..3 {
        three.stop(id).await;
        three.harm(id, HARMS[1], false);
        three.open(id).await;
        assert_eq!(metric(three.node(id), "snapshot_lost"), 0);
    }
    for id in 0..3 {
        three.has_all(id).await;
        eventually("a new stub", || (metric(three.node(id), "repairs_total") > 0).then_some(()))
            .await;
    }
}

/// Only node 1 runs. It has compacted entries that node 0 lacks, and has applied further ones.
async fn one_is_ahead_and_alone(is_durable: bool) -> Three {
    let mut three = Three::start(is_durable).await;
    three.stop(0).await;
    three.write(1).await;
    three.has_all(1).await;
    compact(three.node(1)).await;
    three.write(1).await;
    three.has_all(1).await;
    three.stop(2).await;
    three
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restarted_durable_leader_serves_the_follower_that_it_needs() {
    let mut three = one_is_ahead_and_alone(true).await;
    three.stop(1).await;
    three.open(1).await;
    three.open(0).await;
    three.write(0).await;
    three.has_all(0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_durable_leader_repeats_a_failed_snapshot_for_the_follower_that_it_needs() {
    let mut three = one_is_ahead_and_alone(true).await;
    three.machines[1].next_snapshot_fails.store(true, Relaxed);
    three.open(0).await;
    three.write(0).await;
    three.has_all(0).await;
    assert_eq!(metric(three.node(1), "snapshots_failed_total"), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_replaces_its_damaged_snapshot_for_the_follower_that_it_needs() {
    let mut three = one_is_ahead_and_alone(false).await;
    compact(three.node(1)).await;
    three.harm(1, HARMS[0], true);
    three.open(0).await;
    three.write(0).await;
    three.has_all(0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stored_snapshot_replaces_a_lost_one_without_a_new_one() {
    let mut three = Three::start(false).await;
    three.stop(0).await;
    three.stop(1).await;
    three.harm(0, HARMS[1], false);
    three.machines[2].next_snapshot_fails.store(true, Relaxed);
    three.open(0).await;
    three.write(0).await;
    three.has_all(0).await;
    assert!(three.machines[2].next_snapshot_fails.load(Relaxed), "node 2 has taken a snapshot");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_damaged_stored_snapshot_does_not_prevent_the_repair() {
    let mut three = Three::start(false).await;
    three.stop(0).await;
    three.stop(1).await;
    three.harm(0, HARMS[1], false);
    three.harm(2, HARMS[0], true);
    three.open(0).await;
    three.write(0).await;
    three.has_all(0).await;
}
