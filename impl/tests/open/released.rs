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

async fn open(folder: &Path, begin: Begin) -> (Replica<Shelves>, TcpNode) {
    let site = Site { begin, ..site(&folder.join("1")) };
    let (shelves, node) = Replica::open(builder(1), site).await.expect("the node opens");
    (shelves.with_timeout(PATIENCE), node)
}

fn tar(folder: &Path, arguments: &[&str]) {
    let status = Command::new("tar").args(arguments).current_dir(folder).status();
    assert!(status.expect("tar is installed").success());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_typed_snapshot_and_commands_of_release_5_open_whole() {
    let folder = tempfile::tempdir().expect("a temporary directory can be created");
    let sample = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/samples/typed-9a7c06b1.tar.gz");
    tar(folder.path(), &["--no-same-owner", "-xzf", sample]);
    let (shelves, _node) = open(folder.path(), Begin::Resume).await;
    let items = [1, 2, 300, 301].map(|shelf| (shelf, item(shelf))).into();
    let found = shelves.read(Shelves::clone).await.expect("the node leads");
    assert_eq!(found, Shelves { items, changes: 7 });
    assert_eq!(shelves.write(Change::Take(2)).await.expect("the node leads"), Some(item(2)));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "writes the sample of a new release: see tests/samples/README.md"]
async fn write_sample() {
    let folder = tempfile::tempdir().expect("a temporary directory can be created");
    let (shelves, node) = open(folder.path(), Begin::found([NodeId(1)])).await;
    let put = |shelf| Change::Put { shelf, item: item(shelf) };
    for change in [put(1), put(2), put(3)] {
        shelves.write(change).await.expect("the node leads");
    }
    let covered = node.handle().snapshot().await.expect("the disk works");
    let status = async || node.handle().status().await.ok().filter(|it| it.base.index >= covered);
    eventually_async("the log is compacted", status).await;
    for change in [put(300), put(301), Change::Take(3), Change::Count] {
        shelves.write(change).await.expect("the node leads");
    }
    // The node still runs, as at a crash.
    let sample = std::env::var("QUORATE_SAMPLE").expect("QUORATE_SAMPLE names the archive");
    tar(folder.path(), &["-czf", &sample, "1"]);
}
