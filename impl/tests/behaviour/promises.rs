//! Proves that each promise of the driver is needed. Every scenario runs twice: with all promises
//! kept, nothing may be found; with one promise broken, the violation must be found.

use std::collections::BTreeMap;

use quorate::Limits;
use quorate::memory::MemoryDisk;
use quorate::testing::Promise;
use quorate_spec::{
    AppendOutcome, Body, Configuration, Entries, EntryId, Index, NodeId, Term, WriteId,
};

use crate::evidence::Evidence;
use crate::lab::eventually;
use crate::solo::{Sent, Solo, id, record};

const PEER: NodeId = NodeId(2);
const OTHER: NodeId = NodeId(3);

/// A node that may break a promise, and the claims that it has violated so far.
struct Trial {
    solo: Solo,
    broken: Option<Promise>,
    evidence: Evidence,
    /// The commit index of the leader that the test plays.
    committed: Index,
}

impl Trial {
    fn start(broken: Option<Promise>, voters: u64) -> Trial {
        Trial::start_with(broken, voters, Limits::default())
    }

    fn start_with(broken: Option<Promise>, voters: u64, limits: Limits) -> Trial {
        let disk = MemoryDisk::new(Configuration::of((1..=voters).map(NodeId)));
        let solo = Solo::start_breaking(broken, disk, limits);
        Trial { solo, broken, evidence: Evidence::of(BTreeMap::new()), committed: Index::ZERO }
    }

    /// Simulates a power loss and starts the node again on its disk, with the default limits.
    async fn restart(self) -> Trial {
        let Solo { disk, node, .. } = self.solo;
        disk.crash();
        node.kill().await;
        Trial { solo: Solo::start_breaking(self.broken, disk, Limits::default()), ..self }
    }

    /// Plays a leader that appends `count` commands after `prev` and announces this commit index.
    async fn append(&mut self, from: NodeId, term: u64, prev: EntryId, count: u64, commit: u64) {
        let entries = Entries::of_term(prev.index, Term(term), count);
        let records = entries.ids(prev.index).map(|id| record(term, id.index.0)).collect();
        let leader_commit = Index(commit);
        self.committed = self.committed.max(leader_commit);
        let request = Body::AppendEntries { prev, entries, leader_commit };
        self.solo.say(from, term, request, records).await;
        self.check().await;
    }

    async fn ask_for_vote(&mut self, from: NodeId, term: u64) {
        let request = Body::RequestVote { last: id(term, 9), handover: false };
        self.solo.say(from, term, request, Vec::new()).await;
        self.check().await;
    }

    /// Waits until the node is idle. Then checks the messages that it has sent, and the entries that
    /// it has read in order to apply them.
    async fn check(&mut self) {
        self.solo.settle().await;
        let Trial { solo, evidence, committed, .. } = self;
        while let Ok(Sent { packet, disk, view }) = solo.sent.try_recv() {
            let envelope = &packet.envelope;
            evidence.check(envelope, &disk, view);
            if let Body::AppendEntriesReply(AppendOutcome::Accepted { match_index }) =
                envelope.message.body
            {
                let is_shown = view.commit_index >= match_index.min(*committed);
                evidence.require("PublishedFirst", is_shown, envelope);
            }
        }
        for (id, shown) in solo.storage.read() {
            evidence.require("readers saw the commit", shown >= id.index, &id);
            evidence.require("only what is committed is applied", id.index <= *committed, &id);
        }
    }
}

/// Runs the scenario with every promise kept, then with this one broken.
async fn is_needed<F: Future<Output = Vec<String>>>(
    promise: Promise,
    claim: &str,
    scenario: impl Fn(Option<Promise>) -> F,
) {
    assert_eq!(scenario(None).await, Vec::<String>::new());
    let found = scenario(Some(promise)).await;
    assert!(
        found.iter().any(|what| what.starts_with(claim)),
        "no check caught the broken {promise:?}: {found:?}"
    );
}

#[tokio::test]
async fn p1_a_vote_is_durable_before_the_reply_is_sent() {
    is_needed(Promise::WritesBeforeSending, "VoteDurability", async |broken| {
        let mut trial = Trial::start(broken, 3);
        trial.solo.promise_passes();
        trial.solo.disk.stall();
        trial.ask_for_vote(PEER, 5).await;
        trial.evidence.violations()
    })
    .await;
}

#[tokio::test]
async fn p2_entries_are_durable_before_they_are_acknowledged() {
    is_needed(Promise::WritesBeforeSending, "AckDurability", async |broken| {
        let mut trial = Trial::start(broken, 3);
        trial.append(PEER, 1, EntryId::ZERO, 1, 0).await;
        trial.solo.disk.stall();
        trial.append(PEER, 1, id(1, 1), 2, 0).await;
        trial.evidence.violations()
    })
    .await;
}

#[tokio::test]
async fn p3_a_leader_counts_only_its_durable_entries() {
    is_needed(Promise::CountsWhatIsDurable, "the commit is durable", async |broken| {
        let mut trial = Trial::start(broken, 1);
        trial.committed = Index(u64::MAX);
        trial.solo.promise_passes();
        trial.solo.handle().campaign().await.expect("the promise not to vote has ended");
        trial.check().await;
        trial.solo.disk.stall();
        let handle = trial.solo.handle().clone();
        let client = tokio::spawn(async move { handle.propose("on a stalled disk").await });
        trial.check().await;
        let (shown, disk) = (trial.solo.handle().view(), trial.solo.disk.durable());
        let durable = shown.commit_index <= disk.log.last().index;
        trial.evidence.require("the commit is durable", durable, &shown);
        client.abort();
        trial.evidence.violations()
    })
    .await;
}

#[tokio::test]
async fn p4_a_restarted_node_learns_the_commit_index_again() {
    is_needed(Promise::StartsAtTheSnapshot, "only what is committed is applied", async |broken| {
        let mut trial = Trial::start(broken, 3);
        // No quorum has this entry, so the next leader may replace it.
        trial.append(PEER, 1, EntryId::ZERO, 1, 0).await;
        let mut trial = trial.restart().await;
        trial.append(PEER, 1, id(1, 1), 0, 0).await;
        trial.evidence.violations()
    })
    .await;
}

#[tokio::test]
async fn p5_a_report_of_an_old_write_does_not_cover_its_replacement() {
    is_needed(Promise::ReportsNameWrites, "AckDurability", async |broken| {
        let mut trial = Trial::start(broken, 3);
        trial.append(PEER, 1, EntryId::ZERO, 1, 0).await;
        // The disk has started a write when the next leader replaces its entries. The old write
        // becomes durable, and the write that replaces it does not.
        trial.solo.disk.stall();
        trial.append(PEER, 1, id(1, 1), 2, 0).await;
        trial.solo.storage.withhold_after(WriteId(2));
        trial.append(OTHER, 2, id(1, 1), 3, 0).await;
        trial.solo.disk.resume();
        trial.check().await;
        trial.evidence.violations()
    })
    .await;
}

#[tokio::test]
async fn p6_after_a_failed_write_nothing_is_acknowledged() {
    is_needed(Promise::StopsAtFailure, "AckDurability", async |broken| {
        let mut trial = Trial::start(broken, 3);
        trial.append(PEER, 1, EntryId::ZERO, 1, 0).await;
        trial.solo.disk.fail_next_write();
        trial.append(PEER, 1, id(1, 1), 1, 0).await;
        trial.evidence.violations()
    })
    .await;
}

#[tokio::test]
async fn p7_a_node_that_restarts_remembers_its_vote() {
    is_needed(Promise::StartsFromTheDisk, "VoteOncePerTerm", async |broken| {
        let mut trial = Trial::start(broken, 3);
        trial.solo.promise_passes();
        trial.ask_for_vote(PEER, 5).await;
        let mut trial = trial.restart().await;
        trial.solo.promise_passes();
        trial.ask_for_vote(OTHER, 5).await;
        trial.evidence.violations()
    })
    .await;
}

#[tokio::test]
async fn p8_only_committed_entries_are_applied() {
    is_needed(Promise::AppliesTheCommitted, "only what is committed is applied", async |broken| {
        let mut trial = Trial::start(broken, 3);
        trial.append(PEER, 1, EntryId::ZERO, 3, 1).await;
        trial.evidence.violations()
    })
    .await;
}

#[tokio::test]
async fn p8_a_log_is_compacted_only_once_its_snapshot_is_durable() {
    is_needed(Promise::KeepsStateBeforeCompaction, "the log's state is durable", async |broken| {
        let limits = Limits { entries_per_snapshot: 2, ..Limits::default() };
        let mut trial = Trial::start_with(broken, 3, limits);
        trial.append(PEER, 1, EntryId::ZERO, 1, 0).await;
        trial.solo.disk.stall();
        trial.append(PEER, 1, id(1, 1), 2, 3).await;
        let is_taken =
            || trial.solo.handle().metrics().contains("quorate_snapshots_total{node=\"1\"} 1\n");
        eventually("the node has a snapshot", async || is_taken().then_some(())).await;
        trial.check().await;
        // The protocol has compacted its log, so the snapshot must be on the disk.
        let status = trial.solo.handle().status().await.expect("the node runs");
        let states = trial.solo.disk.states();
        let covered =
            status.base == EntryId::ZERO || states.iter().any(|it| it.last == status.base);
        trial.evidence.require("the log's state is durable", covered, &status.base);
        trial.evidence.violations()
    })
    .await;
}

#[tokio::test]
async fn a_view_is_published_before_its_messages_are_sent() {
    is_needed(Promise::PublishesFirst, "PublishedFirst", async |broken| {
        let mut trial = Trial::start(broken, 3);
        trial.append(PEER, 1, EntryId::ZERO, 1, 0).await;
        // This reply waits for no write. Only the order of the effects makes the view come first.
        trial.append(PEER, 1, id(1, 1), 0, 1).await;
        trial.evidence.violations()
    })
    .await;
}

#[tokio::test]
async fn a_commit_is_published_before_it_is_applied() {
    is_needed(Promise::PublishesFirst, "readers saw the commit", async |broken| {
        let mut trial = Trial::start(broken, 3);
        trial.append(PEER, 1, EntryId::ZERO, 3, 0).await;
        trial.append(PEER, 1, id(1, 3), 0, 3).await;
        trial.evidence.violations()
    })
    .await;
}
