//! Which server a leader tells to campaign, and when (thesis §3.10).

use crate::common::reading::{leader, leader_of, request};
use crate::common::*;
use quorate_spec::{Body, Input};

#[test]
fn the_successor_gets_a_timeout_now_and_a_heartbeat_as_soon_as_it_catches_up() {
    let mut server = leader();
    server.step(Input::Propose { count: 2 });
    server.sync();
    server.receive(3, 1, accepted(3));
    server.step(Input::TransferLeadership(n(2)));
    server.poll_all(2);
    server.receive(2, 1, accepted(2));
    assert_eq!(server.poll(2), None);
    server.receive(2, 1, accepted(3));
    assert_eq!(request(&mut server, 2).body, Body::TimeoutNow);
    assert_eq!(request(&mut server, 2).body, heartbeat(entry(3, 1), 3));
}

#[test]
fn a_removed_leader_passes_over_a_successor_that_lacks_entries() {
    let mut server = leader_of(voters(&[1, 2, 3, 4]), &[2, 3]);
    server.step(ask_for(&[2, 3, 4], &[]));
    server.step(Input::TransferLeadership(n(4)));
    for (peer, index) in [(2, 2), (3, 2), (2, 3)] {
        server.sync();
        server.receive(peer, 1, accepted(index));
    }
    assert_eq!(server.answer(3, 1, accepted(3)).body, Body::TimeoutNow);
}

#[test]
fn a_removed_leader_passes_over_a_successor_that_has_become_a_learner() {
    let mut server = leader();
    server.step(ask_for(&[2, 4], &[3]));
    assert_eq!(server.step(Input::TransferLeadership(n(3))).refused, []);

    // Entry 2 has the target, entry 3 the joint configuration, and entry 4 the new members.
    for (peer, index) in [(2, 2), (4, 2), (2, 3), (4, 3), (3, 4), (2, 4)] {
        server.sync();
        server.receive(peer, 1, accepted(index));
    }
    assert_eq!(sent(&server.receive(4, 1, accepted(4))), [(4, Body::TimeoutNow)]);
}

#[test]
fn a_repeated_acknowledgement_of_the_successor_causes_no_request() {
    let mut server = leader();
    server.step(Input::TransferLeadership(n(2)));
    server.poll_all(2);

    server.receive(2, 1, accepted(1));
    assert_eq!(server.poll(2), None);
}

#[test]
fn another_follower_that_catches_up_during_a_transfer_gets_no_early_heartbeat() {
    let mut server = leader();
    // The leader's write stays pending, so there is no commit to announce.
    server.step(Input::Propose { count: 1 });
    server.step(Input::TransferLeadership(n(2)));
    server.poll_all(3);

    server.receive(3, 1, accepted(2));
    assert_eq!(server.poll(3), None);
}
