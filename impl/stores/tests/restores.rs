//! A restore is never ignored in silence, and a restored cluster repeats no fencing token.

use std::fs;
use std::path::Path;

use quorate::{Builder, NodeError, ReadLevel, StartError, TcpNode};
use quorate_spec::EntryId;

use crate::first_state::{Place, notes, read};
use crate::rig::{Journal, builder, eventually_async, propose};
use crate::text_store::{Header, TextStore, saved};

async fn open(place: &Place, builder: Builder) -> TcpNode {
    place.try_open((1, builder), Journal::default()).await.expect("the node opens")
}

/// Writes a line, and returns the node's last entry.
async fn write(node: &TcpNode) -> EntryId {
    propose(node, "line").await;
    node.handle().status().await.expect("the node runs").last
}

async fn export(node: &TcpNode, file: &Path) {
    let export = async || node.handle().export(ReadLevel::ReadIndex, file).await.ok();
    eventually_async("the export is written", export).await;
}

async fn assert_refused(place: &Place, builder: Builder) {
    let error = place.try_open((1, builder), Journal::default()).await.expect_err("it has data");
    assert!(matches!(error, NodeError::Start(StartError::OtherFirstState(_))), "{error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_directory_that_began_otherwise_refuses_a_first_state_and_opens_without_it() {
    let old = Place::new("old", 1);
    let node = open(&old, builder(1)).await;
    let file = old.path("export");
    write(&node).await;
    export(&node, &file).await;
    node.shutdown().await;

    assert_refused(&old, builder(1).found_from_export(&file)).await;
    assert_refused(&old, builder(1).found_from_export("missing")).await;
    assert_refused(&old, builder(1).found_from_machine()).await;
    // The directory of an earlier release.
    fs::remove_file(old.path("1/origin")).expect("it exists");
    assert_refused(&old, builder(1).found_from_export(&file)).await;

    let journal = Journal::default();
    read(&old.try_open((1, builder(1)), journal.clone()).await.expect("nothing has changed")).await;
    assert_eq!(journal.lines().concat(), b"line");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_durable_node_refuses_its_own_export_too() {
    let old = Place::new("old", 1);
    let (node, _) = old.open(1).await;
    propose(&node, "note").await;
    export(&node, &old.path("export")).await;
    node.shutdown().await;

    let restore = builder(1).found_from_export(old.path("export"));
    let error = old.try_open((1, restore), old.store(1)).await.expect_err("it has data");
    assert!(error.to_string().contains("a new cluster on new directories"), "{error}");
    assert_eq!(notes(&old.open(1).await).await, ["note"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restored_node_restarts_with_the_same_call_but_refuses_another_export() {
    let old = Place::new("old", 1);
    let new = Place::new("new", 1);
    let [file, moved, later] = ["export", "moved", "later"].map(|name| old.path(name));
    let node = open(&old, builder(1)).await;
    write(&node).await;
    export(&node, &file).await;
    fs::copy(&file, &moved).expect("there is room");
    write(&node).await;
    export(&node, &later).await;

    // The restored cluster exports to the file from which it came.
    for source in [&file, &file, &moved] {
        let node = open(&new, builder(1).found_from_export(source)).await;
        write(&node).await;
        export(&node, &file).await;
        export(&node, &new.path("own")).await;
        node.shutdown().await;
    }
    assert_refused(&new, builder(1).found_from_export(new.path("own"))).await;
    fs::copy(&later, &file).expect("there is room");
    assert_refused(&new, builder(1).found_from_export(&file)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_store_whose_data_an_export_replaces_is_saved_first() {
    let old = Place::new("old", 1);
    export(&TextStore::with("exported").open(&old, 1).await, &old.path("export")).await;
    for text in ["another database", ""] {
        let new = Place::new("new", 1);
        let store = TextStore::with(text);
        store.file().header = Header::Lazy;
        let restore = (1, builder(1).found_from_export(old.path("export")));
        read(&new.try_open(restore, store.reopened()).await.expect("the node opens")).await;
        assert_eq!(store.file().text, "exported");
        assert_eq!(saved(&new, 1).await.as_deref(), Some(text).filter(|it| !it.is_empty()));
    }
}

#[cfg(unix)]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_export_replaces_an_empty_file_but_no_link_to_one() {
    let place = Place::new("shop", 1);
    let node = open(&place, builder(1)).await;
    let [file, link] = ["file", "link"].map(|it| place.path(it));
    fs::write(&file, "").expect("there is room");
    std::os::unix::fs::symlink(&file, &link).expect("there is room");
    node.handle().export(ReadLevel::Stale, &link).await.expect_err("the link may be a device's");
    assert!(link.is_symlink());
    export(&node, &file).await;
}

fn assert_above(new: EntryId, old: EntryId) {
    assert!(new.term.0 > old.term.0 + 1_000, "{new:?} after {old:?}");
    assert!(new.index.0 > old.index.0 + 1_000_000_000, "{new:?} after {old:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restored_cluster_repeats_no_term_and_no_index() {
    let old = Place::new("old", 1);
    let node = open(&old, builder(1)).await;
    let file = old.path("export");
    let mut last = write(&node).await;
    export(&node, &file).await;
    node.shutdown().await;
    for _ in 0..3 {
        let node = open(&old, builder(1)).await;
        last = write(&node).await;
        node.shutdown().await;
    }
    assert!(last.term.0 < 100 && last.index.0 < 100, "a new cluster begins low: {last:?}");

    let restored = async |builder: Builder| {
        let place = Place::new("new", 1);
        let node = open(&place, builder).await;
        let last = write(&node).await;
        node.shutdown().await;
        last
    };
    let first = restored(builder(1).found_from_export(&file)).await;
    assert_above(first, last);
    assert_above(restored(builder(1).found_from_machine()).await, last);

    // A second restore of the same file.
    let second = restored(builder(1).found_from_export(&file)).await;
    assert!(second.term > first.term && second.index > first.index, "{second:?} after {first:?}");
    assert_above(restored(builder(1).found_from_export(&file).found_after(first)).await, first);
    assert_above(restored(builder(1).found_after(first)).await, first);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn three_founders_repeat_no_index_of_an_earlier_restore_of_the_same_export() {
    let old = Place::new("old", 1);
    let file = old.path("export");
    let (node, _) = old.open(1).await;
    propose(&node, "old").await;
    export(&node, &file).await;

    let mut handed_out = EntryId::ZERO;
    for _ in 0..2 {
        let place = Place::new("new", 3);
        let mut nodes = Vec::new();
        for id in [3, 2, 1] {
            nodes.push(place.open_with(id, builder(id).found_from_export(&file)).await);
        }
        propose(&nodes[0].0, "new").await;
        for node in &nodes {
            assert_eq!(notes(node).await, ["old", "new"]);
            let base = node.0.handle().status().await.expect("the node runs").base;
            assert!(base.index > handed_out.index, "{base:?} after {handed_out:?}");
        }

        // The first founder is needed only for the beginning.
        nodes.pop().expect("there are three").0.shutdown().await;
        handed_out = write(&nodes[0].0).await;
    }
}

#[derive(Clone, Default, serde::Serialize, serde::Deserialize)]
struct Count(u64);

impl quorate::State for Count {
    type Command = ();
    type Answer = ();

    fn apply(&mut self, (): ()) {
        self.0 += 1;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_typed_value_that_is_salvaged_again_and_again_repeats_no_index() {
    let mut machine = quorate::TypedMachine::<Count>::default();
    let mut last = EntryId::ZERO;
    for _ in 0..2 {
        let place = Place::new("shop", 1);
        let node = place.try_open((1, builder(1).found_from_machine()), machine).await;
        let node = node.expect("the node opens");
        read(&node).await;
        node.shutdown().await;

        machine = quorate::TypedMachine::default();
        let salvaged = place.salvage(1).read(machine.clone()).await.expect("it is intact");
        assert_above(salvaged, last);
        last = salvaged;
    }
}
