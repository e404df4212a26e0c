//! What a leader sends to a removed server that still asks for pre-votes (thesis §4.2.3).

use quorate_spec::{Body, Index, Input, Kind};

use crate::common::reading::leader;
use crate::common::*;

/// A leader whose entry 3 removes n3. That entry is not committed yet.
fn removing_leader() -> Server {
    let mut server = leader();
    server.step(ask_for(&[1, 2], &[]));
    server.sync();
    server.receive(2, 1, accepted(2));
    server.sync();
    server
}

fn dismissal(server: &mut Server) -> Option<Body> {
    let effects = server.receive(3, 1, pre_vote(entry(1, 1), 7));
    let mut bodies = effects.send.into_iter().map(|it| it.message.body);
    bodies.find(|body| body.kind() == Kind::AppendEntries)
}

#[test]
fn a_server_is_not_dismissed_before_its_removal_is_committed() {
    assert_eq!(dismissal(&mut removing_leader()), None);
}

#[test]
fn a_dismissal_carries_only_the_entry_that_removes_the_server() {
    let mut server = removing_leader();
    server.receive(2, 1, accepted(3));

    let removal = append_configuration(entry(2, 1), 1, voters(&[1, 2]), 3);
    assert_eq!(dismissal(&mut server), Some(removal));
}

#[test]
fn a_dismissal_is_a_heartbeat_once_the_removal_is_compacted() {
    let mut server = removing_leader();
    server.receive(2, 1, accepted(3));
    server.step(Input::SnapshotTaken { index: Index(3) });

    assert_eq!(dismissal(&mut server), Some(heartbeat(entry(3, 1), 3)));
}
