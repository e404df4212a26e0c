//! Durable founders whose snapshots differ begin with one state, and save the others. A store that joins keeps
//! no data of its own.

use crate::first_state::{Place, add, refuse_each_other};
use crate::rig::{Journal, builder, eventually, metric, propose, soon};
use crate::text_store::{Failure, Header, TextStore, agree_on, open_all, outvoted, saved};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn founders_whose_snapshots_have_the_time_or_their_id_found_a_cluster() {
    for (text, has_id) in [("", false), ("old", false), ("", true)] {
        let (place, stores) = (Place::new("shop", 3), [text; 3].map(TextStore::with));
        for (id, store) in (1..).zip(&stores).filter(|_| has_id) {
            store.file().header = Header::Fixed(id);
        }
        agree_on(&format!("{text}+"), &place, &stores).await;
        let (nodes, fourth) = (open_all(&place, &stores).await, TextStore::default());
        propose(&nodes[0], "+").await;
        add(&nodes[0], &fourth.open(&place, 4).await).await;
        assert_eq!(fourth.file().text, format!("{text}++"));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_state_of_the_majority_wins_and_each_other_one_is_saved() {
    for texts in [["older and longer", "today", "today"], ["today", "", "today"], ["today"; 3]] {
        let (place, stores) = (Place::new("shop", 3), texts.map(TextStore::with));
        stores.iter().for_each(|store| store.file().header = Header::Fixed(0));
        agree_on("today+", &place, &stores).await;
        for (id, text) in (1..).zip(texts) {
            assert_eq!(saved(&place, id).await.as_deref(), Some(text).filter(|it| *it != "today"));
            let register =
                std::fs::read_to_string(place.path(id).join("register")).expect("it exists");
            assert!(!register.contains("choosing") && !register.contains("borrowed"), "{register}");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_data_of_the_majority_wins_although_no_two_snapshots_are_equal() {
    let today = "today";
    for texts in [vec![today, today, "older and longer"], vec!["old", today, today, "old", today]] {
        let place = Place::new("shop", texts.len() as u64);
        let stores: Vec<_> = texts.into_iter().map(TextStore::with).collect();
        agree_on("today+", &place, &stores).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_store_without_bytes_has_no_say() {
    let place = Place::new("shop", 3);
    let stores = ["", "", "data"].map(TextStore::with);
    stores.iter().for_each(|store| store.file().header = Header::Lazy);
    agree_on("data+", &place, &stores).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_store_that_joins_loses_its_stray_data_however_long_the_leader_takes_to_commit() {
    let place = Place::new("shop", 1);
    let stores = ["", "stray", ""].map(TextStore::with);
    stores[0].file().header = Header::Lazy;
    let leader = stores[0].open(&place, 1).await;
    propose(&leader, "+").await;

    stores[0].file().failure = Some(Failure::CommitHangs);
    let stray = stores[1].open(&place, 2).await;
    let release = async {
        let waits = || stray.handle().has_lost_snapshot().then_some(());
        eventually("the node has got entry 1, and waits for a snapshot", waits).await;
        stores[0].file().failure = None;
    };
    tokio::join!(add(&leader, &stray), release);
    assert_eq!(stores[1].file().text, "+");
    assert_eq!(saved(&place, 2).await.as_deref(), Some("stray"));

    let empty = stores[2].open(&place, 3).await;
    add(&leader, &empty).await;
    assert_eq!(stores[2].file().text, "+");
    assert_eq!(metric(&empty, "repairs_total"), 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_founder_that_fails_at_any_step_of_the_replacement_loses_nothing() {
    for failure in
        [Failure::Snapshot, Failure::HalfRestore, Failure::BeforeCommit, Failure::AfterCommit]
    {
        let place = Place::new("shop", 3);
        let stores = outvoted(TextStore::with);
        let one = stores[0].open(&place, 1).await;
        stores[0].file().failure = Some(failure);
        let two = stores[1].open(&place, 2).await;
        let three = stores[2].open(&place, 3).await;
        let reason = soon("the node fails", one.handle().stopped()).await;
        assert!(reason.to_string().contains("planned"), "{reason}");
        tokio::join!(one.shutdown(), two.shutdown(), three.shutdown());
        stores[0].file().failure = None;
        let refused =
            place.salvage(1).read(stores[0].clone()).await.expect_err("it lacks the state");
        assert!(refused.to_string().contains("Salvage another node"), "{refused}");
        agree_on("longest+", &place, &stores).await;
        assert_eq!(saved(&place, 1).await.as_deref(), Some("own"), "{failure:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_founder_keeps_its_data_until_all_have_come() {
    for (third, chosen) in [("", "own+"), ("the longest", "longer+")] {
        let (place, stores) =
            (Place::new("shop", 3), ["own", "longer", third].map(TextStore::with));
        let nodes = open_all(&place, &stores[..2]).await;
        let has_met = || (nodes[1].network().status().turned_away > 2).then_some(());
        eventually("two founders have compared their states", has_met).await;
        nodes[0].handle().campaign().await.expect("a founder may ask at once");
        for node in nodes {
            node.shutdown().await;
        }
        assert_eq!(stores[0].file().committed, "own");
        agree_on(chosen, &place, &stores).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_founding_that_release_3_has_begun_is_completed() {
    for begun in 1..=3 {
        let (place, stores) = (Place::new("shop", 3), ["old"; 3].map(TextStore::with));
        // Release 3 gave a durable machine the same directory as any other.
        for id in 1..=begun {
            let node = place.try_open((id, builder(id)), Journal::default()).await;
            node.expect("the node opens").shutdown().await;
        }
        agree_on("old+", &place, &stores).await;
        agree_on("old++", &place, &stores).await;
    }
}

/// Release 4 treated all snapshots as canonical.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn founders_that_have_refused_each_other_as_in_release_4_agree_after_a_restart() {
    for canonical in [[true, true], [true, false], [false, true]] {
        let place = Place::new("shop", 2);
        let stores = ["same"; 2].map(TextStore::with);
        stores.iter().zip(canonical).for_each(|(store, it)| store.file().is_canonical = it);
        let nodes = open_all(&place, &stores).await;
        refuse_each_other(&nodes[0], &nodes[1]).await;
        for (node, store) in nodes.into_iter().zip(&stores) {
            node.shutdown().await;
            store.file().is_canonical = false;
        }
        agree_on("same+", &place, &stores).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_a_majority_the_longer_state_does_not_win() {
    for machine in [TextStore::with, TextStore::plain] {
        let place = Place::new("shop", 2);
        let stores = ["today", "older and longer"].map(machine);
        let nodes = open_all(&place, &stores).await;
        refuse_each_other(&nodes[0], &nodes[1]).await;
        for node in nodes {
            node.shutdown().await;
        }

        // The advice. The two snapshots still differ in their time.
        std::fs::rename(place.path(2), place.path("kept")).expect("the directory is closed");
        agree_on("today+", &place, &[stores[0].clone(), machine("today")]).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn founders_that_name_their_machines_as_the_first_state_must_have_the_same_bytes() {
    let place = Place::new("shop", 2);
    let open = async |id| {
        let founder = (id, builder(id).found_from_machine());
        place.try_open(founder, TextStore::default()).await.expect("the node opens")
    };
    refuse_each_other(&open(1).await, &open(2).await).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_store_that_cannot_write_a_snapshot_founds_nothing_unless_a_commit_helps() {
    for failure in [Failure::Snapshot, Failure::SnapshotPanics] {
        let place = Place::new("shop", 2);
        let stores = ["data"; 2].map(TextStore::with);
        stores[0].file().failure = Some(failure);
        let refused = place.try_open((1, builder(1)), stores[0].reopened()).await;
        let error = refused.expect_err("the others would lack its data").to_string();
        assert!(error.contains("first state cannot be stored"), "{error}");

        stores.iter().for_each(|it| it.file().failure = Some(Failure::SnapshotBeforeCommit));
        agree_on("data+", &place, &stores).await;
    }
}
