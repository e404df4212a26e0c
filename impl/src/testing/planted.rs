//! Tests that a node with `Builder::verify` stops at the step in which a planted bug first shows, and
//! that nothing of this step leaves it.

use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate_spec::monitor::BrokenStep;
use quorate_spec::{
    Body, Configuration, Effects, EntryId, Envelope, Index, Input, Instant, Message, Moment, Node,
    NodeId, Outgoing, Params, Protocol, Refusal, Rules, Sound, Term,
};

use crate::clock::span;
use crate::driver::{Drive, Driver, Driving};
use crate::memory::{MemoryDisk, Network};
use crate::runtime::host::NodeHost;
use crate::runtime::lock::lock;
use crate::testing::NoState;
use crate::transport::Packet;
use crate::{Builder, Handle, RunningNode, StopReason};

/// Rules with a planted bug, and a host that takes the node's steps by them.
#[derive(Clone, Copy, PartialEq)]
enum Bug {
    None,
    DoubleVote,
    LongLease,
    /// The node answers an inquiry with the news that an entry of no log is committed.
    FalseCommit,
}

impl Rules for Bug {
    fn vote_is_free(&self, voted_for: Option<NodeId>, candidate: NodeId) -> Result<(), Refusal> {
        Sound.vote_is_free(voted_for.filter(|_| *self != Bug::DoubleVote), candidate)
    }

    fn lease_end(&self, start: Instant, lease: quorate_spec::Duration) -> Instant {
        Instant(Sound.lease_end(start, lease).0 + u64::from(*self == Bug::LongLease))
    }
}

impl NodeHost for Bug {
    fn step(&self, sound: &Protocol, node: &mut Node, at: Moment, input: Input, out: &mut Effects) {
        let is_asked = input.received().is_some_and(|it| it.message.body == Body::RemovalInquiry);
        Protocol { rules: *self, params: sound.params }.step(node, at, input, out);

        if *self == Bug::FalseCommit && is_asked {
            let unknown = EntryId { term: Term(1), index: Index(99) };
            let message = Message::new(node.current_term(), Body::SnapshotLost(unknown));
            out.send.push(Outgoing { needs: node.last_write(), to: ALL[1], message });
        }
    }
}

impl Drive for Bug {
    fn drive(driver: Driver<Self>) -> Driving {
        Box::pin(driver.run())
    }
}

const ALL: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];

fn start(id: NodeId, bug: Bug, network: &Network, folder: &Path) -> (RunningNode, MemoryDisk) {
    let params = Params::new(span(Duration::from_millis(200)), span(Duration::from_millis(20)));
    let builder = Builder::new(id).params(params.with_lease(100, span(Duration::from_millis(1))));
    let (disk, wire) = (MemoryDisk::new(Configuration::of(ALL)), network.attach(id, 64));
    let node = builder.trusting_promises().verify(folder).start_in(
        bug,
        Box::new(disk.open()),
        wire,
        NoState,
    );
    (node.expect("the parameters are valid"), disk)
}

async fn soon<T>(what: impl Future<Output = T>) -> T {
    tokio::time::timeout(Duration::from_secs(60), what).await.expect("it happens within a minute")
}

/// The guard that the step in the node's file breaks.
fn saved_guard(node: &Handle) -> Option<&'static str> {
    let text = std::fs::read_to_string(node.verify_error()?.file()?).ok()?;
    let lines = text.strip_prefix(BrokenStep::FILE_HEADER)?.lines();
    let digits: String = lines.filter(|line| !line.starts_with('#')).collect();
    let byte = |at: usize| u8::from_str_radix(&digits[at..at + 2], 16).ok();
    let bytes: Vec<u8> = (0..digits.len()).step_by(2).map(byte).collect::<Option<_>>()?;
    let step: BrokenStep = ciborium::from_reader(bytes.as_slice()).ok()?;
    assert_eq!(&step, node.verify_error()?.step());
    step.finding().guard
}

/// Nodes 2 and 3 each ask node 1 for its vote in term 9. Returns the receivers of its votes.
async fn two_candidates(bug: Bug, folder: &Path) -> (Handle, Vec<NodeId>, MemoryDisk) {
    let (network, granted) = (Network::new(1), Arc::new(Mutex::new(Vec::new())));
    let seen = Arc::clone(&granted);
    network.tap(Arc::new(move |Packet { envelope, .. }| {
        let is_grant = envelope.message.body == Body::RequestVoteReply { granted: true };
        lock(&seen).extend(is_grant.then_some(envelope.to));
    }));
    let (node, disk) = start(ALL[0], bug, &network, folder);
    let handle = node.handle().clone();
    for from in [ALL[1], ALL[2]] {
        let mut wire = network.attach(from, 64);
        // An heir needs no promise to end.
        let body = Body::RequestVote { last: EntryId::ZERO, handover: true };
        let envelope = Envelope { from, to: ALL[0], message: Message::new(Term(9), body) };
        wire.transport.send(Packet { envelope, records: Vec::new(), state: None });
        let is_reply =
            |it: Packet| matches!(it.envelope.message.body, Body::RequestVoteReply { .. });
        let replied = async { while !wire.packets.recv().await.is_none_or(is_reply) {} };
        soon(async {
            tokio::select! { () = replied => {}, _ = handle.stopped() => {} }
        })
        .await;
    }
    soon(node.shutdown()).await;
    let granted = lock(&granted).clone();
    (handle, granted, disk)
}

#[tokio::test]
async fn a_second_vote_reaches_neither_the_network_nor_the_disk() {
    let folder = tempfile::tempdir().expect("there is a temporary folder");
    let (node, granted, disk) = two_candidates(Bug::DoubleVote, folder.path()).await;
    assert_eq!(node.stopped().await, StopReason::Killed);
    assert_eq!((granted, disk.durable().hard_state.voted_for), (vec![ALL[1]], Some(ALL[1])));
    assert_eq!(saved_guard(&node), Some("vote_is_free"));
    let said = node.verify_error().expect("a step has failed").to_string();
    assert!(said.contains("explore --trace") && said.contains("violation-1-1.trace"), "{said}");
}

#[tokio::test]
async fn a_correct_node_counts_its_steps_and_writes_no_file() {
    let folder = tempfile::tempdir().expect("there is a temporary folder");
    let (node, granted, _) = two_candidates(Bug::None, &folder.path().join("new")).await;

    // `cargo test` stops here if the rule for votes is broken, before the actor model runs.
    if let Some(error) = node.verify_error() {
        panic!("{error}\nFor a whole counterexample, run: cargo test --test actor_model");
    }

    assert_eq!((node.stopped().await, granted), (StopReason::Shutdown, vec![ALL[1]]));
    assert!(!folder.path().join("new").exists());
    let metrics = node.metrics();
    let count =
        |line: &str| line.strip_prefix("quorate_verified_steps_total{node=\"1\"} ")?.parse().ok();
    assert!(metrics.lines().find_map(count) >= Some(3_u64), "{metrics}");
}

#[tokio::test]
async fn a_node_stops_even_if_it_cannot_write_the_file() {
    let file = tempfile::NamedTempFile::new().expect("there is a temporary folder");
    let (node, granted, _) = two_candidates(Bug::DoubleVote, file.path()).await;
    assert_eq!((node.stopped().await, granted), (StopReason::Killed, vec![ALL[1]]));
    assert_eq!(node.verify_error().map(|error| error.file()), Some(None));
}

/// The lease is one nanosecond too long.
#[tokio::test]
async fn a_lease_that_is_too_long_never_reaches_a_reader() {
    let folder = tempfile::tempdir().expect("there is a temporary folder");
    let network = Network::new(1);
    let nodes = ALL.map(|id| start(id, Bug::LongLease, &network, folder.path()).0);
    let [a, b, c] = nodes.each_ref().map(RunningNode::handle);
    let first = async {
        tokio::select! { _ = a.stopped() => a, _ = b.stopped() => b, _ = c.stopped() => c }
    };
    let leader = soon(first).await;
    // The first lease comes in one view with the first commit. A node that stops takes back only the lease.
    let view = leader.view();
    assert_eq!((view.leader, view.lease_until, view.commit_index.0), (None, None, 0));
    assert_eq!(saved_guard(leader), Some("lease_end"));
    for node in nodes {
        soon(node.shutdown()).await;
    }
}

#[tokio::test]
async fn false_news_of_a_commit_stops_the_node_and_does_not_leave() {
    let network = Network::new(1);
    let folder = tempfile::tempdir().expect("a folder");
    let (node, _) = start(ALL[0], Bug::FalseCommit, &network, folder.path());
    let mut wire = network.attach(ALL[1], 64);

    let message = Message::new(Term(0), Body::RemovalInquiry);
    let envelope = Envelope { from: ALL[1], to: ALL[0], message };
    wire.transport.send(Packet { envelope, records: Vec::new(), state: None });

    soon(node.handle().stopped()).await;
    let error = node.handle().verify_error().expect("the step has failed");
    assert!(error.to_string().contains("CopyCommitted") && error.file().is_some(), "{error}");
    while let Some(packet) = wire.packets.try_recv() {
        assert!(matches!(packet.envelope.message.body, Body::PreVote { .. }), "{packet:?}");
    }
}
