//! Reads at every level: when they are served, when they wait, and when they fail.

use std::pin::pin;

use quorate::{Limits, ReadError, ReadLevel, Stopped};
use quorate_spec::message::Kind;
use quorate_spec::{
    AppendOutcome, Body, Entries, EntryId, Index, NodeId, Refusal, Stamp, Term, Token,
};
use tokio::task::JoinSet;

use crate::lab::{Lab, Recorder, commands, eventually, params, soon};
use crate::solo::{ME, Sent, Solo, append, heartbeat, id, record};

const PEER: NodeId = NodeId(2);
const OTHER: NodeId = NodeId(3);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_read_after_a_write_sees_it_on_every_node() {
    let lab = Lab::start(81);
    lab.leader().await;
    for (round, command) in commands("seen", 30).into_iter().enumerate() {
        let written = lab.propose(&command).await.index;
        let level = [ReadLevel::ReadIndex, ReadLevel::Lease][round % 2];
        for node in (1..=3).map(NodeId) {
            assert!(lab.read(node, level).await >= written, "{level:?} on n{node}");
            assert!(lab.machine(node).commands().contains(&command), "{level:?} on n{node}");
            let stale = lab.read(node, ReadLevel::Stale).await;
            assert!(stale >= written, "n{node} has applied the command");
        }
    }
    lab.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stale_read_returns_the_local_applied_state() {
    let machine = Recorder::default();
    let mut solo = Solo::start(3, Limits::default(), machine.clone());
    assert_eq!(solo.handle().read(ReadLevel::Stale).await, Ok(Index(0)));
    solo.say(PEER, 1, append(1, 2), vec![record(1, 1), record(1, 2)]).await;
    solo.next_to(PEER, Kind::AppendAccepted).await;
    solo.say(PEER, 1, heartbeat(id(1, 2)), Vec::new()).await;
    solo.status("the node has applied both entries", |status| status.applied == Index(2)).await;
    assert_eq!(solo.handle().read(ReadLevel::Stale).await, Ok(Index(2)));
    assert_eq!(machine.applied().len(), 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_read_needs_quorum_answers_to_requests_sent_after_it() {
    let mut solo = Solo::start(3, Limits::default(), Recorder::default());
    let before = solo.lead_by(PEER).await;
    let read = solo.read(ReadLevel::ReadIndex);
    let after = next_round(&mut solo, 1).await;
    // The peer repeats an older answer, to a request from before the read.
    solo.accept(&before, 1).await;
    solo.accept(&before, 1).await;
    solo.status("the read waits", |status| status.waiting_reads == 1).await;
    assert!(!read.is_finished());
    solo.accept(&after, 1).await;
    assert_eq!(
        soon("the read is served", read).await.expect("the task does not panic"),
        Ok(Index(1))
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_single_voter_serves_reads_without_peers() {
    let solo = Solo::start(1, Limits::default(), Recorder::default());
    solo.lead().await;
    let written = solo.handle().propose(&b"first"[..]).await.expect("the node leads");
    assert_eq!(solo.handle().read(ReadLevel::ReadIndex).await, Ok(written.entry.index));
}

// Uses one thread, so that all reads are queued before the node looks at the queue.
#[tokio::test]
async fn concurrent_reads_share_one_round() {
    let mut solo = Solo::start(3, Limits::default(), Recorder::default());
    solo.lead_by(PEER).await;
    let mut reads = JoinSet::new();
    for _ in 0..100 {
        let handle = solo.handle().clone();
        reads.spawn(async move { handle.read(ReadLevel::ReadIndex).await });
    }
    let asked = next_round(&mut solo, 1).await;
    let status = solo.handle().status().await.expect("the node runs");
    assert_eq!(status.waiting_reads, 100);
    solo.accept(&asked, 1).await;
    let served = soon("one reply serves all reads", reads.join_all()).await;
    assert_eq!(served, vec![Ok(Index(1)); 100]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_serves_a_read_once_it_has_applied_the_leaders_index() {
    let machine = Recorder::default();
    let mut solo = Solo::start(3, Limits::default(), machine.clone());
    solo.say(PEER, 1, append(1, 1), vec![record(1, 1)]).await;
    let read = solo.read(ReadLevel::ReadIndex);
    let token = asked_of(&mut solo, PEER).await;
    let reply = Body::ReadIndexReply { token, index: Index(1) };
    solo.say(PEER, 1, reply, Vec::new()).await;
    solo.status("the answer has come", |status| status.waiting_reads == 0).await;
    assert!(!read.is_finished(), "the entry is not committed on this node");
    solo.say(PEER, 1, heartbeat(id(1, 1)), Vec::new()).await;
    assert_eq!(
        soon("the read is served", read).await.expect("the task does not panic"),
        Ok(Index(1))
    );
    assert_eq!(machine.applied().len(), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_read_waits_until_a_leader_is_known() {
    let mut solo = Solo::start(3, Limits::default(), Recorder::default());
    let read = solo.read(ReadLevel::Lease);
    solo.status("the read waits", |status| status.waiting_reads == 1).await;
    solo.say(PEER, 1, heartbeat(EntryId::ZERO), Vec::new()).await;
    let token = asked_of(&mut solo, PEER).await;
    // The node repeats its question to the current leader until a leader answers.
    solo.clock.advance(params().heartbeat_interval);
    assert_eq!(asked_of(&mut solo, PEER).await, token);
    solo.say(OTHER, 2, heartbeat(EntryId::ZERO), Vec::new()).await;
    assert_eq!(asked_of(&mut solo, OTHER).await, token);
    solo.say(OTHER, 2, Body::ReadIndexReply { token, index: Index(0) }, Vec::new()).await;
    assert_eq!(
        soon("the read is served", read).await.expect("the task does not panic"),
        Ok(Index(0))
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_dropped_read_makes_room_for_another() {
    let limits = Limits { waiting_reads: 1, ..Limits::default() };
    let solo = Solo::start(3, limits, Recorder::default());
    for _ in 0..3 {
        let handle = solo.handle();
        {
            let mut waiting = pin!(handle.read(ReadLevel::ReadIndex));
            tokio::select! {
                biased;
                served = &mut waiting => panic!("no node leads, but the read was served: {served:?}"),
                _ = solo.status("the read waits", |status| status.waiting_reads == 1) => {}
            }
            assert_eq!(handle.read(ReadLevel::Lease).await, Err(ReadError::Overloaded));
            assert_eq!(
                handle.read(ReadLevel::Stale).await,
                Ok(Index(0)),
                "a stale read never waits"
            );
        }
        solo.status("the read is cancelled", |status| status.waiting_reads == 0).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_reads_of_a_deposed_leader_fail_with_the_advice_to_retry() {
    let mut solo = Solo::start(3, Limits::default(), Recorder::default());
    solo.lead_by(PEER).await;
    let read = solo.read(ReadLevel::ReadIndex);
    next_round(&mut solo, 1).await;
    solo.say(OTHER, 2, heartbeat(id(1, 1)), Vec::new()).await;
    let failed = soon("the read fails", read).await.expect("the task does not panic");
    assert_eq!(failed, Err(ReadError::Refused(Refusal::LostLeadership)));
    let error = failed.map(|_| String::new()).unwrap_or_else(|error| error.to_string());
    assert!(error.contains("send the read again"), "{error}");
    let again = solo.read(ReadLevel::ReadIndex);
    let token = asked_of(&mut solo, OTHER).await;
    solo.say(OTHER, 2, Body::ReadIndexReply { token, index: Index(1) }, Vec::new()).await;
    assert_eq!(
        soon("the read is served", again).await.expect("the task does not panic"),
        Ok(Index(1))
    );
}

/// A new leader is replaced before its no-op is committed. The next leader's log is shorter, and
/// may never have an entry at that index. So no read may wait for this index.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_read_fails_when_the_leaders_first_entry_is_overwritten() {
    let mut solo = Solo::start(3, Limits::default(), Recorder::default());
    solo.say(PEER, 1, append(1, 2), vec![record(1, 1), record(1, 2)]).await;
    solo.next_to(PEER, Kind::AppendAccepted).await;
    solo.be_elected_by(PEER).await;
    let read = solo.read(ReadLevel::ReadIndex);
    let asked = next_round(&mut solo, 1).await;
    let conflict = AppendOutcome::Conflict { prev_index: Index(2), hint: EntryId::ZERO };
    solo.answer(&asked, Body::AppendEntriesReply(conflict)).await;
    solo.next_to(PEER, Kind::AppendEntries).await;
    assert!(
        !read.is_finished(),
        "the read waits for the leader's first entry, which is not committed"
    );

    let shorter = Body::AppendEntries {
        prev: EntryId::ZERO,
        entries: Entries::of_term(Index(0), Term(3), 1),
        leader_commit: Index(1),
    };
    solo.say(OTHER, 3, shorter, vec![record(3, 1)]).await;
    let failed = soon("the read fails", read).await.expect("the task does not panic");
    assert_eq!(failed, Err(ReadError::Refused(Refusal::LostLeadership)));
    let again = solo.read(ReadLevel::ReadIndex);
    let token = asked_of(&mut solo, OTHER).await;
    solo.say(OTHER, 3, Body::ReadIndexReply { token, index: Index(1) }, Vec::new()).await;
    assert_eq!(
        soon("the read is served", again).await.expect("the task does not panic"),
        Ok(Index(1))
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_late_answer_from_before_a_restart_serves_no_new_read() {
    let mut solo = Solo::start(3, Limits::default(), Recorder::default());
    solo.say(PEER, 1, heartbeat(EntryId::ZERO), Vec::new()).await;
    solo.next_to(PEER, Kind::AppendAccepted).await;
    let lost = solo.read(ReadLevel::ReadIndex);
    let first = asked_of(&mut solo, PEER).await;
    let Solo { node, disk, .. } = solo;
    node.kill().await;
    assert_eq!(lost.await.expect("the task does not panic"), Err(ReadError::Stopped(Stopped)));

    let mut solo = Solo::start_on(disk, params(), Limits::default(), Recorder::default());
    solo.say(PEER, 1, heartbeat(EntryId::ZERO), Vec::new()).await;
    let for_stale_reads = asked_of(&mut solo, PEER).await;
    assert_ne!(for_stale_reads, first);
    let read = solo.read(ReadLevel::ReadIndex);
    let second = asked_of(&mut solo, PEER).await;
    // This answer is older than the current read, so it may miss a write that the read has to see.
    let late = Body::ReadIndexReply { token: first, index: Index(0) };
    solo.say(PEER, 1, late, Vec::new()).await;
    solo.say(PEER, 1, Body::ReadIndexReply { token: second, index: Index(1) }, Vec::new()).await;
    solo.say(PEER, 1, append(1, 1), vec![record(1, 1)]).await;
    solo.say(PEER, 1, heartbeat(id(1, 1)), Vec::new()).await;
    assert_eq!(
        soon("the read is served", read).await.expect("the task does not panic"),
        Ok(Index(1))
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stopped_node_serves_no_read() {
    let solo = Solo::start(1, Limits::default(), Recorder::default());
    solo.lead().await;
    let handle = solo.handle().clone();
    solo.node.shutdown().await;
    for level in [ReadLevel::ReadIndex, ReadLevel::Lease, ReadLevel::Stale] {
        assert_eq!(handle.read(level).await, Err(ReadError::Stopped(Stopped)), "{level:?}");
    }
}

/// Clients get their answers when the entry is applied. The node reads the entry from its storage
/// for that, which the test can observe.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_commit_is_visible_to_readers_before_it_is_acknowledged() {
    let solo = Solo::start(1, Limits::default(), Recorder::default());
    solo.lead().await;
    for command in commands("published", 20) {
        solo.handle().propose(command).await.expect("the node leads");
    }
    let read = solo.storage.read();
    assert_eq!(read.iter().filter(|(id, _)| id.index > Index(1)).count(), 20);
    for (id, shown) in read {
        assert!(shown >= id.index, "{id:?} reaches the state machine while readers see {shown:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restarted_node_serves_no_stale_read() {
    let mut lab = Lab::start(82);
    for round in 0..4 {
        let (leader, _) = lab.leader().await;
        lab.propose(format!("before-{round}").as_bytes()).await;
        lab.cluster.kill(leader).await;
        let written = lab.propose(format!("meanwhile-{round}").as_bytes()).await.index;
        lab.start_node(leader);
        assert_eq!(lab.view(leader).lease_until, None);
        let level = [ReadLevel::Lease, ReadLevel::ReadIndex][round % 2];
        assert!(lab.read(leader, level).await >= written, "{level:?}");
        let seen = lab.machine(leader).commands();
        assert!(seen.contains(&format!("meanwhile-{round}").into_bytes()));
    }
    lab.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reads_succeed_on_a_lossy_network() {
    let lab = Lab::start(83);
    lab.leader().await;
    lab.cluster.network().lose(20);
    for command in commands("lossy", 10) {
        let written = lab.propose(&command).await.index;
        for node in (1..=3).map(NodeId) {
            assert!(lab.read(node, ReadLevel::ReadIndex).await >= written);
        }
    }
    lab.cluster.network().lose(0);
    let leads = eventually("a node leads", async || lab.view(ME).leader).await;
    assert!(leads.0 <= 3);
    lab.finish().await;
}

/// The leader's next request to the peer in this round of reads.
async fn next_round(solo: &mut Solo, round: u64) -> Sent {
    loop {
        let sent = solo.next_to(PEER, Kind::AppendEntries).await;
        let Stamp { round: of, .. } = sent.packet.envelope.message.stamp;
        if of == round {
            return sent;
        }
    }
}

/// The token of the next read request that the node sends to this leader.
async fn asked_of(solo: &mut Solo, leader: NodeId) -> Token {
    match solo.next_to(leader, Kind::ReadIndex).await.packet.envelope.message.body {
        Body::ReadIndex { token } => token,
        other => unreachable!("it is of that kind: {other:?}"),
    }
}
