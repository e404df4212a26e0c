//! Durable founders whose snapshots differ begin with one state, and save the others.

use std::io::{self, Read, Write};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

use quorate::{Command, DurableState, Response, StateMachine, TcpNode};

use crate::first_state::{Place, add, read, refuse_each_other};
use crate::rig::{Journal, builder, eventually, propose, soon};

/// What a snapshot has in front of the data.
#[derive(Clone, Copy, PartialEq, Debug, Default)]
enum Header {
    #[default]
    Time,
    Fixed(u64),
}

#[derive(Clone, Copy, PartialEq, Debug)]
enum Failure {
    Snapshot,
    SnapshotPanics,
    HalfRestore,
    BeforeCommit,
    AfterCommit,
}

#[derive(Default)]
struct TextFile {
    text: String,
    committed: String,
    checkpoint: Option<Vec<u8>>,
    header: Header,
    failure: Option<Failure>,
    is_canonical: bool,
}

/// A store that appends each command to a text. Clones share the text.
#[derive(Clone, Default)]
struct TextStore(Arc<Mutex<TextFile>>);

impl TextStore {
    fn with(text: &str) -> TextStore {
        let store = TextStore::default();
        store.file().committed = text.to_owned();
        store
    }

    fn file(&self) -> MutexGuard<'_, TextFile> {
        self.0.lock().expect("no thread panics with the lock")
    }

    fn passes(&self, failure: Failure) -> io::Result<()> {
        if self.file().failure == Some(failure) { Err(io::Error::other("planned")) } else { Ok(()) }
    }

    async fn open(&self, place: &Place, id: u64) -> TcpNode {
        let committed = self.file().committed.clone();
        self.file().text = committed;
        place.try_open((id, builder(id)), self.clone()).await.expect("the node opens")
    }
}

impl StateMachine for TextStore {
    fn apply(&mut self, commands: &[Command<'_>]) -> Vec<Response> {
        self.file().text.extend(commands.iter().map(|it| String::from_utf8_lossy(it.bytes)));
        vec![Vec::new(); commands.len()]
    }

    fn snapshot(&self) -> impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static {
        static TIME: AtomicU64 = AtomicU64::new(0);
        self.passes(Failure::SnapshotPanics).expect("this store has snapshots");
        let header = match self.file().header {
            Header::Time => TIME.fetch_add(1, Ordering::Relaxed),
            Header::Fixed(number) => number,
        };
        let (passed, text) = (self.passes(Failure::Snapshot), self.file().text.clone());
        move |out| passed.and_then(|()| write!(out, "{header:08}{text}"))
    }

    fn restore(&mut self, state: &mut dyn Read) -> io::Result<()> {
        self.file().committed = "half".to_owned();
        self.passes(Failure::HalfRestore)?;
        self.file().text = io::read_to_string(state)?.split_off(8);
        Ok(())
    }

    fn durable_state(&mut self) -> Option<&mut dyn DurableState> {
        Some(self)
    }
}

impl DurableState for TextStore {
    fn checkpoint(&mut self) -> io::Result<Option<Vec<u8>>> {
        Ok(self.file().checkpoint.clone())
    }

    fn commit(&mut self, checkpoint: &[u8]) -> io::Result<()> {
        self.passes(Failure::BeforeCommit)?;
        let mut file = self.file();
        (file.committed, file.checkpoint) = (file.text.clone(), Some(checkpoint.to_vec()));
        drop(file);
        self.passes(Failure::AfterCommit)
    }

    fn has_canonical_snapshots(&self) -> bool {
        self.file().is_canonical
    }
}

async fn open_all(place: &Place, stores: &[TextStore]) -> Vec<TcpNode> {
    let mut nodes = Vec::new();
    for (id, store) in (1..).zip(stores) {
        nodes.push(store.open(place, id).await);
    }
    nodes
}

/// Starts the nodes, appends `+`, compares all stores with this text, and stops the nodes.
async fn agree_on(text: &str, place: &Place, stores: &[TextStore]) {
    let nodes = open_all(place, stores).await;
    propose(&nodes[0], "+").await;
    for (node, store) in nodes.iter().zip(stores) {
        read(node).await;
        assert_eq!(store.file().text, text, "node {}", node.handle().id());
    }
    for node in nodes {
        node.shutdown().await;
    }
}

/// The data that this founder has saved.
async fn saved(place: &Place, id: u64) -> Option<String> {
    let file = Some(place.path(id).join("replaced.export")).filter(|file| file.exists())?;
    let (other, store) = (Place::new("other", 1), TextStore::default());
    let node = other.try_open((1, builder(1).found_from_export(file)), store.clone()).await;
    node.expect("the export is whole").shutdown().await;
    Some(store.file().text.clone())
}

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
async fn the_longest_state_wins_and_each_other_one_is_saved() {
    for texts in [["", "longest", "other"], ["longest", "other", "longest"], ["longest"; 3]] {
        let (place, stores) = (Place::new("shop", 3), texts.map(TextStore::with));
        stores.iter().for_each(|store| store.file().header = Header::Fixed(0));
        agree_on("longest+", &place, &stores).await;
        for (id, text) in (1..).zip(texts) {
            assert_eq!(
                saved(&place, id).await.as_deref(),
                Some(text).filter(|it| *it != "longest")
            );
            let register =
                std::fs::read_to_string(place.path(id).join("register")).expect("it exists");
            assert!(!register.contains("choosing") && !register.contains("borrowed"), "{register}");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_founder_that_fails_at_any_step_of_the_replacement_loses_nothing() {
    for failure in
        [Failure::Snapshot, Failure::HalfRestore, Failure::BeforeCommit, Failure::AfterCommit]
    {
        let (place, stores) = (Place::new("shop", 2), ["own", "longest"].map(TextStore::with));
        let one = stores[0].open(&place, 1).await;
        stores[0].file().failure = Some(failure);
        let two = stores[1].open(&place, 2).await;
        let reason = soon("the node fails", one.handle().stopped()).await;
        assert!(reason.to_string().contains("planned"), "{reason}");
        tokio::join!(one.shutdown(), two.shutdown());
        stores[0].file().failure = None;
        let refused =
            place.salvage(1).read(stores[0].clone()).await.expect_err("it lacks the state");
        assert!(refused.to_string().contains("Salvage another node"), "{refused}");
        agree_on("longest+", &place, &stores).await;
        assert_eq!(saved(&place, 1).await.as_deref(), Some("own"), "{failure:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_founder_keeps_its_data_until_all_have_come_and_its_choice_across_a_restart() {
    for (third, chosen) in [("", "longer+"), ("the longest", "the longest+")] {
        let (place, stores) =
            (Place::new("shop", 3), ["own", "longer", third].map(TextStore::with));
        let nodes = open_all(&place, &stores[..2]).await;
        let missing = || nodes[0].network().status().missing_founders.len();
        eventually("two founders agree", || (missing() == 1).then_some(())).await;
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
        let (place, stores) = (Place::new("shop", 2), ["own", "longest"].map(TextStore::with));
        stores.iter().zip(canonical).for_each(|(store, it)| store.file().is_canonical = it);
        let nodes = open_all(&place, &stores).await;
        refuse_each_other(&nodes[0], &nodes[1]).await;
        for (node, store) in nodes.into_iter().zip(&stores) {
            node.shutdown().await;
            store.file().is_canonical = false;
        }
        agree_on("longest+", &place, &stores).await;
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
async fn a_new_store_that_cannot_write_a_snapshot_founds_a_cluster() {
    for failure in [Failure::Snapshot, Failure::SnapshotPanics] {
        let (place, stores) = (Place::new("shop", 2), [""; 2].map(TextStore::with));
        stores.iter().for_each(|store| store.file().failure = Some(failure));
        let strict = place.try_open((1, builder(1).found_from_machine()), stores[0].clone()).await;
        strict.expect_err("the program has said that the store has data");
        agree_on("+", &place, &stores).await;
    }
}
