//! What a leader sends in one request, and which entries it reads for that.

use std::sync::atomic::Ordering;

use quorate::Limits;
use quorate::transport::Packet;
use quorate_spec::message::Kind;
use quorate_spec::{AppendOutcome, Body, EntryId, Index, NodeId};

use crate::lab::{Recorder, params};
use crate::solo::Solo;

const PEER: NodeId = NodeId(2);

/// A request has room for two commands of four bytes. Each command has one more byte, for its kind.
fn narrow() -> Limits {
    Limits { bytes_per_request: 10, ..Limits::default() }
}

/// Lets the leader accept these commands, and waits until they are durable.
async fn take(solo: &Solo, commands: &[&'static [u8]]) {
    let last = solo.handle().status().await.expect("the node runs").last.index;
    for (at, command) in (1..).zip(commands) {
        let (handle, command) = (solo.handle().clone(), *command);
        // The proposal waits for its commit, which may never happen.
        tokio::spawn(async move { handle.propose(command).await });
        let written = Index(last.0 + at);
        solo.status("it is written", |status| status.durable_index == written).await;
    }
}

async fn acknowledge(solo: &Solo, match_index: u64) {
    let accepted = AppendOutcome::Accepted { match_index: Index(match_index) };
    solo.say(PEER, 1, Body::AppendEntriesReply(accepted), Vec::new()).await;
}

/// The indices of the entries in the next request with entries to the peer.
async fn next_entries(solo: &mut Solo) -> Vec<u64> {
    loop {
        let Packet { envelope, records, .. } = solo.next_sent().await.packet;
        if envelope.to == PEER && !records.is_empty() {
            return records.iter().map(|record| record.id.index.0).collect();
        }
    }
}

fn indices(ids: &[EntryId]) -> Vec<u64> {
    ids.iter().map(|id| id.index.0).collect()
}

/// The leader only reads entries that it can send. So a follower that does not answer causes no
/// reads.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_reads_only_the_entries_that_it_can_send() {
    let mut solo = Solo::start(3, narrow(), Recorder::default());
    solo.be_elected_by(PEER).await;
    assert_eq!(indices(&solo.reads()), [1; 2], "the node reads its first entry once for each peer");
    take(&solo, &[b"1234", b"5678", b"9"]).await;
    assert_eq!(solo.reads(), [], "no peer has answered, so the node sends nothing");
    assert_eq!(next_entries(&mut solo).await, [1]);

    acknowledge(&solo, 1).await;
    assert_eq!(
        next_entries(&mut solo).await,
        [2, 3],
        "the next entry is too long for this request"
    );
    assert_eq!(next_entries(&mut solo).await, [4]);
    solo.status("the node applies its first entry", |status| status.applied == Index(1)).await;
    let (applied, first, second) = (vec![1], vec![2, 3, 4], vec![4]);
    assert_eq!(indices(&solo.reads()), [applied, first, second].concat());

    acknowledge(&solo, 3).await;
    solo.status("the node applies two commands", |status| status.applied == Index(3)).await;
    assert_eq!(
        indices(&solo.reads()),
        [2, 3],
        "the node reads the entries to apply them, because both were sent before"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_long_command_is_sent_alone() {
    let mut solo = Solo::start(3, narrow(), Recorder::default());
    solo.be_elected_by(PEER).await;
    take(&solo, &[b"1", b"far more than eight bytes", b"2", b"3"]).await;
    assert_eq!(next_entries(&mut solo).await, [1]);
    acknowledge(&solo, 1).await;
    for entries in [&[2][..], &[3], &[4, 5]] {
        assert_eq!(next_entries(&mut solo).await, entries);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_congested_link_gets_only_heartbeats_until_it_is_free() {
    let mut solo = Solo::start(3, Limits::default(), Recorder::default());
    solo.lead_by(PEER).await;
    solo.is_congested.store(true, Ordering::SeqCst);
    take(&solo, &[b"1"]).await;
    solo.clock.advance(params().heartbeat_interval);
    let heartbeat = solo.next_to(PEER, Kind::AppendEntries).await;
    assert_eq!(heartbeat.packet.records, []);
    solo.is_congested.store(false, Ordering::SeqCst);
    solo.accept(&heartbeat, 1).await;
    assert_eq!(next_entries(&mut solo).await, [2]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_room_for_entries_only_heartbeats_are_sent() {
    let none = Limits { entries_per_request: 0, ..Limits::default() };
    let mut solo = Solo::start(3, none, Recorder::default());
    solo.be_elected_by(PEER).await;
    for _ in 0..2 {
        let sent = loop {
            let sent = solo.next_sent().await;
            if sent.kind() == Kind::AppendEntries {
                break sent;
            }
        };
        assert_eq!(sent.packet.records, []);
    }
    assert_eq!(solo.reads(), []);
}

/// A new request after each denial would keep both nodes busy for good.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_that_denies_its_acknowledgement_gets_no_more_requests_and_is_named() {
    let mut solo = Solo::start(3, Limits::default(), Recorder::default());
    solo.be_elected_by(PEER).await;
    acknowledge(&solo, 1).await;
    solo.status("it is committed", |status| status.commit_index == Index(1)).await;
    take(&solo, &[b"1234"]).await;
    let lacks = |index| {
        let (prev_index, hint) = (Index(index), EntryId::ZERO);
        Body::AppendEntriesReply(AppendOutcome::Conflict { prev_index, hint })
    };
    solo.say(PEER, 1, lacks(2), Vec::new()).await;
    solo.settle().await;
    solo.reads();
    solo.say(PEER, 1, lacks(1), Vec::new()).await;
    solo.settle().await;
    assert_eq!(solo.reads(), [], "the leader does not send entry 2 again");
    assert!(solo.handle().old_copies().is_empty(), "one denial may be a late answer");

    let accepted = Body::AppendEntriesReply(AppendOutcome::Accepted { match_index: Index(1) });
    for _ in 0..2 * params().election_timeout.0 / params().heartbeat_interval.0 {
        solo.say(NodeId(3), 1, accepted.clone(), Vec::new()).await;
        solo.say(PEER, 1, lacks(1), Vec::new()).await;
        solo.settle().await;
        solo.clock.advance(params().heartbeat_interval);
    }
    assert_eq!(solo.handle().old_copies(), [PEER].into());
}
