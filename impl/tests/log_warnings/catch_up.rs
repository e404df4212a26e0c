//! A leader on a real disk keeps its log while a new member gets a snapshot, or says why it cannot.

use std::assert_matches;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate::clock::span;
use quorate::disk::{DiskOptions, DiskStorage};
use quorate::memory::{MemoryDisk, Network};
use quorate::testing::NoState;
use quorate::transport::{Packet, Transport, Wire};
use quorate::{Builder, Limits, Params};
use quorate_spec::{Configuration, NodeId};
use quorate_test_support::patience::{eventually, eventually_async, soon};

use super::Warnings;

const LEADER: NodeId = NodeId(1);
const NEW: NodeId = NodeId(2);

/// A link on which the first snapshot keeps moving until the test lets it arrive.
struct SlowLink {
    network: Arc<dyn Transport>,
    first: Mutex<Option<Packet>>,
    snapshots: AtomicU64,
    moved: AtomicU64,
}

impl Transport for SlowLink {
    fn send(&self, packet: Packet) {
        match packet.state.is_some() && self.snapshots.fetch_add(1, Relaxed) == 0 {
            true => *self.first.lock().expect("no thread has panicked") = Some(packet),
            false => self.network.send(packet),
        }
    }

    fn send_letter(&self, to: NodeId, letter: Arc<[u8]>) -> bool {
        self.network.send_letter(to, letter)
    }

    fn knows(&self, _: NodeId) -> bool {
        true
    }

    fn moved(&self, _: NodeId) -> u64 {
        self.moved.fetch_add(1, Relaxed)
    }
}

/// Adds a voter, and writes so many MiB while its snapshot moves. Returns the number of snapshots that it has
/// needed, and the warnings about that.
async fn join_during(mebibytes: u64, settings: fn(Builder) -> Builder) -> (u64, Vec<String>) {
    let warnings = Warnings::default();
    let _heard = tracing::subscriber::set_default(warnings.clone());
    let folder = tempfile::tempdir().expect("a temporary directory can be created");
    let options = DiskOptions::new(7, LEADER, Configuration::of([LEADER]));
    let builder = Builder::new(LEADER);
    builder.create_directory(folder.path(), options.clone(), NoState).await.expect("it is new");
    let storage = DiskStorage::open(folder.path(), options).expect("the directory is closed");
    let network = Network::new(7);
    let wire = network.attach(LEADER, 1024);
    let link = Arc::new(SlowLink {
        network: wire.transport,
        first: Mutex::default(),
        snapshots: AtomicU64::new(0),
        moved: AtomicU64::new(0),
    });
    let params = Params::new(span(Duration::from_secs(3)), span(Duration::from_millis(50)));
    let wire = Wire { transport: link.clone(), ..wire };
    let leader = settings(Builder::new(LEADER).params(params)).start(storage, wire, NoState);
    let leader = leader.expect("the parameters are valid");
    let disk = MemoryDisk::new(Configuration::default());
    let new =
        Builder::new(NEW).params(params).start(disk.open(), network.attach(NEW, 1024), NoState);
    let new = new.expect("the parameters are valid");

    let node = leader.handle();
    eventually_async("a write", async || node.propose("first").await.ok()).await;
    node.snapshot().await.expect("the disk has room");
    let writes = async {
        let first = || link.first.lock().expect("no thread has panicked").take();
        let snapshot = eventually("the snapshot leaves", first).await;
        for _ in 0..mebibytes * 4 {
            let write = || node.propose(vec![7; (64 << 10) - 1]);
            tokio::try_join!(write(), write(), write(), write()).expect("no write is refused");
        }
        node.snapshot().await.expect("the disk has room");
        link.network.send(snapshot);
    };
    let (added, ()) = tokio::join!(node.change_members([LEADER, NEW], []), writes);
    added.expect("the new voter catches up");
    soon("the nodes stop", async { tokio::join!(leader.shutdown(), new.shutdown()) }).await;
    let told = warnings.all().into_iter().filter(|it| it.contains("another snapshot"));
    (link.snapshots.load(Relaxed), told.collect())
}

#[tokio::test]
async fn a_moving_transfer_keeps_more_log_than_the_default_limit() {
    assert_eq!(join_during(260, |builder| builder).await, (1, Vec::new()));
}

#[tokio::test]
async fn a_limit_of_the_program_holds_and_the_warning_names_it() {
    let entries: fn(Builder) -> Builder =
        |it| it.limits(Limits { entries_kept_for_peers: 50, ..Limits::default() });
    let bytes: fn(Builder) -> Builder = |it| it.bytes_per_snapshot(1 << 20);
    for (settings, name) in [(entries, "entries_kept_for_peers"), (bytes, "bytes_per_snapshot")] {
        let (snapshots, told) = join_during(6, settings).await;
        assert!(snapshots > 1, "{name}");
        assert_matches!(&told[..], [one] if one.contains(name));
    }
}

/// The limit holds for a whole process, so the test runs itself again in another one.
#[cfg(target_os = "linux")]
#[tokio::test]
async fn a_leader_cuts_its_log_before_it_runs_out_of_open_files() {
    const NAME: &str = "catch_up::a_leader_cuts_its_log_before_it_runs_out_of_open_files";
    if std::env::var_os("HAS_FEW_FILES").is_none() {
        let mut shell = std::process::Command::new("sh");
        shell.args(["-c", "ulimit -n 32; exec \"$@\"", "sh"]).env("HAS_FEW_FILES", "1");
        shell.arg(std::env::current_exe().expect("the test has a path")).args(["--exact", NAME]);
        let output = shell.output().expect("the test runs").stdout;
        let output = String::from_utf8_lossy(&output);
        assert!(output.contains("ok. 1 passed"), "{output}");
        return;
    }

    // These are 27 segments, and the process needs more than five other files.
    let (snapshots, told) = join_during(27 * 16, |builder| builder).await;
    assert!(snapshots > 1);
    assert_matches!(&told[..], [one] if one.contains("limit of open files"));
}
