//! The loss of a leader's process: who campaigns when, and which part of the promise stays (rules L14, L15).
#![allow(clippy::unwrap_used, missing_docs)]

use crate::common::cluster::Cluster;
use crate::common::*;
use quorate_spec::{
    Configuration, Duration, Envelope, Input, Instant, Message, Params, Refusal, RoleName, Stamp,
    Term,
};

pub(crate) fn lost(leader: u64, term: u64) -> Input {
    Input::LeaderLost { leader: n(leader), term: Term(term) }
}

fn with_lease() -> Params {
    params().with_lease(0, Duration(0))
}

/// A heartbeat of n2, which leads term 1 with a lease.
pub(crate) fn timed_heartbeat() -> Input {
    let stamp = Stamp { round: 0, sent: Some(Instant(7)) };
    let message = Message { term: Term(1), stamp, body: heartbeat(entry(0, 0), 0) };
    Input::Receive(Envelope { from: n(2), to: n(1), message })
}

/// Tells these servers that the present leader is gone.
fn tell(cluster: &mut Cluster, servers: &[u64]) {
    let leader = cluster.leader().unwrap();
    let term = cluster.at(leader).term();
    for id in servers {
        cluster.step(*id, lost(leader, term));
    }
}

/// A cluster that n1 has led for an election timeout.
fn settled(size: u64, params: Params) -> Cluster {
    let mut cluster = Cluster::new(size, params);
    assert_eq!(cluster.elect(), 1);
    cluster.run(E);
    cluster
}

#[test]
fn without_a_lease_the_promise_ends_with_the_leader() {
    // The follower's own setting says nothing about its leader.
    for params in [params(), with_lease()] {
        let mut server = Setup { params, ..Setup::default() }.start();
        server.hear_leader(2, 1);
        assert!(!server.pre_votes_for(3, 1, entry(0, 0)));

        server.step(lost(2, 1));
        assert_eq!(server.node.leader(), None);
        assert!(server.pre_votes_for(3, 1, entry(0, 0)));
        assert!(server.votes_for(3, 2, entry(0, 0)));
    }
}

#[test]
fn a_request_with_a_time_keeps_the_whole_promise() {
    for params in [params(), with_lease()] {
        let mut server = Setup { params, ..Setup::default() }.start();
        server.step(timed_heartbeat());
        let end = server.now + E;

        server.step(lost(2, 1));
        assert_eq!(server.node.promised_until(), Instant(end));
        server.now = end - 1;
        assert!(!server.votes_for(3, 2, entry(0, 0)));
        server.now = end;
        assert!(server.votes_for(3, 2, entry(0, 0)));
    }
}

/// Even a leader with a lease sends some requests without a time, such as a snapshot for a repair.
#[test]
fn a_later_request_without_a_time_does_not_free_the_leased_part() {
    let mut server = Setup::default().start();
    server.step(timed_heartbeat());
    let end = server.now + E;

    server.now += HEARTBEAT;
    server.hear_leader(2, 1);
    assert_eq!(server.node.promised_until(), Instant(end + HEARTBEAT));
    server.step(lost(2, 1));
    assert_eq!(server.node.promised_until(), Instant(end));
}

#[test]
fn the_promise_of_a_restart_stays_whole() {
    let mut server = Setup::default().restart();
    server.now = HEARTBEAT;
    server.hear_leader(2, 1);

    server.step(lost(2, 1));
    assert_eq!(server.node.promised_until(), Instant(E));
    assert!(server.node.election_deadline() >= Instant(E));
}

#[test]
fn only_a_follower_of_that_leader_and_term_obeys() {
    let mut follower = Setup::default().start();
    follower.hear_leader(2, 2);
    let leader = Setup::default().lead(&[2]);

    for (mut server, input) in
        [(follower.clone(), lost(3, 2)), (follower, lost(2, 1)), (leader, lost(1, 1))]
    {
        let before = server.node.clone();
        assert_eq!(server.step(input).refused, [Refusal::NotInThatRole]);
        assert_eq!(server.node, before);
    }
}

#[test]
fn the_next_request_renews_the_promise_after_false_news() {
    let mut server = Setup::default().start();
    server.hear_leader(2, 1);
    server.step(lost(2, 1));

    server.hear_leader(2, 1);
    assert_eq!(server.node.promised_until(), Instant(server.now + E));
    assert!(server.node.election_deadline() >= Instant(server.now + E));
}

#[test]
fn voters_take_turns_and_a_learner_keeps_its_timer() {
    let members = Configuration { learners: voters(&[6]).voters, ..voters(&[1, 2, 3, 4, 5]) };
    let waits = [1, 3, 4, 5, 6].map(|id| {
        let mut server = Setup { id, configuration: members.clone(), ..Setup::default() }.start();
        server.hear_leader(2, 1);
        let before = server.next_deadline();

        server.step(lost(2, 1));
        (server.next_deadline() != before).then(|| server.next_deadline() - server.now)
    });
    assert_eq!(waits, [Some(1), Some(7), Some(13), Some(19), None]);
}

#[test]
fn the_first_voter_replaces_a_lost_leader_in_one_election() {
    for size in [3, 5, 7] {
        let mut cluster = settled(size, params());
        cluster.isolate(1);
        tell(&mut cluster, &Vec::from_iter(2..=size));

        cluster.run(HEARTBEAT / 10);
        assert_eq!((cluster.leader(), cluster.at(2).term()), (Some(2), 2));
    }
}

#[test]
fn the_second_voter_wins_if_the_first_lacks_an_entry() {
    let mut cluster = settled(3, params());
    cluster.cut.insert((1, 2));
    cluster.propose();
    cluster.isolate(1);
    tell(&mut cluster, &[2, 3]);

    cluster.run(HEARTBEAT);
    assert_eq!((cluster.leader(), cluster.at(3).term()), (Some(3), 2));
}

#[test]
fn a_minority_with_false_news_deposes_no_leader() {
    let mut cluster = settled(5, params());
    for _ in 0..3 * E {
        tell(&mut cluster, &[2, 3]);
        cluster.run(1);
    }

    assert_eq!(cluster.at(1).role(), RoleName::Leader);
    assert!(cluster.servers.values().all(|server| server.term() == 1));
}

/// The cluster checks the claim LeaseExclusive after each step.
#[test]
fn nobody_is_elected_during_the_lease_of_a_leader_that_all_believe_gone() {
    let mut cluster = settled(3, with_lease());
    let until = cluster.at(1).read_view().lease_until.unwrap();
    cluster.isolate(1);
    tell(&mut cluster, &[2, 3]);

    cluster.run(until.0 - cluster.now - 1);
    assert_eq!(cluster.at(2).term(), 1);
    cluster.run(HEARTBEAT);
    assert_eq!(cluster.leader(), Some(2));
}
