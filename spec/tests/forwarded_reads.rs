//! Reads at a follower, at a server without a leader, and at a leader that steps down (thesis §6.4,
//! rules R6 and R8).
#![allow(clippy::unwrap_used, missing_docs)]

use std::assert_matches;

use crate::common::cluster::Cluster;
use crate::common::reading::{leader, request, round_trip};
use crate::common::*;
use quorate_spec::{Body, Configuration, Effects, Refusal, RoleName};

/// The reason for which the only read in these effects failed.
fn failed(effects: &Effects) -> Option<Refusal> {
    assert!(effects.reads.len() <= 1, "{effects:?}");
    effects.reads.first().and_then(|read| read.outcome.err())
}

/// A follower of n2 in term 1. It has entry 1 and knows it to be committed.
fn follower() -> Server {
    let mut server = Setup { term: 1, log: vec![1], ..Setup::default() }.start();
    server.receive(2, 1, heartbeat(entry(1, 1), 1));
    server
}

fn says_read_index(outgoing: Option<quorate_spec::Outgoing>) -> bool {
    outgoing.is_some_and(|outgoing| matches!(outgoing.message.body, Body::ReadIndex { .. }))
}

// At a server that does not lead: rule R8.

/// Rule R8: "the follower would issue a request to the leader that just asked for a current
/// readIndex".
#[test]
fn a_follower_forwards_its_read_to_the_leader() {
    let mut server = follower();
    assert!(server.protocol.recipients(&server.node).is_empty());
    server.step(read(7));
    assert_eq!(server.protocol.recipients(&server.node), [n(2)]);
    assert!(server.next_deadline() <= server.now);
    assert_eq!(server.poll(3), None, "the follower asks only the leader");
    assert_eq!(request(&mut server, 2).body, read_index(7));
    let effects = server.receive(2, 1, read_index_reply(7, 5));
    assert_eq!(
        served(&effects),
        [(7, 5)],
        "the follower answers when it has applied entry 5 (rule R4)"
    );
    assert!(server.protocol.recipients(&server.node).is_empty());
}

#[test]
fn a_follower_repeats_a_forwarded_read_until_it_is_answered() {
    let mut server = follower();
    server.step(read(7));
    let asked = server.now;
    assert!(says_read_index(server.poll(2)));
    assert_eq!((server.poll(2), server.next_deadline()), (None, asked + HEARTBEAT));
    server.tick_at(asked + HEARTBEAT);
    assert!(says_read_index(server.poll(2)));
}

/// The follower asks the leader once for each read.
#[test]
fn a_follower_forwards_each_read_separately() {
    let mut server = follower();
    server.step(read(1));
    server.step(read(2));
    let asked: Vec<_> = server.poll_all(2).into_iter().map(|it| it.message.body).collect();
    assert_eq!(asked, [read_index(1), read_index(2)]);
    server.receive(2, 1, read_index_reply(2, 5));
    assert_eq!(server.node.forwards().len(), 1, "the other read still waits");
}

/// Rule R6: a leader that steps down may never answer.
#[test]
fn a_follower_forwards_waiting_reads_to_the_next_leader() {
    let mut server = follower();
    server.step(read(7));
    assert!(says_read_index(server.poll(2)));
    server.receive(3, 2, heartbeat(entry(1, 1), 1));
    assert!(server.next_deadline() <= server.now, "the follower asks at once");
    assert_eq!(server.protocol.recipients(&server.node), [n(3)]);
    assert_eq!(server.poll(2), None);
    assert_eq!(request(&mut server, 3).body, read_index(7));
}

/// The answer stays valid in later terms, because the leader confirmed it after the question
/// arrived.
#[test]
fn a_follower_accepts_a_late_answer_of_an_earlier_leader() {
    let mut server = follower();
    server.step(read(7));
    assert!(says_read_index(server.poll(2)));
    server.receive(3, 2, heartbeat(entry(1, 1), 1));
    assert_eq!(served(&server.receive(2, 1, read_index_reply(7, 5))), [(7, 5)]);
    assert_eq!(
        served(&server.receive(3, 2, read_index_reply(7, 9))),
        [],
        "a read is answered only once"
    );
}

/// Rule R7: a driver must not reuse a token after a restart. The second read would get the answer
/// to the first one, which is too old.
#[test]
fn a_token_reused_after_a_restart_gets_the_old_answer() {
    let mut server = follower();
    server.step(read(7));
    assert!(says_read_index(server.poll(2)));
    let now = server.now;
    server.crash(now);
    let late = read_index_reply(7, 5);
    assert_eq!(served(&server.receive(2, 1, late.clone())), [], "the read no longer waits");
    server.step(read(8));
    assert_eq!(served(&server.receive(2, 1, late.clone())), [], "the reply names another read");
    server.step(read(7));
    assert_eq!(
        served(&server.receive(2, 1, late)),
        [(7, 5)],
        "the read is answered at the index in the reply"
    );
}

/// No honest leader's log is that long.
#[test]
fn a_read_answer_with_an_impossible_index_is_refused() {
    let mut server = follower();
    server.step(read(7));
    let effects = server.receive(2, 1, read_index_reply(7, u64::MAX));
    assert!(refused(&effects, Refusal::Malformed) && server.node.forwards().len() == 1);
}

/// A candidate keeps the read until it wins the election or hears of a leader.
#[test]
fn a_candidates_read_waits_for_the_next_leader() {
    for wins in [true, false] {
        let mut server = Setup::default().start();
        server.be_candidate(&[2]);
        server.sync();
        server.step(read(7));
        assert!(!server.poll_all(2).iter().any(|it| it.message.body == read_index(7)));
        if wins {
            server.receive(2, 1, vote(true));
            assert_eq!((server.leadership().reads.len(), server.node.forwards().len()), (1, 0));
            server.sync();
            assert_eq!(served(&round_trip(&mut server, 2)), [(7, 1)]);
        } else {
            server.receive(3, 1, heartbeat(entry(0, 0), 0));
            assert_eq!(request(&mut server, 3).body, read_index(7));
        }
    }
}

/// Without a leader to ask, the reads make no request due.
#[test]
fn a_read_without_a_known_leader_sends_no_request() {
    let mut server = Setup::default().start();
    server.step(read(7));
    assert_eq!(server.next_deadline(), server.node.election_deadline().0);
    assert!(server.protocol.recipients(&server.node).is_empty());
}

/// Rule R8: the leader confirms a follower's read by a round, like its own reads.
#[test]
fn a_leader_answers_a_forwarded_read_after_a_round() {
    let mut server = leader();
    let effects = server.receive(3, 1, read_index(7));
    assert!(effects.send.is_empty() && effects.reads.is_empty());
    let effects = round_trip(&mut server, 2);
    assert_eq!((effects.send.len(), effects.reads.len()), (1, 0));
    assert_eq!(
        (effects.send[0].to, &effects.send[0].message.body),
        (n(3), &read_index_reply(7, 1))
    );
}

/// If a follower repeats its question while the read waits, the leader does not add a second read.
#[test]
fn a_repeated_forwarded_read_waits_only_once() {
    let mut server = leader();
    server.receive(3, 1, read_index(7));
    server.receive(3, 1, read_index(7));
    assert_eq!(server.leadership().reads.len(), 1);
    round_trip(&mut server, 2);
    server.receive(3, 1, read_index(7));
    assert_eq!(server.leadership().reads.len(), 1, "the reply may have been lost");
}

/// The server does not reply. The follower asks again once it hears of a leader.
#[test]
fn a_follower_does_not_answer_forwarded_reads() {
    let mut server = follower();
    let effects = server.receive(3, 1, read_index(7));
    assert!(refused(&effects, Refusal::NotLeader { leader: Some(n(2)) }));
    assert!(effects.send.is_empty() && server.node.forwards().is_empty());
}

// Reads when a leader steps down or crashes: rule R6.

/// Rule R6, bug F4: every waiting client gets an answer.
#[test]
fn waiting_reads_fail_when_the_leader_is_deposed() {
    let by_higher_term = |server: &mut Server| server.receive(3, 2, vote(false));
    let by_silence = |server: &mut Server| server.tick_at(server.now + E);
    for lose in [by_higher_term, by_silence] {
        let mut server = leader();
        server.step(read(7));
        server.receive(3, 1, read_index(8));
        let effects = lose(&mut server);
        assert_eq!(
            failed(&effects),
            Some(Refusal::LostLeadership),
            "the server fails its own read"
        );
        assert!(effects.send.is_empty(), "n3 asks again by itself");
    }
}

/// Rule R6: the reads also fail when the leader steps down because it was removed.
#[test]
fn waiting_reads_fail_when_the_leader_is_removed() {
    let mut server = leader();
    server.step(ask_for(&[2, 3], &[]));
    server.sync();
    [2, 3].iter().for_each(|peer| drop(round_trip(&mut server, *peer)));
    server.sync();
    server.step(read(7));
    server.receive(2, 1, accepted(3));
    assert!(server.node.is_leader(), "C_new is not committed");
    let committing = server.receive(3, 1, accepted(3));
    assert_eq!(server.role(), RoleName::Follower);
    assert_eq!(failed(&committing), Some(Refusal::LostLeadership));
}

/// Thesis §6.4, claim LinearizableRead: a write has been acknowledged on the other side of the
/// partition, so the old leader must not answer.
#[test]
fn an_isolated_leader_serves_no_read() {
    let mut cluster = Cluster::new(5, params());
    let old = cluster.elect();
    cluster.isolate(old);
    cluster.step(old, read(7));
    cluster.run(5 * E);
    let new = cluster.leader().unwrap();
    assert_ne!(new, old);
    cluster.propose();
    assert_eq!(cluster.answers, [(old, 7, Err(Refusal::LostLeadership))]);
    cluster.step(old, read(8));
    cluster.heal();
    cluster.run(2 * HEARTBEAT);
    let commit = cluster.at(new).commit();
    assert_eq!(
        cluster.answers.last(),
        Some(&(old, 8, Ok(commit))),
        "the new leader answers the read"
    );
}

/// Claim ReadProgress: every server answers its read, even if the first messages are lost.
#[test]
fn every_server_in_a_cluster_serves_reads() {
    let mut cluster = Cluster::new(5, params());
    let leader = cluster.elect();
    cluster.propose();
    for id in cluster.ids() {
        cluster.step(id, read(7));
    }
    cluster.run(HEARTBEAT);
    let mut answers = cluster.answers.clone();
    answers.sort_by_key(|(id, ..)| *id);
    let commit = cluster.at(leader).commit();
    assert_eq!(answers, (1..=5).map(|id| (id, 7, Ok(commit))).collect::<Vec<_>>());
}

/// Claim ReadProgress: a read that arrives before the first election waits for a leader.
#[test]
fn a_read_before_the_first_election_waits_for_a_leader() {
    let mut cluster = Cluster::new(3, params());
    for id in cluster.ids() {
        cluster.step(id, read(7));
    }
    assert!(cluster.answers.is_empty());
    cluster.elect();
    let mut answered: Vec<u64> = cluster.answers.iter().map(|(id, ..)| *id).collect();
    answered.sort_unstable();
    assert_eq!(answered, [1, 2, 3]);
    assert!(cluster.answers.iter().all(|(.., outcome)| *outcome == Ok(1)));
}

/// A read is served when its server has applied the read's index. The leader therefore sends its commit
/// index to the server that forwarded the read, voter or learner, without waiting for a heartbeat.
#[test]
fn a_server_that_forwards_a_read_learns_the_commit_index_at_once() {
    let learners = voters(&[4]).voters;
    let configuration = Configuration { learners, ..voters(&[1, 2, 3]) };
    let mut server = Setup { configuration, ..Setup::default() }.lead(&[2, 3]);
    for peer in [2, 3, 4] {
        round_trip(&mut server, peer);
    }
    assert_eq!(server.commit(), 1);
    for reader in [3, 4] {
        assert_eq!(server.poll(reader), None, "no heartbeat is due");
        server.receive(reader, 1, read_index(7));
        let body = request(&mut server, reader).body;
        assert_matches!(body, Body::AppendEntries { leader_commit, .. } if leader_commit.0 == 1);
    }
}
