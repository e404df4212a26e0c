//! The directory of a typed program opens whole: see `../samples/README.md`.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;

use quorate::{Begin, NodeId, Replica, Site, State, TcpNode};
use serde::{Deserialize, Serialize};

use crate::patience::PATIENCE;
use crate::rig::{builder, eventually_async, site};

/// The samples hold these types, so never change them.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
struct Shelves {
    items: BTreeMap<u64, Item>,
    changes: u128,
}

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
struct Item {
    name: String,
    weight: f64,
    owner: Option<(char, i8)>,
    label: Vec<u8>,
}

#[derive(Serialize, Deserialize)]
enum Change {
    Put { shelf: u64, item: Item },
    Take(u64),
    Count,
}

impl State for Shelves {
    type Command = Change;
    type Answer = Option<Item>;
    const LEVEL: u32 = 2;

    fn apply(&mut self, change: Change) -> Option<Item> {
        self.changes += 1;
        match change {
            Change::Put { shelf, item } => self.items.insert(shelf, item),
            Change::Take(shelf) => self.items.remove(&shelf),
            Change::Count => None,
        }
    }
}

fn item(shelf: u64) -> Item {
    Item {
        name: format!("café {shelf}"),
        weight: shelf as f64 / 3.0,
        owner: shelf.is_multiple_of(2).then_some(('ö', -2)),
        label: vec![0, 255],
    }
}

/// Its keys need the readable form, in the state and in the command.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
struct Stock(BTreeMap<char, u32>);

impl State for Stock {
    type Command = Stock;
    type Answer = Stock;

    fn apply(&mut self, more: Stock) -> Stock {
        for (letter, count) in more.0 {
            *self.0.entry(letter).or_default() += count;
        }
        self.clone()
    }
}

async fn open<S: State>(folder: &Path, begin: Begin) -> (Replica<S>, TcpNode) {
    let site = Site { begin, ..site(&folder.join("1")) };
    let (shelves, node) = Replica::open(builder(1), site).await.expect("the node opens");
    (shelves.with_timeout(PATIENCE), node)
}

fn tar(folder: &Path, arguments: &[&str]) {
    let status = Command::new("tar").args(arguments).current_dir(folder).status();
    assert!(status.expect("tar is installed").success());
}

fn unpack(release: &str) -> tempfile::TempDir {
    let folder = tempfile::tempdir().expect("a temporary directory can be created");
    let sample = format!("{}/../tests/samples/typed-{release}.tar.gz", env!("CARGO_MANIFEST_DIR"));
    tar(folder.path(), &["--no-same-owner", "-xzf", &sample]);
    folder
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_typed_snapshot_and_commands_of_each_release_open_whole() {
    for release in [
        "9a7c06b1", "677f00a5", "800d276d", "28d8bcc4", "32249abb", "e65c8ab5", "975fdf76",
        "05d37ed0", "0f7f4627", "5ab64496", "0eefb864", "548223e5", "1d28efbd", "d85b32f3",
        "1241add2",
    ] {
        let folder = unpack(release);
        let (shelves, _node) = open(folder.path(), Begin::Resume).await;
        let items = [1, 2, 300, 301].map(|shelf| (shelf, item(shelf))).into();
        let found = shelves.read(Shelves::clone).await.expect("the node leads");
        assert_eq!(found, Shelves { items, changes: 7 });
        assert_eq!(shelves.write(Change::Take(2)).await.expect("the node leads"), Some(item(2)));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_readable_snapshot_and_commands_of_release_6_open_whole() {
    readable_sample_opens_whole("677f00a5").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_readable_snapshot_and_commands_of_release_7_open_whole() {
    readable_sample_opens_whole("800d276d").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_readable_snapshot_and_commands_of_release_8_open_whole() {
    readable_sample_opens_whole("28d8bcc4").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_readable_snapshot_and_commands_of_release_9_open_whole() {
    readable_sample_opens_whole("32249abb").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_readable_snapshot_and_commands_of_release_10_open_whole() {
    readable_sample_opens_whole("e65c8ab5").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_readable_snapshot_and_commands_of_release_11_open_whole() {
    readable_sample_opens_whole("975fdf76").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_readable_snapshot_and_commands_of_release_12_open_whole() {
    readable_sample_opens_whole("05d37ed0").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_readable_snapshot_and_commands_of_release_13_open_whole() {
    readable_sample_opens_whole("0f7f4627").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_readable_snapshot_and_commands_of_release_14_open_whole() {
    readable_sample_opens_whole("5ab64496").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_readable_snapshot_and_commands_of_release_15_open_whole() {
    readable_sample_opens_whole("0eefb864").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_readable_snapshot_and_commands_of_release_16_open_whole() {
    readable_sample_opens_whole("548223e5").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_readable_snapshot_and_commands_of_release_17_open_whole() {
    readable_sample_opens_whole("1d28efbd").await;
    readable_sample_opens_whole("d85b32f3").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_readable_snapshot_and_commands_of_release_18_open_whole() {
    readable_sample_opens_whole("1241add2").await;
}

async fn readable_sample_opens_whole(release: &str) {
    let folder = unpack(release);
    let (stock, _node) = open::<Stock>(&folder.path().join("readable"), Begin::Resume).await;
    let found = stock.write(Stock([('c', 1)].into())).await.expect("the node leads");
    assert_eq!(found, Stock([('a', 3), ('c', 1), ('ö', 300)].into()));
}

/// Writes commands before a snapshot, and after it.
async fn fill<S: State>(folder: &Path, before: Vec<S::Command>, after: Vec<S::Command>) -> TcpNode {
    let (replica, node) = open::<S>(folder, Begin::found([NodeId(1)])).await;
    for command in before {
        replica.write(command).await.expect("the node leads");
    }

    let covered = node.handle().snapshot().await.expect("the disk works");
    let status = async || node.handle().status().await.ok().filter(|it| it.base.index >= covered);
    eventually_async("the log is compacted", status).await;

    for command in after {
        replica.write(command).await.expect("the node leads");
    }
    node
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "writes the sample of a new release: see tests/samples/README.md"]
async fn write_sample() {
    let folder = tempfile::tempdir().expect("a temporary directory can be created");
    let put = |shelf| Change::Put { shelf, item: item(shelf) };
    let after = vec![put(300), put(301), Change::Take(3), Change::Count];
    let _shelves = fill::<Shelves>(folder.path(), vec![put(1), put(2), put(3)], after).await;

    let readable = folder.path().join("readable");
    std::fs::create_dir(&readable).expect("the disk works");
    let add = |letter, count| Stock([(letter, count)].into());
    let _stock =
        fill::<Stock>(&readable, vec![add('a', 1)], vec![add('a', 2), add('ö', 300)]).await;

    // The nodes still run, as at a crash.
    let sample = std::env::var("QUORATE_SAMPLE").expect("QUORATE_SAMPLE names the archive");
    tar(folder.path(), &["-czf", &sample, "1", "readable"]);
}
