//! A durable store belongs to one directory of one cluster.

use std::assert_matches;

use quorate::{Begin, Builder, DurableState, NodeError, NodeId, Site, StartError};
use quorate_spec::EntryId;
use rusqlite::Connection;

use crate::durable::{self, compact, tar};
use crate::first_state::{Place, add, notes};
use crate::rig::{builder, propose, site};

/// A stopped node whose log has the same entries as every other one from here.
async fn stopped(cluster: &str, note: &str) -> Place {
    let place = Place::new(cluster, 1);
    let (node, _) = place.open(1).await;
    propose(&node, note).await;
    node.shutdown().await;
    place
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn production_refuses_the_store_of_staging() {
    let production = stopped("production", "real").await;
    for (name, reason) in [("staging", "another cluster"), ("production", "an earlier directory")] {
        let other = stopped(name, "test").await;
        let started = production.try_open((1, builder(1)), other.store(1)).await;
        let salvaged = production.salvage(1).read(other.store(1)).await;
        for error in [started.expect_err(name).to_string(), salvaged.expect_err(name).to_string()] {
            assert!(error.contains(reason) && !error.contains("damaged"), "{error}");
        }
        assert_eq!(notes(&other.open(1).await).await, ["test"], "the refused store is unchanged");
    }
    assert_eq!(notes(&production.open(1).await).await, ["real"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_refuses_the_store_of_its_peer() {
    let place = Place::new("shop", 2);
    let nodes = [place.open(1).await, place.open(2).await];
    propose(&nodes[0].0, "note").await;
    notes(&nodes[1]).await;
    for (node, _) in nodes {
        node.shutdown().await;
    }
    let error = place.try_open((2, builder(2)), place.store(1)).await.expect_err("it is node 1's");
    assert_matches!(error, NodeError::Start(StartError::WrongStore(_)));
    assert!(error.to_string().contains("its checkpoint names node 1"), "{error}");
}

/// Founds a cluster on this store, and writes. The store with the next number is then what a power cut would leave.
async fn lose_power(place: &Place, builder: Builder, store: u64) -> EntryId {
    let node = place.try_open((1, builder), place.store(store)).await.expect("the node opens");
    propose(&node, "only in the log").await;
    let written = node.handle().status().await.expect("the node runs").last;

    let [file, copy] = [store, store + 1].map(|it| place.path(format!("{it}.db")));
    let database = Connection::open(file).expect("the database opens");
    database.execute("VACUUM INTO ?1", [copy.to_str()]).expect("the disk has room");
    node.shutdown().await;

    assert_eq!(place.store(store + 1).notes().expect("the database works"), [""; 0]);
    written
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_start_without_the_directory_does_not_lock_the_node_out_of_its_store() {
    for (founder, starts) in [(builder(1), false), (builder(1).found_from_machine(), true)] {
        let place = Place::new("shop", 1);
        lose_power(&place, founder.clone(), 1).await;

        for unmounted in ["mount point", "mount point", "another one"] {
            let begin = Begin::wait([NodeId(1)]);
            let site =
                Site { cluster: place.cluster.clone(), begin, ..site(&place.path(unmounted)) };
            let started = founder.clone().open(site, place.store(2)).await;
            assert_eq!(started.is_ok(), starts);
            if let Ok(node) = started {
                node.handle().snapshot().await.expect("the node has a state");
                node.shutdown().await;
            }
        }

        let store = place.store(2);
        let node = place.try_open((1, founder), store.clone()).await.expect("it is the owner");
        assert_eq!(notes(&(node, store)).await, ["only in the log"]);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_founder_that_has_applied_nothing_survives_a_start_without_its_directory() {
    let place = Place::new("shop", 2);
    place.open(1).await.0.shutdown().await;

    let begin = Begin::wait([NodeId(1)]);
    let site = Site { cluster: place.cluster.clone(), begin, ..site(&place.path("mount point")) };
    builder(1).open(site, place.store(1)).await.expect("it waits").shutdown().await;

    let nodes = [place.open(1).await, place.open(2).await];
    propose(&nodes[1].0, "note").await;
    assert_eq!(notes(&nodes[0]).await, ["note"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_that_has_begun_on_a_store_locks_its_earlier_owner_out() {
    let old = Place::new("shop", 1);
    let written = lose_power(&old, builder(1), 1).await;

    let new = Place::new("shop", 1);
    std::fs::rename(old.path("2.db"), new.path("2.db")).expect("the store exists");
    let later = lose_power(&new, builder(1).found_from_machine(), 2).await;
    assert!(later.term > written.term && later.index.0 > written.index.0 + 1_000_000_000_000);

    let refused = old.try_open((1, builder(1)), new.store(3)).await.expect_err("it has gone on");
    assert_matches!(refused, NodeError::Start(StartError::WrongStore(_)));
}

/// A machine of release 3 may have copied its whole file into snapshots, with the checkpoint.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restore_that_has_brought_the_leaders_checkpoint_is_repeated() {
    let place = Place::new("shop", 1);
    let (leader, mut store) = place.open(1).await;
    propose(&leader, "note").await;
    compact(&leader).await;
    let (new, _) = place.open(2).await;
    add(&leader, &new).await;
    let base = new.handle().status().await.expect("the node runs").base;
    new.shutdown().await;
    // The leader may have committed again since its snapshot, so this puts that entry back.
    let mut checkpoint = store.checkpoint().expect("it works").expect("the leader has committed");
    checkpoint.splice(8..24, [base.term.0, base.index.0].map(u64::to_le_bytes).concat());
    checkpoint.truncate(checkpoint.len() - 8);
    checkpoint.extend(xxhash_rust::xxh3::xxh3_64(&checkpoint).to_le_bytes());
    place.store(2).commit(&checkpoint).expect("the database works");
    assert_eq!(notes(&place.open(2).await).await, ["note"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_checkpoint_of_release_3_gets_its_owner_at_the_first_start() {
    let folder = tempfile::tempdir().expect("a temporary directory can be created");
    let sample = concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/samples/durable-410e320.tar.gz");
    tar(folder.path(), &["--no-same-owner", "-xzf", sample]);
    let mut store = durable::store(&folder.path().join("store1"));
    let before = store.checkpoint().expect("it works").expect("the sample has one");
    let site = Site { begin: Begin::Resume, ..site(&folder.path().join("1")) };
    let node = builder(1).open(site, store.clone()).await;
    let after = store.checkpoint().expect("it works").expect("it has one");
    node.expect("the node opens").shutdown().await;
    // Release 3 reads the same bytes as before, and skips the owner.
    let (old, owner) = after.split_at(before.len() - 8);
    assert_eq!(old, &before[..old.len()]);
    assert!(owner.starts_with(b"QOWNER 1"));
}
