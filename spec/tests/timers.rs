//! When a server restarts its election timer, and when it needs its driver next.

use quorate_spec::{Body, Input, Instant};

use crate::common::reading::leader;
use crate::common::*;

#[track_caller]
fn assert_timer_starts_now(server: &Server) {
    assert_eq!(server.node.election_deadline(), Instant(server.now + E + server.draw));
}

#[test]
fn a_requested_campaign_gets_a_whole_election_timeout() {
    let mut server = Setup::default().start();
    server.step(Input::Campaign);
    assert_timer_starts_now(&server);
}

#[test]
fn the_campaign_of_a_successor_gets_a_whole_election_timeout() {
    let mut server = Setup { term: 1, ..Setup::default() }.start();
    server.receive(2, 1, Body::TimeoutNow);
    assert_timer_starts_now(&server);
}

#[test]
fn a_deposed_leader_waits_a_whole_election_timeout() {
    let mut server = leader();
    server.receive(2, 2, stale());
    assert_timer_starts_now(&server);
}

#[test]
fn a_new_read_is_due_at_once_while_an_earlier_read_waits_for_its_retry() {
    let mut server = Setup::default().start();
    server.hear_leader(2, 1);
    server.step(read(1));
    server.poll_all(2);

    server.step(read(2));
    assert_eq!(server.next_deadline(), 0);
}

#[test]
fn a_candidate_wakes_for_the_earliest_retry_to_a_voter_that_has_not_granted() {
    let mut server = Setup { configuration: voters(&[1, 2, 3, 4]), ..Setup::default() }.start();
    server.be_candidate(&[2, 3]);
    let start = server.now;
    for peer in [2, 3, 4] {
        server.now = start + peer;
        server.poll_all(peer);
    }

    server.receive(2, 1, vote(true));
    assert_eq!(server.next_deadline(), start + 3 + HEARTBEAT);
}

#[test]
fn the_horizon_of_a_follower_is_its_election_deadline() {
    let Server { protocol, node, now, .. } = Setup::default().start();
    assert_eq!(protocol.horizon(&node, Instant(now)), node.election_deadline());
}

#[test]
fn the_horizon_of_a_leader_is_one_election_timeout_away() {
    let Server { protocol, node, now, .. } = leader();
    assert_eq!(protocol.horizon(&node, Instant(now)), Instant(now + E));
}
