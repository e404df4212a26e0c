//! A protection that is switched off has no effect, and keeps no state that a model would have to explore.

use quorate_spec::{Input, Instant, RoleName};

use crate::common::*;

fn naive() -> Setup {
    Setup { params: params().naive(), ..Setup::default() }
}

fn naive_leader() -> Server {
    let mut server = naive().start();
    server.time_out();
    server.sync();
    server.receive(2, 1, vote(true));
    assert_eq!(server.role(), RoleName::Leader);
    server
}

#[test]
fn without_stickiness_a_restart_promises_nothing() {
    assert_eq!(naive().restart().node.promised_until(), Instant(0));
}

#[test]
fn without_stickiness_a_follower_promises_its_leader_nothing() {
    let mut server = naive().start();
    let before = server.node.promised_until();
    server.hear_leader(2, 1);
    assert_eq!(server.node.promised_until(), before);
}

#[test]
fn without_stickiness_a_promise_does_not_prevent_a_campaign() {
    let mut server = Setup::default().restart();
    server.protocol.params.stickiness = false;
    server.step(Input::Campaign);
    assert_eq!(server.role(), RoleName::PreCandidate);
}

#[test]
fn without_stickiness_a_leader_votes_for_a_later_candidate() {
    assert!(naive_leader().votes_for(2, 2, entry(1, 1)));
}

#[test]
fn without_check_quorum_a_leaders_write_has_no_deadline() {
    let mut server = naive_leader();
    server.step(Input::Propose { count: 1 });
    assert_eq!(server.node.disk_due_by(), None);
}

#[test]
fn without_check_quorum_a_leader_notes_no_contact() {
    let mut server = naive_leader();
    server.receive(2, 1, accepted(1));
    assert_eq!(server.progress(2).last_contact, None);
}
