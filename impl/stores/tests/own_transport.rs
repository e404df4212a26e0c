//! Nodes with a `DiskStorage` and a transport that the program has put together.

use std::assert_matches;
use std::fs;
use std::sync::Arc;
use std::time::Duration;

use quorate::disk::{DiskOptions, DiskStorage};
use quorate::memory::Network;
use quorate::storage::Storage;
use quorate::tcp::{NetLimits, TcpOptions, TcpTransport};
use quorate::transport::Wire;
use quorate::{NodeError, NodeId, ReadLevel, RunningNode, Site, StartError};
use quorate_spec::Configuration;

use crate::first_state::Place;
use crate::rig::{builder, eventually, eventually_async, site, soon};
use crate::text_store::TextStore;

struct Founders {
    place: Place,
    network: Network,
    has_letters: bool,
}

fn options(id: u64) -> DiskOptions {
    DiskOptions::new(7, NodeId(id), Configuration::of([1, 2, 3].map(NodeId)))
}

fn blank() -> TextStore {
    let machine = TextStore::plain("");
    machine.file().is_blank = true;
    machine
}

impl Founders {
    fn new(has_letters: bool) -> Founders {
        Founders { place: Place::new("shop", 0), network: Network::new(7), has_letters }
    }

    async fn create(&self, id: u64, machine: &TextStore) -> Result<TextStore, NodeError> {
        builder(id).create_directory(self.place.path(id), options(id), machine.reopened()).await
    }

    async fn start(
        &self,
        options: DiskOptions,
        machine: &TextStore,
    ) -> Result<RunningNode, StartError> {
        let id = options.node;
        // A refused start releases its directory a moment later.
        let open = || DiskStorage::open(self.place.path(id), options.clone()).ok();
        let storage = eventually("the directory opens", open).await;
        let wire = self.network.attach(id, 1024);
        let wire = Wire { letters: wire.letters.filter(|_| self.has_letters), ..wire };
        builder(id.0).start(storage, wire, machine.reopened())
    }

    /// Starts node 1 on the built-in transport, without `Builder::open`.
    async fn start_over_tcp(&self, machine: &TextStore) -> Result<(), StartError> {
        let open = || DiskStorage::open(self.place.path(1), options(1)).ok();
        let storage = eventually("the directory opens", open).await;
        let Site { cluster, listen, peers, security, .. } = site(&self.place.path(1));
        let options = TcpOptions {
            cluster,
            id: NodeId(1),
            listen,
            addresses: peers,
            security,
            limits: NetLimits::default(),
            register: storage.register(),
            chunks: storage.chunks(),
        };
        let (network, arrivals) = TcpTransport::start(options).await.expect("a port is free");
        let network = Arc::new(network);
        let letters = Some(arrivals.letters);
        let wire = Wire { transport: network.clone(), packets: arrivals.packets, letters };

        let outcome = match builder(1).start(storage, wire, machine.reopened()) {
            Ok(node) => Ok(node.shutdown().await),
            Err(error) => Err(error),
        };
        network.shutdown().await;
        outcome.map(drop)
    }

    async fn found(&self, machines: &[TextStore]) -> Vec<RunningNode> {
        let mut nodes = Vec::new();
        for (id, machine) in (1..).zip(machines) {
            self.create(id, machine).await.expect("the directory is new");
            nodes.push(self.start(options(id), machine).await.expect("the node starts"));
        }
        nodes
    }
}

/// Appends `+` at least once, and waits until all nodes have it.
async fn append(nodes: &[RunningNode]) {
    let write = async || {
        for node in nodes {
            if node.handle().propose("+").await.is_ok() {
                return Some(());
            }
        }
        None
    };
    eventually_async("a write succeeds", write).await;
    for node in nodes {
        let read = async || node.handle().read(ReadLevel::ReadIndex).await.ok();
        eventually_async("the node serves a read", read).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_emptied_node_is_refused_and_its_own_directory_is_not() {
    for has_letters in [true, false] {
        let founders = Founders::new(has_letters);
        let mut nodes = founders.found(&[blank(), blank(), blank()]).await;
        append(&nodes).await;
        nodes.remove(2).shutdown().await;
        let directory = founders.place.path(3);
        let kept = founders.place.path("kept");
        fs::rename(&directory, &kept).expect("the directory is closed");

        let joins = DiskOptions::new(7, NodeId(3), Configuration::default());
        for options in [options(3), options(3), joins] {
            let refused = founders.start(options, &blank()).await.expect_err("it may have voted");
            assert_eq!(refused, StartError::NotCreated(directory.clone()));
        }

        fs::rename(&directory, founders.place.path("empty")).expect("it exists");
        fs::rename(&kept, &directory).expect("it exists");
        let again = founders.create(3, &blank()).await.err();
        assert_matches!(again, Some(NodeError::AlreadyThere(_)));
        // An earlier release wrote no origin.
        fs::remove_file(directory.join("origin")).expect("it exists");
        nodes.push(founders.start(options(3), &blank()).await.expect("it has its votes"));
        append(&nodes).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_node_starts_once_it_obeys_the_refusal_and_may_restart_before_it_meets_a_peer() {
    let founders = Founders::new(true);
    let error = founders.start(options(1), &blank()).await.expect_err("it was not created");
    assert!(error.to_string().contains("`Builder::create_directory`"), "{error}");

    eventually_async("it is created", async || founders.create(1, &blank()).await.ok()).await;
    for _ in 0..2 {
        founders.start(options(1), &blank()).await.expect("it was created").shutdown().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_founder_that_is_created_a_second_time_takes_no_part() {
    let founders = Founders::new(true);
    let mut nodes = founders.found(&[blank(), blank(), blank()]).await;
    append(&nodes).await;
    nodes.remove(2).shutdown().await;
    fs::remove_dir_all(founders.place.path(3)).expect("the directory is closed");
    founders.create(3, &blank()).await.expect("the directory is new");
    let emptied = founders.start(options(3), &blank()).await.expect("it was created");

    append(&nodes).await;
    tokio::time::sleep(Duration::from_secs(1)).await;
    let status = emptied.handle().status().await.expect("the node runs");
    assert_eq!(emptied.handle().founding(), None);
    assert_eq!((status.term.0, status.voted_for, status.last.index.0), (0, None, 0));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn founders_compare_their_states_through_letters() {
    for machine in [TextStore::plain, TextStore::with] {
        let founders = Founders::new(true);
        let nodes = founders.found(&["today"; 3].map(machine)).await;
        append(&nodes).await;
        let id = nodes[0].handle().founding();
        assert!(id.is_some() && nodes.iter().all(|it| it.handle().founding() == id));

        let founders = Founders::new(true);
        let nodes = founders.found(&["older", "today", "today"].map(machine)).await;
        tokio::time::sleep(Duration::from_secs(1)).await;
        for node in nodes.iter().map(RunningNode::handle) {
            assert_eq!((node.founding(), node.view().leader), (None, None));
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_second_cluster_gets_a_new_node_but_no_member_of_the_first() {
    let founders = Founders::new(true);
    let first = [blank(), blank(), blank()];
    let nodes = founders.found(&first).await;
    append(&nodes).await;
    let text = first[1].file().text.clone();

    let start = async |id, members: &[u64], machine: &TextStore| {
        let members = Configuration::of(members.iter().copied().map(NodeId));
        let options = DiskOptions::new(7, NodeId(id), members);
        let directory = founders.place.path(id);
        let creator = builder(id);
        creator
            .create_directory(directory, options.clone(), machine.clone())
            .await
            .expect("it is new");
        founders.start(options, machine).await.expect("the node starts")
    };
    let second = [start(4, &[4], &blank()).await];
    for _ in 0..5 {
        append(&second).await;
    }
    let joined = blank();
    let new = start(5, &[], &joined).await;

    let add = second[0].handle().change_members([NodeId(4)], [2, 5].map(NodeId));
    soon("the learners are added", add).await.expect("a learner need not answer");
    eventually("the new node has the data", || (joined.file().text.len() >= 5).then_some(())).await;
    assert_eq!(new.handle().founding(), second[0].handle().founding());

    tokio::time::sleep(Duration::from_millis(500)).await;
    let status = nodes[1].handle().status().await.expect("the node runs");
    assert!(!status.configuration.is_member(NodeId(4)) && status.leader != Some(NodeId(4)));
    assert_eq!(first[1].file().text, text);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn founders_with_a_state_and_without_letters_are_refused() {
    let founders = Founders::new(false);
    let machine = TextStore::plain("data");
    founders.create(1, &machine).await.expect("the directory is new");
    let refused = founders.start(options(1), &machine).await.expect_err("the states may differ");
    assert_eq!(refused, StartError::NeedsLetters);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn on_a_tcp_transport_only_a_machine_with_data_needs_a_created_directory() {
    Founders::new(true).start_over_tcp(&blank()).await.expect("it has no first state");

    for machine in [TextStore::plain("data"), TextStore::with("data")] {
        let founders = Founders::new(true);
        let refused = founders.start_over_tcp(&machine).await;
        assert_eq!(refused, Err(StartError::NotCreated(founders.place.path(1))));

        eventually_async("it is created", async || founders.create(1, &machine).await.ok()).await;
        founders.start_over_tcp(&machine).await.expect("the first state is stored");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_first_question_to_a_restarted_follower_is_answered() {
    let founders = Founders::new(true);
    let mut nodes = founders.found(&[blank(), blank(), blank()]).await;
    append(&nodes).await;
    let leader = nodes[0].handle().view().leader;
    nodes.sort_by_key(|node| Some(node.handle().id()) == leader);

    let stopped = nodes.remove(0);
    let id = stopped.handle().id();
    stopped.shutdown().await;
    let restarted = founders.start(options(id.0), &blank()).await.expect("it has its votes");
    let mut questions = restarted.handle().questions();
    tokio::spawn(async move { questions.recv().await.map(|question| question.answer("here")) });

    let answer = soon("the answer comes", nodes[0].handle().ask(id, "there?")).await;
    assert_eq!(answer.expect("both run"), b"here");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_letters_a_single_founder_and_its_later_members_get_one_id_from_the_log() {
    let founders = Founders::new(false);
    let mut nodes = Vec::new();
    for (id, members) in [(1, Configuration::of([NodeId(1)])), (2, Configuration::default())] {
        let options = DiskOptions::new(7, NodeId(id), members);
        let creator = builder(id);
        creator
            .create_directory(founders.place.path(id), options.clone(), blank())
            .await
            .expect("it is new");
        nodes.push(founders.start(options, &blank()).await.expect("the node starts"));
    }

    let id = eventually("the founder has an id", || nodes[0].handle().founding()).await;
    let add = nodes[0].handle().change_members([1, 2].map(NodeId), []);
    soon("the node is added", add).await.expect("it runs");
    assert_eq!(eventually("the member has an id", || nodes[1].handle().founding()).await, id);
    assert!(id.is_adopted());
}
