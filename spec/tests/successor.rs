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
