//! A state machine that keeps its own data: the example `durable`, on real disks and in the simulation.

use std::io::{self, Read, Write};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use quorate::testing::{NoState, SimulatedFile, Simulation, check_durable};
use quorate::{
    Begin, Command, DurableState, NodeId, ReadLevel, Response, Site, StateMachine, TcpNode,
};
use quorate_spec::EntryId;
use redb::{BackendError, Database, StorageBackend};

use crate::rig::{builder, eventually, eventually_async, propose, site, soon};

#[path = "../../examples/durable.rs"]
#[allow(dead_code, reason = "the tests do not call its `main`")]
pub(crate) mod example;

use example::Store;

pub(crate) fn store(file: &Path) -> Store {
    Store::new(Database::create(file).expect("the file opens")).expect("the store works")
}

async fn open(id: u64, folder: &Path, begin: Begin) -> (TcpNode, Store) {
    let store = store(&folder.join(format!("store{id}")));
    let site = Site { begin, ..site(&folder.join(id.to_string())) };
    (builder(id).open(site, store.clone()).await.expect("the node opens"), store)
}

fn snapshots(node: &TcpNode) -> u64 {
    let metrics = node.handle().metrics();
    let line = metrics.lines().find(|line| line.starts_with("quorate_snapshots_total"));
    line.and_then(|line| line.rsplit(' ').next()?.parse().ok()).expect("the metric exists")
}

/// Commits all writes, and compacts them.
pub(crate) async fn compact(node: &TcpNode) {
    let committed = node.handle().snapshot().await.expect("the store commits");
    let status = async || node.handle().status().await.ok().filter(|it| it.base.index >= committed);
    eventually_async("the log is compacted", status).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_example_remembers_a_key() {
    let folder = tempfile::tempdir().expect("a temporary directory can be created");
    for value in [Some("blue"), None] {
        let begin = if value.is_some() {
            quorate::Begin::found([quorate::NodeId(1)])
        } else {
            quorate::Begin::Resume
        };
        assert_eq!(
            example::run(begin, folder.path(), "colour", value).await.expect("it runs"),
            "blue"
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restart_keeps_the_data_and_the_sessions_and_only_a_new_member_costs_a_snapshot() {
    let (folder, found) = (tempfile::tempdir().expect("it is writable"), Begin::found([NodeId(1)]));
    let (node, _) = open(1, folder.path(), found.clone()).await;
    for number in 0..30 {
        propose(&node, format!("key{number}=old")).await;
    }
    let session =
        eventually_async("a session opens", async || node.handle().open_session().await.ok()).await;
    let command = session.number("key7=new");
    let send = async |node: &TcpNode| {
        eventually_async("the command is applied", async || command.send(node.handle()).await.ok())
            .await
            .response
    };
    assert_eq!(send(&node).await, b"old");
    compact(&node).await;
    assert_eq!(snapshots(&node), 0);
    node.shutdown().await;

    let (node, store) = open(1, folder.path(), found).await;
    assert_eq!(store.get(b"key7").expect("the store works"), Some(b"new".to_vec()));
    assert_eq!(send(&node).await, b"old", "the session has the first answer");
    compact(&node).await;
    let (new, copy) = open(2, folder.path(), Begin::Join).await;
    let add =
        async || node.handle().add_member(NodeId(2), new.network().listening().to_string()).await;
    soon("node 2 is added", add()).await.ok();
    eventually_async("node 2 serves", async || new.handle().read(ReadLevel::ReadIndex).await.ok())
        .await;
    assert_eq!(copy.get(b"key29").expect("the store works"), Some(b"old".to_vec()));
    eventually("the snapshot is counted", || (snapshots(&node) > 0).then_some(())).await;
    assert_eq!(snapshots(&new), 0);
    new.shutdown().await;

    // The log of node 2 begins with a real snapshot, so it can do without its store.
    drop(copy);
    std::fs::remove_file(folder.path().join("store2")).expect("the file exists");
    let (_new, copy) = open(2, folder.path(), Begin::Join).await;
    assert_eq!(copy.get(b"key29").expect("the store works"), Some(b"old".to_vec()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_store_that_does_not_fit_the_log_is_refused_with_the_reason() {
    let folder = tempfile::tempdir().expect("a temporary directory can be created");
    let (node, _) = open(1, folder.path(), Begin::found([NodeId(1)])).await;
    propose(&node, "a=1").await;
    compact(&node).await;
    node.shutdown().await;
    let path = |name: &str| folder.path().join(name);
    let errors = [
        (
            builder(1).open(site(&path("1")), store(&path("empty"))).await,
            "The store was lost or replaced",
        ),
        (
            builder(1).open(site(&path("new")), store(&path("store1"))).await,
            "The store belongs to another node",
        ),
        (
            builder(1).open(site(&path("1")), NoState).await,
            "in the store of a durable state machine",
        ),
    ];
    for (opened, reason) in errors {
        let error = opened.expect_err(reason).to_string();
        assert!(error.contains(reason), "{error}");
    }
    open(1, folder.path(), Begin::Resume).await;
}

/// `impl/tests/samples/README.md` describes the sample.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_store_of_each_release_opens_with_its_checkpoint() {
    for release in [
        "410e320", "a3a62227", "9a7c06b1", "677f00a5", "800d276d", "28d8bcc4", "32249abb",
        "e65c8ab5", "975fdf76", "05d37ed0", "0f7f4627", "5ab64496", "0eefb864", "548223e5",
        "1d28efbd", "d85b32f3", "1241add2",
    ] {
        opens_with_its_checkpoint(release).await;
    }
}

async fn opens_with_its_checkpoint(release: &str) {
    let folder = tempfile::tempdir().expect("a temporary directory can be created");
    let sample =
        format!("{}/../tests/samples/durable-{release}.tar.gz", env!("CARGO_MANIFEST_DIR"));
    tar(folder.path(), &["--no-same-owner", "-xzf", &sample]);
    let (store, watch) = (store(&folder.path().join("store1")), Arc::<Watch>::default());
    let checkpoint = store.clone().checkpoint().expect("the store works");
    assert!(checkpoint.is_some_and(|it| it.starts_with(b"QCHECKP1")));
    let site = Site { begin: Begin::Resume, ..site(&folder.path().join("1")) };
    let node = builder(1).open(site, Watched(store.clone(), Arc::clone(&watch))).await;
    propose(&node.expect("the node opens"), "today=yes").await;
    for (key, value) in [("a", "newer"), ("b", "before"), ("c", "after"), ("today", "yes")] {
        assert_eq!(
            store.get(key.as_bytes()).expect("the store works"),
            Some(value.into()),
            "{key}"
        );
    }
    assert_eq!(watch.applied.load(Relaxed), 2, "only `c` and `today` follow the checkpoint");
}

/// After the checkpoint, the log repeats a command that only the checkpoint's sessions recognise.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "writes the sample of a new release: see impl/tests/samples/README.md"]
async fn write_sample() {
    let folder = tempfile::tempdir().expect("a temporary directory can be created");
    let (node, _) = open(1, folder.path(), Begin::found([NodeId(1)])).await;
    propose(&node, "b=before").await;
    let session = node.handle().open_session().await.expect("the node leads");
    let repeated = session.number("a=older");
    repeated.send(node.handle()).await.expect("the node leads");
    propose(&node, "a=newer").await;
    compact(&node).await;
    repeated.send(node.handle()).await.expect("the node leads");
    propose(&node, "c=after").await;
    // The node still runs, because a shutdown would commit again.
    let sample = std::env::var("QUORATE_SAMPLE").expect("QUORATE_SAMPLE names the archive");
    tar(folder.path(), &["-czf", &sample, "1", "store1"]);
}

pub(crate) fn tar(folder: &Path, arguments: &[&str]) {
    let status = std::process::Command::new("tar").args(arguments).current_dir(folder).status();
    assert!(status.expect("tar is installed").success());
}

/// The example's store, with counters and with snapshots that wait or fail.
#[derive(Clone)]
struct Watched(Store, Arc<Watch>);

#[derive(Default)]
struct Watch {
    applied: AtomicUsize,
    commits: AtomicUsize,
    snapshots: AtomicUsize,
    snapshots_wait: AtomicBool,
    snapshots_fail: AtomicBool,
}

impl StateMachine for Watched {
    fn apply(&mut self, commands: &[Command<'_>]) -> Vec<Response> {
        self.1.applied.fetch_add(commands.len(), Relaxed);
        self.0.apply(commands)
    }

    fn snapshot(&self) -> impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static {
        let (write, watch) = (self.0.snapshot(), Arc::clone(&self.1));
        move |out: &mut dyn Write| {
            watch.snapshots.fetch_add(1, Relaxed);
            // Ends after a failed test too, when the test has dropped its counters.
            while watch.snapshots_wait.load(Relaxed) && Arc::strong_count(&watch) > 1 {
                std::thread::sleep(Duration::from_millis(5));
            }
            if watch.snapshots_fail.load(Relaxed) {
                Err(io::Error::other("no room"))
            } else {
                write(out)
            }
        }
    }

    fn restore(&mut self, state: &mut dyn Read) -> io::Result<()> {
        self.0.restore(state)
    }

    fn durable_state(&mut self) -> Option<&mut dyn DurableState> {
        Some(self)
    }
}

impl DurableState for Watched {
    fn checkpoint(&mut self) -> io::Result<Option<Vec<u8>>> {
        self.0.checkpoint()
    }

    fn commit(&mut self, checkpoint: &[u8]) -> io::Result<()> {
        self.1.commits.fetch_add(1, Relaxed);
        self.0.commit(checkpoint)
    }
}

async fn watched(id: u64, folder: &Path, begin: Begin) -> (TcpNode, Arc<Watch>) {
    let (store, watch) = (store(&folder.join(format!("store{id}"))), Arc::<Watch>::default());
    let site = Site { begin, ..site(&folder.join(id.to_string())) };
    let node = builder(id).open(site, Watched(store, Arc::clone(&watch))).await;
    // A founder has looked for data in its store.
    watch.snapshots.store(0, Relaxed);
    (node.expect("the node opens"), watch)
}

/// Adds a member in the background.
fn begin_to_add(leader: &TcpNode, id: u64, new: &TcpNode) {
    let (handle, address) = (leader.handle().clone(), new.network().listening().to_string());
    tokio::spawn(async move { handle.add_member(NodeId(id), address).await });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn after_a_shutdown_no_command_is_applied_again() {
    let folder = tempfile::tempdir().expect("a temporary directory can be created");
    let (node, watch) = watched(1, folder.path(), Begin::found([NodeId(1)])).await;
    propose(&node, "a=1").await;
    assert_eq!((watch.applied.load(Relaxed), watch.commits.load(Relaxed)), (1, 0));
    node.shutdown().await;
    let (node, watch) = watched(1, folder.path(), Begin::Resume).await;
    propose(&node, "b=1").await;
    assert_eq!(watch.applied.load(Relaxed), 1);
}

#[test]
fn the_example_keeps_the_contract() {
    let key = |number: u64| format!("key{number}");
    check_durable(
        |folder| store(&folder.join("store")),
        |number| format!("{}=value", key(number)).into_bytes(),
        |store| {
            let has =
                |number: &u64| store.get(key(*number).as_bytes()).expect("it works").is_some();
            (0..100).filter(has).collect::<Vec<_>>()
        },
    );
}

#[test]
fn a_closed_store_holds_exactly_its_last_commit() {
    let folder = tempfile::tempdir().expect("a temporary directory can be created");
    let (file, id) = (folder.path().join("store"), EntryId::default());
    let mut first = store(&file);
    first.apply(&[Command { id, bytes: b"a=committed" }]);
    first.commit(b"checkpoint").expect("the store works");
    for bytes in [b"a=later", b"b=later"] {
        first.apply(&[Command { id, bytes }]);
    }
    drop(first);
    let again = store(&file);
    let values = [b"a", b"b"].map(|key| again.get(key).expect("the store works"));
    assert_eq!(values, [Some(b"committed".to_vec()), None]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn commits_go_on_while_a_snapshot_is_written() {
    let folder = tempfile::tempdir().expect("a temporary directory can be created");
    let (node, watch) = watched(1, folder.path(), Begin::found([NodeId(1)])).await;
    propose(&node, "a=1").await;
    compact(&node).await;
    watch.snapshots_wait.store(true, Relaxed);
    let (new, _) = open(2, folder.path(), Begin::Join).await;
    begin_to_add(&node, 2, &new);
    eventually("a snapshot begins", || (watch.snapshots.load(Relaxed) > 0).then_some(())).await;
    let before = watch.commits.load(Relaxed);
    // Each takes three entries, and a commit is due after 40.
    for _ in 0..30 {
        propose(&node, "a=2").await;
    }
    let commits = watch.commits.load(Relaxed) - before;
    watch.snapshots_wait.store(false, Relaxed);
    assert_eq!(commits, 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_whose_snapshots_fail_hands_over() {
    let folder = tempfile::tempdir().expect("a temporary directory can be created");
    let (node, watch) = watched(1, folder.path(), Begin::found([NodeId(1)])).await;
    propose(&node, "a=1").await;
    let (second, _) = open(2, folder.path(), Begin::Join).await;
    let added = node.handle().add_member(NodeId(2), second.network().listening().to_string());
    soon("node 2 is added", added).await.expect("node 1 leads");
    compact(&node).await;
    // Node 2 has got a snapshot.
    watch.snapshots.store(0, Relaxed);
    watch.snapshots_fail.store(true, Relaxed);
    let (third, _) = open(3, folder.path(), Begin::Join).await;
    begin_to_add(&node, 3, &third);
    let leads = || (second.handle().watch().borrow().leader == Some(NodeId(2))).then_some(());
    eventually("node 2 leads", leads).await;
    assert!(watch.snapshots.load(Relaxed) <= 2);
}

#[derive(Debug)]
struct Backend(SimulatedFile);

impl StorageBackend for Backend {
    fn len(&self) -> Result<u64, BackendError> {
        Ok(self.0.size())
    }

    fn read(&self, at: u64, into: &mut [u8]) -> Result<(), BackendError> {
        Ok(self.0.read_at(at, into)?)
    }

    fn set_len(&self, size: u64) -> Result<(), BackendError> {
        self.0.resize(size);
        Ok(())
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        self.0.sync();
        Ok(())
    }

    fn write(&self, at: u64, bytes: &[u8]) -> Result<(), BackendError> {
        self.0.write_at(at, bytes);
        Ok(())
    }
}

#[test]
fn the_example_survives_the_simulation() {
    let open = |file| {
        let database = Database::builder().create_with_backend(Backend(file));
        Store::new(database.expect("redb recovers")).expect("the store works")
    };
    let simulation = Simulation::durable(open, |mut client| async move {
        for number in 0.. {
            if client.write(format!("key{}={number}", number % 5)).await.is_none() {
                return;
            }
            client.read(|store: &Store| store.get(b"key0").expect("the store works")).await;
        }
    });
    simulation.clients(2).lasting(Duration::from_secs(5)).check(0..2);
}
