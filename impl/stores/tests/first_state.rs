//! A cluster is founded from a database, from a salvaged state or from a machine in memory. Members that
//! join later get all of it, and founders with different states refuse each other.

use std::path::{Path, PathBuf};

use quorate::memory::{MemoryDisk, Network};
use quorate::tcp::{Addresses, ClusterId, Fault, LinkState, Objection};
use quorate::{
    Begin, Builder, DurableState, NodeError, NodeId, ReadLevel, Salvage, SessionLimits, Site,
    StateMachine, TcpNode,
};
use quorate_spec::{Configuration, EntryId, Index, Term};
use rusqlite::Connection;
use tempfile::TempDir;

use crate::durable::{self, compact};
use crate::rig::{Journal, builder, cluster, eventually, eventually_async, propose, site, soon};
use crate::sqlite::example::store::Store;

/// The directories, stores and addresses of one cluster.
pub(crate) struct Place {
    folder: TempDir,
    pub(crate) cluster: ClusterId,
    peers: Addresses,
    founders: Vec<NodeId>,
}

impl Place {
    /// The founders have the ids from 1 to `founders`. All other nodes join.
    pub(crate) fn new(name: &str, founders: u64) -> Place {
        let founders: Vec<_> = (1..=founders).map(NodeId).collect();
        Place {
            folder: tempfile::tempdir().expect("a temporary directory can be created"),
            cluster: ClusterId::new(name).expect("the name is valid"),
            peers: Addresses::new(founders.iter().map(|id| (*id, "127.0.0.1:1"))),
            founders,
        }
    }

    pub(crate) fn path(&self, name: impl ToString) -> PathBuf {
        self.folder.path().join(name.to_string())
    }

    pub(crate) fn store(&self, id: u64) -> Store {
        Store::open(&self.path(format!("{id}.db"))).expect("the database opens")
    }

    /// Gives the node a database that another program has written.
    fn has_database(&self, id: u64, notes: &[&str]) {
        let database = Connection::open(self.path(format!("{id}.db"))).expect("it can be created");
        let table = "CREATE TABLE notes (id INTEGER PRIMARY KEY, text TEXT NOT NULL)";
        database.execute_batch(table).expect("the database works");
        for note in notes {
            database.execute("INSERT INTO notes (text) VALUES (?1)", [note]).expect("it works");
        }
    }

    pub(crate) async fn try_open(
        &self,
        (id, builder): (u64, Builder),
        machine: impl StateMachine,
    ) -> Result<TcpNode, NodeError> {
        let is_founder = self.founders.contains(&NodeId(id));
        let begin = if is_founder { Begin::found(self.founders.clone()) } else { Begin::Join };
        let (cluster, peers) = (self.cluster.clone(), self.peers.clone());
        let node =
            builder.open(Site { cluster, peers, begin, ..site(&self.path(id)) }, machine).await?;
        self.peers.set(NodeId(id), node.network().listening().to_string());
        Ok(node)
    }

    /// Opens a node on its SQLite database.
    pub(crate) async fn open_with(&self, id: u64, builder: Builder) -> (TcpNode, Store) {
        let store = self.store(id);
        (self.try_open((id, builder), store.clone()).await.expect("the node opens"), store)
    }

    pub(crate) async fn open(&self, id: u64) -> (TcpNode, Store) {
        self.open_with(id, builder(id)).await
    }

    pub(crate) fn salvage(&self, id: u64) -> Salvage {
        let (cluster, sessions) = (self.cluster.clone(), SessionLimits::default());
        Salvage { directory: self.path(id), cluster, id: NodeId(id), sessions }
    }
}

pub(crate) async fn read(node: &TcpNode) {
    let read = async || node.handle().read(ReadLevel::ReadIndex).await.ok();
    eventually_async("the node serves a read", read).await;
}

pub(crate) async fn notes((node, store): &(TcpNode, Store)) -> Vec<String> {
    read(node).await;
    store.notes().expect("the database works")
}

pub(crate) async fn add(member: &TcpNode, new: &TcpNode) {
    let (id, address) = (new.handle().id(), new.network().listening().to_string());
    // After an election, the outcome is unknown. The read waits for the change then.
    soon("the node is added", member.handle().add_member(id, address)).await.ok();
    read(new).await;
}

/// Waits until the two founders have refused each other, and checks that neither has begun.
pub(crate) async fn refuse_each_other(one: &TcpNode, two: &TcpNode) {
    for (node, other) in [(one, two.handle().id()), (two, one.handle().id())] {
        let refusals = [Fault::Refused, Fault::TurnedAway];
        let refusals = refusals.map(|fault| LinkState::Down(fault(Objection::OtherFounders)));
        eventually("the founders refuse each other", || {
            assert_eq!(node.handle().view().leader, None, "the cluster has begun");
            refusals.contains(&node.network().status().peers.get(&other)?.link).then_some(())
        })
        .await;
        assert!(node.network().status().missing_founders.contains(&other));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_fourth_node_gets_the_rows_of_the_database_on_whose_copies_three_were_founded() {
    let (place, mut nodes) = (Place::new("shop", 3), Vec::new());
    for id in 1..=3 {
        place.has_database(id, &["old", "older"]);
        nodes.push(place.open(id).await);
    }
    propose(&nodes[0].0, "new").await;
    nodes.push(place.open(4).await);
    add(&nodes[0].0, &nodes[3].0).await;
    for node in &nodes {
        assert_eq!(notes(node).await, ["old", "older", "new"]);
    }
    // A founder still knows the first state after a restart.
    nodes.remove(0).0.shutdown().await;
    assert_eq!(notes(&place.open(1).await).await, ["old", "older", "new"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn founders_with_different_databases_refuse_each_other_until_one_is_corrected() {
    for other in [&["another"][..], &[]] {
        let place = Place::new("shop", 2);
        place.has_database(1, &["old"]);
        place.has_database(2, other);
        let (one, two) = (place.open(1).await, place.open(2).await);
        refuse_each_other(&one.0, &two.0).await;
        assert_eq!(two.1.notes().expect("the database works"), other, "no data is lost");
        two.0.shutdown().await;
        drop(two.1);
        std::fs::remove_dir_all(place.path(2)).expect("the directory is closed");
        std::fs::remove_file(place.path("2.db")).expect("the database is closed");
        place.has_database(2, &["old"]);
        assert_eq!(notes(&place.open(2).await).await, ["old"]);
    }
}

/// The store is committed before the directory is complete, and a crash may come in between.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_interrupted_founding_takes_its_database_again() {
    let place = Place::new("shop", 2);
    [1, 2].into_iter().for_each(|id| place.has_database(id, &["old"]));
    place.open(1).await.0.shutdown().await;
    std::fs::rename(place.path("1/identity"), place.path("1/identity.new")).expect("it exists");
    for later in ["1/settings", "1/addresses", "1/history"] {
        std::fs::remove_file(place.path(later)).ok();
    }
    let (one, _two) = (place.open(1).await, place.open(2).await);
    assert_eq!(notes(&one).await, ["old"]);
}

/// The founder with the lowest id begins at a later entry than the others.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_founder_that_has_begun_with_a_wrong_list_stores_the_writes_of_its_second_attempt() {
    for (mistaken, wrong_list) in [(2, [2, 3]), (1, [0, 1])] {
        let mut place = Place::new("shop", 2);
        [1, 2].into_iter().for_each(|id| place.has_database(id, &["old"]));
        let founder = |id| builder(id).found_from_machine();
        let other = place.open_with(3 - mistaken, founder(3 - mistaken)).await;

        let right_list = std::mem::replace(&mut place.founders, wrong_list.map(NodeId).into());
        wrong_list
            .into_iter()
            .filter(|id| *id != mistaken)
            .for_each(|id| place.peers.set(NodeId(id), "127.0.0.1:1"));
        place.open_with(mistaken, founder(mistaken)).await.0.shutdown().await;
        std::fs::rename(place.path(mistaken), place.path("kept")).expect("it exists");

        place.founders = right_list;
        let again = place.open_with(mistaken, founder(mistaken)).await;
        propose(&other.0, "new").await;
        assert_eq!(notes(&again).await, ["old", "new"]);
        assert_eq!(notes(&other).await, ["old", "new"]);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn copies_of_a_store_whose_founding_was_interrupted_found_one_cluster_as_asked() {
    let old = EntryId { term: Term(7), index: Index(700) };
    for first_attempt in [builder(1), builder(1).found_after(old)] {
        let place = Place::new("shop", 2);
        place.has_database(1, &["old"]);
        place.open_with(1, first_attempt).await.0.shutdown().await;
        std::fs::rename(place.path(1), place.path("kept")).expect("it exists");
        std::fs::copy(place.path("1.db"), place.path("2.db")).expect("the disk has room");

        let one = place.open_with(1, builder(1).found_after(old)).await;
        let two = place.open_with(2, builder(2).found_after(old)).await;
        assert_eq!(notes(&two).await, ["old"]);
        let base = one.0.handle().status().await.expect("the node runs").base;
        assert!(base.term > old.term && base.index > old.index, "{base:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_member_keeps_no_rows_of_its_own() {
    let place = Place::new("shop", 1);
    let leader = place.open(1).await;
    propose(&leader.0, "the cluster's").await;
    place.has_database(2, &["stray"]);
    let new = place.open(2).await;
    add(&leader.0, &new.0).await;
    assert_eq!(notes(&new).await, ["the cluster's"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_store_of_a_stopped_node_founds_a_cluster_only_on_request() {
    let (old, new) = (Place::new("old", 1), Place::new("new", 1));
    let (node, _) = old.open(1).await;
    propose(&node, "old").await;
    let last = node.handle().status().await.expect("the node runs").applied;
    node.shutdown().await;
    let refused = new.try_open((1, builder(1)), old.store(1)).await.expect_err("it has an owner");
    for advice in ["a copy of the store", "`Builder::found_from_machine`", "loses the writes"] {
        assert!(refused.to_string().contains(advice), "{refused}");
    }
    let node = new.try_open((1, builder(1).found_from_machine()), old.store(1)).await;
    let (node, second) = (node.expect("the store is taken over"), new.open(2).await);
    let base = node.handle().status().await.expect("the node runs").base;
    assert!(base.index.0 > last.0 + 1_000_000_000_000);
    add(&node, &second.0).await;
    assert_eq!(notes(&second).await, ["old"]);
}

fn keys(file: &Path) -> usize {
    let store = durable::store(file);
    let has = |number: &u32| store.get(format!("{number}").as_bytes()).expect("it works").is_some();
    (0..100).filter(has).count()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_salvaged_store_keeps_all_keys_and_founds_a_cluster() {
    let (old, new) = (Place::new("old", 1), Place::new("new", 2));
    let only_on_request = Builder::new(NodeId(1));
    let node = old.try_open((1, only_on_request), durable::store(&old.path("store"))).await;
    let (node, copy) = (node.expect("the node opens"), new.path("store1"));
    for number in 0..100 {
        propose(&node, format!("{number}=value")).await;
        if number == 9 {
            compact(&node).await;
            std::fs::copy(old.path("store"), &copy).expect("the disk has room");
        }
    }
    node.shutdown().await;
    assert_eq!(keys(&copy), 10);
    // An interrupted salvage is repeated on the same store.
    for _ in 0..2 {
        old.salvage(1).read(durable::store(&copy)).await.expect("the directory is intact");
        assert_eq!(keys(&copy), 100);
    }
    let refused = old.try_open((1, builder(1)), durable::store(&copy)).await;
    assert!(refused.expect_err("it is salvaged").to_string().contains("holds a salvaged state"));

    std::fs::copy(&copy, new.path("store2")).expect("the disk has room");
    let mut nodes = Vec::new();
    for id in 1..=3 {
        let store = durable::store(&new.path(format!("store{id}")));
        nodes.push(new.try_open((id, builder(id)), store).await.expect("the node opens"));
    }
    add(&nodes[0], &nodes[2]).await;
    nodes.remove(2).shutdown().await;
    assert_eq!(keys(&new.path("store3")), 100);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_state_that_was_salvaged_into_memory_founds_a_cluster() {
    let (old, new) = (Place::new("old", 1), Place::new("new", 1));
    let node = old.try_open((1, builder(1)), Journal::default()).await.expect("the node opens");
    propose(&node, "old").await;
    node.shutdown().await;
    let salvaged = Journal::default();
    old.salvage(1).read(salvaged.clone()).await.expect("the directory is intact");
    let founder = || (1, builder(1).found_from_machine());
    new.try_open(founder(), salvaged).await.expect("the node opens").shutdown().await;

    // The state is in the directory now.
    let (first, second) = (Journal::default(), Journal::default());
    let node = new.try_open(founder(), first.clone()).await.expect("the node opens");
    propose(&node, "new").await;
    let joined = new.try_open((2, builder(2)), second.clone()).await.expect("the node opens");
    add(&node, &joined).await;
    assert_eq!([first.lines().concat(), second.lines().concat()], [b"oldnew", b"oldnew"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_salvage_keeps_a_store_that_is_ahead_of_a_damaged_log() {
    let place = Place::new(cluster().as_str(), 1);
    let (node, _) = place.open(1).await;
    for note in ["first note", "second note", "third note"] {
        propose(&node, note).await;
    }
    node.shutdown().await;
    let mut log = std::fs::read(place.path("1/log/0000000001")).expect("the segment exists");
    let at = log.windows(11).position(|it| it == b"second note").expect("the log has the command");
    log[at] ^= 1;
    std::fs::write(place.path("1/log/0000000001"), log).expect("there is room");
    let salvaged = place.salvage(1).read_intact(place.store(1)).await.expect("a part is intact");
    assert!(salvaged.damage.is_some());
    assert_eq!(place.store(1).notes().expect("the database works").len(), 3);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_founder_that_cannot_start_leaves_its_database_alone() {
    let place = Place::new("shop", 1);
    place.has_database(1, &["old"]);
    std::fs::create_dir_all(place.path("1/photos")).expect("the disk has room");
    place.try_open((1, builder(1)), place.store(1)).await.expect_err("the directory is foreign");
    assert_eq!(place.store(1).checkpoint().expect("the database works"), None);
}

#[tokio::test]
async fn a_storage_of_your_own_refuses_a_first_state_instead_of_dropping_it() {
    let (id, builder) = (NodeId(1), builder(1).found_from_machine());
    let disk = MemoryDisk::new(Configuration::of([id]));
    let started = builder.start(disk.open(), Network::new(7).attach(id, 8), Journal::default());
    assert!(started.expect_err("it has no directory").to_string().contains("only `Builder::open`"));
}
