//! The data that a machine in memory holds at its first start is stored, and all nodes agree on it.

use std::fs;

use quorate::{Limits, NodeId, TcpNode};

use crate::first_state::{Place, add, read, refuse_each_other};
use crate::rig::{Journal, builder, eventually_async, propose};
use crate::text_store::{Failure, Header, TextStore, agree_on, open_all};

async fn base(node: &TcpNode) -> u64 {
    node.handle().status().await.expect("the node runs").base.index.0
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_salvaged_state_survives_a_restart_with_or_without_found_from_machine() {
    let old = Place::new("old", 1);
    let node = old.try_open((1, builder(1)), Journal::default()).await.expect("the node opens");
    propose(&node, "old").await;
    node.shutdown().await;

    for founder in [builder(1), builder(1).found_from_machine()] {
        let new = Place::new("new", 1);
        let salvaged = Journal::default();
        let restarted = Journal::default();
        old.salvage(1).read(salvaged.clone()).await.expect("the directory is intact");
        new.try_open((1, founder.clone()), salvaged).await.expect("it opens").shutdown().await;
        read(&new.try_open((1, founder), restarted.clone()).await.expect("it opens")).await;
        assert_eq!(restarted.lines().concat(), b"old");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn founders_in_memory_begin_with_their_equal_data_although_their_bytes_vary() {
    for text in ["", "today"] {
        let place = Place::new("shop", 3);
        agree_on(&format!("{text}+"), &place, &[text; 3].map(TextStore::plain)).await;
        agree_on(&format!("{text}++"), &place, &["", "", "seed"].map(TextStore::plain)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_founder_with_data_and_one_without_bytes_refuse_each_other() {
    let place = Place::new("shop", 2);
    let stores = ["salvaged", ""].map(TextStore::plain);
    stores[1].file().header = Header::Lazy;
    let nodes = open_all(&place, &stores).await;
    refuse_each_other(&nodes[0], &nodes[1]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_machine_that_joins_keeps_no_data_of_its_own() {
    for text in ["stray", ""] {
        let place = Place::new("shop", 1);
        let first = TextStore::plain("");
        first.file().header = Header::Lazy;
        let leader = first.open(&place, 1).await;
        propose(&leader, "+").await;
        assert_eq!(base(&leader).await, 0);

        let joiner = TextStore::plain(text);
        let node = joiner.open(&place, 2).await;
        add(&leader, &node).await;
        assert_eq!(joiner.file().text, "+");
        node.shutdown().await;
        let again = TextStore::plain(text);
        read(&again.open(&place, 2).await).await;
        assert_eq!(again.file().text, "+");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_log_that_began_with_no_bytes_is_never_applied_to_other_data() {
    let place = Place::new("shop", 1);
    for (seed, text) in [("", "+"), ("", "++"), ("salvaged", "+++")] {
        let machine = TextStore::plain(seed);
        machine.file().header = Header::Lazy;
        agree_on(text, &place, &[machine]).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_directory_of_an_earlier_release_stores_its_first_state_at_its_next_start() {
    // Apart from its origin, a blank machine gets the directory that release 16 gave to each machine in memory.
    let place = Place::new("shop", 1);
    let old = TextStore::plain("seed");
    old.file().is_blank = true;
    agree_on("seed+", &place, &[old]).await;
    fs::remove_file(place.path("1/origin")).expect("it exists");

    let node = TextStore::plain("seed").open(&place, 1).await;
    eventually_async("the state is stored", async || (base(&node).await > 0).then_some(())).await;
    node.shutdown().await;
    agree_on("seed++", &place, &[TextStore::plain("")]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_machine_whose_snapshot_fails_founds_a_cluster_only_if_snapshots_are_off() {
    let place = Place::new("shop", 1);
    let machine = TextStore::plain("");
    machine.file().failure = Some(Failure::Snapshot);
    let error =
        place.try_open((1, builder(1)), machine.clone()).await.expect_err("it may have data");
    assert!(error.to_string().contains("first state cannot be stored"), "{error}");

    let off = Limits { entries_per_snapshot: u64::MAX, ..Limits::default() };
    let node = place.try_open((1, builder(1).limits(off)), machine).await.expect("the node opens");
    propose(&node, "+").await;
    assert_eq!(node.handle().view().leader, Some(NodeId(1)));
}
