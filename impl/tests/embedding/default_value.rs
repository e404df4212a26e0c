//! A cluster stores the first state of its typed value, so no change of `Default` alters what its log means.

use std::collections::HashMap;

use quorate::memory::{MemoryDisk, Network};
use quorate::spec::Configuration;
use quorate::testing::NoState;
use quorate::transport::Wire;
use quorate::{
    Begin, ComparisonStatus, Index, Limits, NodeId, NotCompared, ReadLevel, Replica, RunningNode,
    Site, State, TypedMachine,
};
use serde::{Deserialize, Serialize};

use crate::patience::{PATIENCE, eventually, eventually_async, soon};
use crate::rig::{Hosts, Outcome, builder, replica, site};

/// Takes jobs up to its limit. Each version of the program has another default.
#[derive(Clone, Serialize, Deserialize)]
struct Queue<const LIMIT: usize> {
    limit: usize,
    jobs: Vec<u8>,
    /// Each node encodes this map in another order.
    weights: HashMap<u8, u8>,
    /// Makes a high limit a long value.
    padding: String,
}

impl<const LIMIT: usize> Default for Queue<LIMIT> {
    fn default() -> Self {
        let weights = (0..30).map(|job| (job, 1)).collect();
        Queue { limit: LIMIT, jobs: Vec::new(), weights, padding: "a".repeat(LIMIT) }
    }
}

impl<const LIMIT: usize> State for Queue<LIMIT> {
    type Command = u8;
    type Answer = bool;

    fn apply(&mut self, job: u8) -> bool {
        let has_room = self.jobs.len() < self.limit;
        self.jobs.extend(has_room.then_some(job));
        has_room
    }
}

const HIGH: usize = 100;
const LOW: usize = 2;
/// The first state takes several pieces.
const HUGE: usize = 200_000;

async fn add_five<const LIMIT: usize>(queue: &Replica<Queue<LIMIT>>) -> Outcome {
    for job in 0..5 {
        assert!(queue.write(job).await?);
    }
    Ok(())
}

/// The limit, and the number of jobs.
async fn counts<const LIMIT: usize>(queue: &Replica<Queue<LIMIT>>) -> (usize, usize) {
    queue.read(|it| (it.limit, it.jobs.len())).await.expect("a majority runs")
}

fn lone_disk() -> MemoryDisk {
    MemoryDisk::new(Configuration::of([NodeId(1)]))
}

fn start_alone<S: State>(disk: &MemoryDisk, limits: Limits) -> (RunningNode, Replica<S>) {
    let wire = Network::new(1).attach(NodeId(1), 8);
    let node = builder(1).limits(limits).start(disk.open(), wire, TypedMachine::<S>::default());
    let node = node.expect("it starts");
    let replica = replica(node.handle());
    (node, replica)
}

async fn has_snapshot(disk: &MemoryDisk) {
    let is_compacted = || disk.durable().log.base().index > Index::ZERO;
    eventually("the node takes a snapshot", || is_compacted().then_some(())).await;
}

#[tokio::test]
async fn jobs_stay_whether_or_not_the_next_version_lowers_a_limit_in_its_default() -> Outcome {
    let disk = lone_disk();
    let (node, first) = start_alone::<Queue<HIGH>>(&disk, Limits::default());
    add_five(&first).await?;
    node.shutdown().await;

    let (node, same) = start_alone::<Queue<HIGH>>(&disk, Limits::default());
    assert_eq!(counts(&same).await, (HIGH, 5));
    node.shutdown().await;

    let (_node, lowered) = start_alone::<Queue<LOW>>(&disk, Limits::default());
    assert_eq!(counts(&lowered).await, (HIGH, 5));
    assert_eq!(disk.durable().log.base().index, Index::ZERO, "the node has replayed its log");
    Ok(())
}

#[tokio::test]
async fn founders_with_different_defaults_agree_on_one_before_any_write() -> Outcome {
    let hosts = Hosts::new();
    let (_high, high) = hosts.start::<Queue<HIGH>>(0);
    let (_low, low) = hosts.start::<Queue<LOW>>(1);
    let (first, second) = tokio::join!(counts(&high), counts(&low));
    assert_eq!(first, second);

    for job in 0..5 {
        low.write(job).await?;
    }
    let (_late, late) = hosts.start::<Queue<HUGE>>(2);
    let expected = (first.0, first.0.min(5));
    assert_eq!([counts(&high).await, counts(&low).await, counts(&late).await], [expected; 3]);
    Ok(())
}

#[tokio::test]
async fn a_joiner_with_another_default_gets_that_of_the_cluster() -> Outcome {
    let folder = tempfile::tempdir()?;
    let at = |name| site(&folder.path().join(name));
    let (founder, _first) = Replica::<Queue<HIGH>>::open(builder(1), at("1")).await?;
    add_five(&founder.with_timeout(PATIENCE)).await?;

    let joining = Site { begin: Begin::Join, ..at("2") };
    let (joiner, _second) = Replica::<Queue<LOW>>::open(builder(2), joining).await?;
    let address = joiner.handle().address(NodeId(2)).ok_or("it listens")?;
    soon("the change ends", founder.handle().add_member(NodeId(2), address)).await?;
    assert_eq!(counts(&joiner.with_timeout(PATIENCE)).await, (HIGH, 5));
    Ok(())
}

#[tokio::test]
async fn a_transport_without_letters_stores_the_first_state_too() -> Outcome {
    let network = Network::new(1);
    let ids = [NodeId(1), NodeId(2)];
    let disk = || MemoryDisk::new(Configuration::of(ids)).open();
    let wire = |id| Wire { letters: None, ..network.attach(id, 1_024) };
    let high = builder(1).start(disk(), wire(ids[0]), TypedMachine::<Queue<HIGH>>::default())?;
    let low = builder(2).start(disk(), wire(ids[1]), TypedMachine::<Queue<LOW>>::default())?;
    let high = replica::<Queue<HIGH>>(high.handle());
    let low = replica::<Queue<LOW>>(low.handle());

    // Only the leader can write.
    let write = async || {
        let view = high.handle().view();
        let written = match view.leader? {
            NodeId(1) => high.write_in(view.term, 7).await,
            _ => low.write_in(view.term, 7).await,
        };
        written.ok()
    };
    eventually_async("a write succeeds", write).await;
    assert_eq!(counts(&high).await, counts(&low).await);
    Ok(())
}

#[tokio::test]
async fn a_log_of_an_earlier_release_gets_a_snapshot_at_its_first_start() -> Outcome {
    // Such a log has typed commands, and no first state.
    let disk = lone_disk();
    let earlier = builder(1).start(disk.open(), Network::new(1).attach(NodeId(1), 8), NoState)?;
    soon("the node leads", earlier.handle().wait_for_leader()).await?;
    for job in 0..5 {
        earlier.handle().propose([&b"QTC1"[..], &[job]].concat()).await?;
    }
    earlier.shutdown().await;

    let (node, upgraded) = start_alone::<Queue<HIGH>>(&disk, Limits::default());
    assert_eq!(counts(&upgraded).await, (HIGH, 5));
    has_snapshot(&disk).await;
    node.shutdown().await;

    let (_node, lowered) = start_alone::<Queue<LOW>>(&disk, Limits::default());
    assert_eq!(counts(&lowered).await, (HIGH, 5));
    Ok(())
}

#[tokio::test]
async fn a_default_is_stored_even_if_it_is_longer_than_a_piece_or_than_any_command() -> Outcome {
    for (proposal_bytes, needs_snapshot) in [(2 * HUGE, false), (HUGE / 2, true)] {
        let disk = lone_disk();
        let limits = Limits { proposal_bytes, ..Limits::default() };
        let (node, first) = start_alone::<Queue<HUGE>>(&disk, limits);
        add_five(&first).await?;
        if needs_snapshot {
            has_snapshot(&disk).await;
        }
        node.shutdown().await;

        let (_node, lowered) = start_alone::<Queue<LOW>>(&disk, limits);
        assert_eq!(counts(&lowered).await, (HUGE, 5));
    }
    Ok(())
}

#[tokio::test]
async fn an_idle_leader_logs_the_first_state() {
    let hosts = Hosts::new();
    let (_high, high) = hosts.start::<Queue<HIGH>>(0);
    let (_low, low) = hosts.start::<Queue<LOW>>(1);

    // A stale read proposes nothing.
    let high = high.with_read_level(ReadLevel::Stale);
    let low = low.with_read_level(ReadLevel::Stale);
    let agree = async || (counts(&high).await == counts(&low).await).then_some(());
    eventually_async("both nodes have one limit", agree).await;
}

#[tokio::test]
async fn long_defaults_that_differ_accuse_no_idle_node() -> Outcome {
    let hosts = Hosts::new();
    let (one, first) = hosts.start::<Queue<HUGE>>(0);
    let (two, _second) = hosts.start::<Queue<{ HUGE + 1 }>>(1);
    let _third = hosts.start::<Queue<HUGE>>(2);
    let both = || [&one, &two].map(|node| node.handle().comparison());

    let has_no_digest = |it: &ComparisonStatus| it.obstacle == Some(NotCompared::DigestFailed);
    eventually("both nodes skip a comparison", || both().iter().all(has_no_digest).then_some(()))
        .await;
    assert!(both().iter().all(|it| it.differing.is_empty()));

    add_five(&first).await?;
    eventually("both nodes compare", || both().iter().all(|it| it.compared.0 > 0).then_some(()))
        .await;
    assert!(both().iter().all(|it| it.differing.is_empty()));
    Ok(())
}

#[tokio::test]
async fn a_new_node_refuses_a_default_that_cannot_be_stored() {
    #[derive(Clone, Serialize, Deserialize)]
    struct Unstorable(Option<()>);
    impl Default for Unstorable {
        fn default() -> Self {
            Unstorable(Some(()))
        }
    }
    impl State for Unstorable {
        type Command = ();
        type Answer = ();
        fn apply(&mut self, (): ()) {}
    }

    let disk = lone_disk();
    let wire = Network::new(1).attach(NodeId(1), 8);
    let refused = builder(1).start(disk.open(), wire, TypedMachine::<Unstorable>::default());
    let why = refused.expect_err("the default would change").to_string();
    assert!(why.contains("default value") && why.contains("Use an enum"), "{why}");
}
