//! Founders begin only with equal states, whatever the bytes of their snapshots. A store that joins keeps no data
//! of its own.

use crate::first_state::{Place, add, refuse_each_other};
use crate::rig::{builder, eventually, metric, propose, soon};
use crate::text_store::{Failure, Header, TextStore, agree_on, borrow_state, open_all, saved};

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
async fn founders_with_different_data_begin_only_after_the_wrong_ones_are_corrected() {
    let cases = [
        &["balance=900", "balance=000"][..],
        &["today", "older", "older and longer"],
        &["today", "today", "older"],
    ];
    for machine in [TextStore::with, TextStore::plain] {
        for texts in cases {
            let place = Place::new("shop", texts.len() as u64);
            let mut stores: Vec<_> = texts.iter().map(|it| machine(it)).collect();
            let nodes = open_all(&place, &stores).await;
            refuse_each_other(&nodes[0], &nodes[texts.len() - 1]).await;
            for node in nodes {
                node.shutdown().await;
            }

            for (id, text) in (1..).zip(texts).filter(|(_, text)| **text != texts[0]) {
                assert_eq!(stores[id - 1].file().text, *text, "no data is lost");
                std::fs::remove_dir_all(place.path(id)).expect("the directory is closed");
                stores[id - 1] = machine(texts[0]);
            }
            agree_on(&format!("{}+", texts[0]), &place, &stores).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_a_digest_founders_need_equal_bytes_or_one_founds_alone() {
    let stores = |header| {
        let stores = ["same"; 2].map(TextStore::with);
        for mut file in stores.iter().map(TextStore::file) {
            (file.header, file.lacks_digest) = (header, true);
        }
        stores
    };
    agree_on("same+", &Place::new("shop", 2), &stores(Header::Fixed(0))).await;

    let place = Place::new("shop", 2);
    let nodes = open_all(&place, &stores(Header::Time)).await;
    refuse_each_other(&nodes[0], &nodes[1]).await;

    let place = Place::new("shop", 1);
    let stores = stores(Header::Time);
    let nodes = open_all(&place, &stores).await;
    propose(&nodes[0], "+").await;
    add(&nodes[0], &nodes[1]).await;
    assert_eq!(stores[1].file().text, "same+");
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
async fn a_founder_that_release_17_has_outvoted_loses_nothing_at_any_step_of_the_replacement() {
    let failures =
        [Failure::Snapshot, Failure::HalfRestore, Failure::BeforeCommit, Failure::AfterCommit];
    let cases = failures.map(|it| (TextStore::with as fn(&str) -> TextStore, it));
    for (machine, failure) in cases.into_iter().chain([(TextStore::plain as _, Failure::Snapshot)])
    {
        let place = Place::new("shop", 3);
        let stores = ["own", "longest", "longest"].map(machine);
        for (id, store) in (1..).zip(&stores) {
            store.open(&place, id).await.shutdown().await;
        }
        borrow_state(&place, 1, 2);

        stores[0].file().failure = Some(failure);
        let nodes = open_all(&place, &stores).await;
        let reason = soon("the node fails", nodes[0].handle().stopped()).await;
        assert!(reason.to_string().contains("planned"), "{reason}");
        for node in nodes {
            node.shutdown().await;
        }
        stores[0].file().failure = None;
        let refused =
            place.salvage(1).read(stores[0].clone()).await.expect_err("it lacks the state");
        assert!(refused.to_string().contains("Salvage another node"), "{refused}");
        if stores[0].file().is_plain {
            // The program builds its machine anew.
            stores[0].file().committed = "own".to_owned();
        }
        agree_on("longest+", &place, &stores).await;
        assert_eq!(saved(&place, 1).await.as_deref(), Some("own"), "{failure:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn founders_that_name_their_machines_as_the_first_state_need_equal_data_too() {
    for other in ["today", "older"] {
        let place = Place::new("shop", 2);
        let open = async |id, text| {
            let founder = (id, builder(id).found_from_machine());
            place.try_open(founder, TextStore::with(text).reopened()).await.expect("the node opens")
        };
        let (one, two) = (open(1, "today").await, open(2, other).await);
        if other == "today" {
            propose(&two, "+").await
        } else {
            refuse_each_other(&one, &two).await
        }
    }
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
