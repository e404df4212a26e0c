//! How a leader sends requests: windows, heartbeats, lost messages (thesis §3.5, §10.2.1), and when
//! the driver has to act next.
#![allow(clippy::unwrap_used, missing_docs)]

use std::cell::RefCell;

use crate::common::*;
use quorate_spec::role::Pace;
use quorate_spec::{
    Configuration, Duration, EntryId, Index, Input, Instant, Limit, Params, Room, Token,
};

/// A leader of three with this window for each peer. n2 has acknowledged the no-op, n3 has not
/// answered.
fn leader(window: usize) -> Server {
    let params = Params { max_in_flight: window, ..params() };
    let mut server = Setup { params, ..Setup::default() }.lead(&[2]);
    assert!(server.poll_append(2).is_some());
    server.receive(2, 1, accepted(1));
    server.poll_all(2);
    server
}

fn propose(server: &mut Server, count: u64) {
    server.step(Input::Propose { count });
    server.sync();
}

/// Thesis §10.2.1: requests leave without waiting for answers, up to the window.
#[test]
fn the_window_limits_the_requests_in_flight() {
    let mut server = leader(3);
    propose(&mut server, 10);
    let one = Limit { entries: 1 };
    let sent: Vec<u64> = std::iter::from_fn(|| server.poll_append_up_to(2, one))
        .map(|(prev, ..)| prev.index.0)
        .collect();
    assert_eq!(sent, [1, 2, 3], "the leader sends three requests in order, and no fourth");
    server.receive(2, 1, accepted(3));
    let sent: Vec<u64> = std::iter::from_fn(|| server.poll_append_up_to(2, one))
        .map(|(prev, ..)| prev.index.0)
        .collect();
    assert_eq!(sent, [4, 5], "an acknowledgement makes room in the window");
}

/// Bug G20: heartbeats do not count towards the window.
#[test]
fn heartbeats_are_sent_even_if_the_window_is_full() {
    let mut server = leader(1);
    propose(&mut server, 2);
    assert_eq!(server.poll_append_up_to(2, Limit { entries: 1 }), Some((entry(1, 1), vec![1], 1)));
    assert_eq!(server.poll_append(2), None);
    server.now += HEARTBEAT;
    assert_eq!(server.poll_append(2), Some((entry(2, 1), vec![], 1)));
}

/// With a window of 0 the leader waits for each answer.
#[test]
fn without_a_window_each_request_waits_for_the_previous_answer() {
    let mut server = leader(0);
    propose(&mut server, 2);
    server.now += HEARTBEAT;
    let one = Limit { entries: 1 };
    assert_eq!(server.poll_append_up_to(2, one), Some((entry(1, 1), vec![1], 1)));
    assert_eq!(server.poll_append_up_to(2, one), None);
    server.receive(2, 1, accepted(2));
    assert_eq!(
        server.poll_append_up_to(2, one),
        Some((entry(2, 1), vec![1], 2)),
        "the leader sends the rest at once"
    );
}

/// Bug C13: a request has no gaps, and no more entries than the driver has room for.
#[test]
fn a_request_has_consecutive_entries_up_to_the_limit() {
    let mut server = Setup { log: vec![1, 1, 2, 2, 2, 3], ..Setup::default() }.lead(&[2]);
    server.receive(2, 4, conflict(6, entry(1, 1)));
    let limit = |entries| Limit { entries };
    assert_eq!(server.poll_append_up_to(2, limit(3)), Some((entry(1, 1), vec![1, 2, 2], 0)));
    server.receive(2, 4, accepted(4));
    assert_eq!(server.poll_append_up_to(2, limit(1)), Some((entry(4, 2), vec![2], 0)));
    assert_eq!(server.poll_append_up_to(2, limit(9)), Some((entry(5, 2), vec![3, 4], 0)));
}

/// Records for which entries the protocol asks the driver for room.
struct Asked<'a>(&'a RefCell<Vec<Vec<EntryId>>>);

impl Room for Asked<'_> {
    fn fits(&self, entries: &mut dyn Iterator<Item = EntryId>) -> u64 {
        self.0.borrow_mut().push(entries.collect());
        2
    }

    fn fits_snapshot(&self) -> bool {
        true
    }
}

/// The driver may have to read entries to know their size. So the protocol asks only when entries
/// can leave, and only about those.
#[test]
fn room_is_requested_only_for_entries_that_can_be_sent() {
    let mut server = leader(2);
    let asked = RefCell::new(Vec::new());
    let poll = |server: &mut Server| {
        let now = Instant(server.now);
        let sent = server.protocol.poll_transmit(&mut server.node, n(2), now, Asked(&asked));
        (asked.take(), sent.is_some())
    };
    assert_eq!(poll(&mut server), (vec![], false), "the leader has nothing new to send");
    propose(&mut server, 5);
    let from = |first| vec![(first..=6).map(|index| entry(index, 1)).collect::<Vec<_>>()];
    assert_eq!(poll(&mut server), (from(2), true));
    assert_eq!(poll(&mut server), (from(4), true));
    assert_eq!(poll(&mut server), (vec![], false), "the window is full");
    server.now += HEARTBEAT;
    assert_eq!(poll(&mut server), (vec![], true), "a heartbeat needs no room in the window");
    server.receive(2, 1, conflict(5, entry(1, 1)));
    assert_eq!(poll(&mut server), (from(2), true), "probing");
    assert_eq!(
        poll(&mut server),
        (vec![], false),
        "the leader waits for a reply or the next heartbeat"
    );
}

/// The heartbeats tell the peer that its leader is alive.
#[test]
fn without_room_for_entries_a_peer_gets_only_heartbeats() {
    let mut server = leader(16);
    propose(&mut server, 5);
    server.now += HEARTBEAT;
    assert_eq!(server.poll_append_up_to(2, Limit { entries: 0 }), Some((entry(1, 1), vec![], 1)));
    assert_eq!(server.poll_append_up_to(2, Limit { entries: 0 }), None);
    assert_eq!(server.poll_append(2), Some((entry(1, 1), vec![1; 5], 1)));
}

/// Thesis §3.4: a leader sends heartbeats in idle periods.
#[test]
fn a_heartbeat_is_due_an_interval_after_the_last_request() {
    let mut server = leader(16);
    server.now += HEARTBEAT - 1;
    assert_eq!(server.poll_append(2), None);
    server.now += 1;
    assert_eq!(
        server.poll_append(2),
        Some((entry(1, 1), vec![], 1)),
        "the heartbeat contains the commit index"
    );
    server.now += HEARTBEAT / 2;
    propose(&mut server, 1);
    assert!(server.poll_append(2).is_some());
    server.now += HEARTBEAT / 2;
    assert_eq!(server.poll_append(2), None, "requests with entries replace heartbeats");
}

/// Thesis §3.5: a follower that does not answer gets one request per heartbeat interval.
#[test]
fn a_silent_follower_gets_one_request_per_heartbeat_interval() {
    let mut server = leader(16);
    propose(&mut server, 3);
    assert_eq!(server.poll_append(3), Some((entry(0, 0), vec![1; 4], 1)));
    propose(&mut server, 1);
    assert_eq!(server.poll_append(3), None);
    server.now += HEARTBEAT;
    assert_eq!(server.poll_append(3), Some((entry(0, 0), vec![], 1)));
}

/// Copies of the entries would fill a slow link before the first answer arrives.
#[test]
fn a_probe_sends_its_entries_once() {
    let mut server = leader(16);
    propose(&mut server, 3);
    assert_eq!(server.poll_append(3), Some((entry(0, 0), vec![1; 4], 1)), "this request is lost");
    for _ in 0..3 {
        server.now += HEARTBEAT;
        assert_eq!(server.poll_append(3), Some((entry(0, 0), vec![], 1)));
    }
    server.step(Input::Read(Token(1)));
    assert_eq!(server.poll_append(3), Some((entry(0, 0), vec![], 1)), "a read repeats no entries");
    server.receive(3, 1, accepted(0));
    assert_eq!(server.poll_append(3), Some((entry(0, 0), vec![1; 4], 1)), "the link is free");
}

#[test]
fn each_new_probe_carries_entries_again() {
    let mut server = Setup { log: vec![1, 1, 2], ..Setup::default() }.lead(&[2]);
    assert_eq!(server.poll_append(3), Some((entry(3, 2), vec![3], 0)));
    server.now += HEARTBEAT;
    assert_eq!(server.poll_append(3), Some((entry(3, 2), vec![], 0)));
    server.receive(3, 3, conflict(3, entry(2, 1)));
    assert_eq!(server.poll_append(3), Some((entry(2, 1), vec![2, 3], 0)));
}

/// The `prev` of the next heartbeat is the last entry that was sent, so the follower notices the
/// gap.
#[test]
fn lost_entries_are_resent_after_a_heartbeat_reveals_the_gap() {
    let mut server = leader(16);
    propose(&mut server, 2);
    assert!(server.poll_append(2).is_some(), "this request is lost");
    server.now += HEARTBEAT;
    assert_eq!(server.poll_append(2), Some((entry(3, 1), vec![], 1)));
    server.receive(2, 1, conflict(3, entry(1, 1)));
    assert_eq!(
        server.poll_append(2),
        Some((entry(1, 1), vec![1, 1], 1)),
        "the leader sends the entries again at once"
    );
    server.receive(2, 1, accepted(3));
    assert_eq!(
        server.poll_append(2),
        Some((entry(3, 1), vec![], 3)),
        "the follower learns the commit index"
    );
}

/// A follower applies an entry when it knows that the entry is committed: no heartbeat has to be due. A
/// follower that does not answer gets nothing for that, or each commit would send its entries again.
#[test]
fn an_up_to_date_follower_learns_the_commit_index_before_the_next_heartbeat() {
    let mut server = leader(16);
    propose(&mut server, 1);
    assert!(server.poll_append(2).is_some() && server.poll_append(3).is_some());
    server.receive(2, 1, accepted(2));
    assert!(server.next_deadline() <= server.now);
    assert_eq!(server.poll_append(2), Some((entry(2, 1), vec![], 2)));
    assert_eq!((server.poll_append(2), server.poll_append(3)), (None, None));
}

/// A client that writes again at once saves the leader a round of messages.
#[test]
fn the_commit_index_waits_a_hundredth_of_a_heartbeat_for_new_entries() {
    let params = Params::new(Duration(5_000), Duration(500));
    let mut server = Setup { params, ..Setup::default() }.lead(&[2]);
    assert!(server.poll_append(2).is_some() && server.poll_append(3).is_some());
    server.receive(2, 1, accepted(1));
    assert_eq!((server.poll_append(2), server.next_deadline()), (None, server.now + 5));
    server.now += 5;
    assert_eq!(server.poll_append(2), Some((entry(1, 1), vec![], 1)));
}

/// The answer to the next heartbeat replaces a lost acknowledgement.
#[test]
fn an_acknowledged_heartbeat_covers_a_lost_acknowledgement() {
    let mut server = leader(1);
    propose(&mut server, 1);
    assert!(server.poll_append(2).is_some(), "the reply to this request is lost");
    server.now += HEARTBEAT;
    assert!(server.poll_append(2).is_some());
    server.receive(2, 1, accepted(2));
    assert_eq!(server.commit(), 2);
    propose(&mut server, 1);
    assert!(server.poll_append(2).is_some(), "the window has room again");
}

/// Bug C9: the answer to an old probe does not affect the current one.
#[test]
fn a_late_conflict_of_an_earlier_probe_is_ignored() {
    let mut server = Setup { log: vec![1, 1, 2, 3], ..Setup::default() }.lead(&[2]);
    assert!(server.poll_append(3).is_some());
    server.receive(3, 4, conflict(4, entry(2, 1)));
    assert_eq!(server.poll_append(3), Some((entry(2, 1), vec![2, 3, 4], 0)));
    let before = server.progress(3).clone();
    server.receive(3, 4, conflict(4, entry(2, 1)));
    assert_eq!(server.progress(3), &before, "twice");
    server.receive(3, 4, accepted(5));
    let before = server.progress(3).clone();
    for late in [conflict(2, entry(0, 0)), conflict(4, entry(2, 1))] {
        server.receive(3, 4, late);
        assert_eq!(server.progress(3), &before, "after the agreement");
    }
}

/// Bug C9: acknowledged entries are never sent again.
#[test]
fn next_index_stays_above_match_index_after_a_conflict() {
    let mut server = leader(16);
    propose(&mut server, 4);
    assert!(server.poll_append(2).is_some());
    server.receive(2, 1, accepted(3));
    server.receive(2, 1, conflict(5, entry(0, 0)));
    assert_eq!(server.progress(2).next_index, Index(4));
    assert_eq!(server.progress(2).pace, Pace::Probe);
}

/// Acts as a driver at a deadline: one tick, then a poll for every peer.
fn drive(server: &mut Server, now: u64) {
    server.tick_at(now);
    server.sync();
    for peer in 1..=9 {
        server.poll_all(peer);
    }
}

/// Checks the driver's contract: after a tick and a round of polls, the next deadline is later.
fn deadlines_move_on(mut server: Server, rounds: usize) {
    let now = server.now;
    drive(&mut server, now);
    for _ in 0..rounds {
        let deadline = server.next_deadline();
        if deadline == u64::MAX {
            return; // Never.
        }
        assert!(deadline > server.now, "{deadline} is not after {}: {:?}", server.now, server.node);
        drive(&mut server, deadline);
    }
}

/// Without answers from its peers, no role keeps the driver busy without end.
#[test]
fn deadlines_always_move_forward_without_answers() {
    let setup = Setup { configuration: voters(&[1, 2, 3, 4, 5]), ..Setup::default() };
    deadlines_move_on(setup.restart(), 100);
    deadlines_move_on(setup.start(), 100);
    deadlines_move_on(setup.lead(&[2, 3]), 100);
    let mut candidate = setup.start();
    candidate.be_candidate(&[2, 3]);
    deadlines_move_on(candidate, 100);
    deadlines_move_on(Setup { id: 9, ..setup.clone() }.start(), 100);
    let alone = Setup { configuration: voters(&[1]), ..Setup::default() };
    deadlines_move_on(alone.start(), 100);
    deadlines_move_on(Setup { params: params().naive(), ..setup.clone() }.start(), 100);
    let deaf = Params { check_quorum: false, ..params() };
    deadlines_move_on(Setup { params: deaf, ..setup.clone() }.lead(&[2, 3]), 100);
    let minimal = Params { election_jitter: Duration(1), max_in_flight: 0, ..params() };
    deadlines_move_on(Setup { params: minimal, ..setup }.lead(&[2, 3]), 100);
}

/// One of two followers answers, so the leader stays. It needs the driver once per heartbeat
/// interval.
#[test]
fn a_dead_peer_wakes_the_driver_once_per_heartbeat_interval() {
    let mut server = leader(16);
    let (start, mut calls) = (server.now, 0);
    while server.now < start + 10 * E {
        let deadline = server.next_deadline().max(server.now);
        drive(&mut server, deadline);
        server.receive(2, 1, accepted(1));
        calls += 1;
    }
    assert!(server.node.is_leader());
    assert!(calls <= 10 * E / HEARTBEAT + 1, "{calls} calls");
}

/// The only server of a cluster has nothing to wait for while it leads.
#[test]
fn the_leader_of_a_cluster_of_one_has_no_deadline() {
    let server = Setup { configuration: voters(&[1]), ..Setup::default() };
    let mut server = server.start();
    server.time_out();
    server.sync();
    assert!(server.node.is_leader());
    assert_eq!(server.next_deadline(), u64::MAX);
}

#[test]
fn an_acknowledgement_leaves_later_requests_in_flight() {
    let mut server = leader(3);
    for _ in 0..3 {
        propose(&mut server, 1);
        server.poll_all(2);
    }
    server.receive(2, 1, accepted(2));
    assert_eq!(server.progress(2).pace, Pace::Replicate(vec![Index(3), Index(4)]));
}

#[test]
fn a_late_conflict_at_the_match_index_does_not_restart_the_probe() {
    let mut server = leader(3);
    server.receive(2, 1, conflict(1, entry(0, 0)));
    assert_eq!(server.progress(2).pace, Pace::Replicate(Vec::new()));
}

#[test]
fn without_a_window_a_peer_that_has_everything_waits_for_the_next_heartbeat() {
    let mut server = leader(0);
    server.receive(2, 1, accepted(1));
    assert_eq!(server.poll(2), None);
}

/// A new leader of three voters and the learner n4, which was elected with this log.
fn leader_with_learner(log: Vec<u64>) -> Server {
    let configuration = Configuration { learners: voters(&[4]).voters, ..voters(&[1, 2, 3]) };
    Setup { configuration, log, ..Setup::default() }.lead(&[2])
}

/// Rule J14.
#[test]
fn a_learner_gets_only_heartbeats_until_the_first_commit_of_the_term() {
    let mut server = leader_with_learner(vec![1]);
    assert_eq!(server.poll_append(2), Some((entry(1, 1), vec![2], 0)));
    assert_eq!(server.poll_append(4), Some((entry(1, 1), vec![], 0)));
    server.receive(4, 2, accepted(1));
    assert_eq!(server.poll_append(4), None);
    server.now += HEARTBEAT;
    assert_eq!(server.poll_append(4), Some((entry(1, 1), vec![], 0)));
    server.receive(2, 2, accepted(2));
    assert_eq!(server.poll_append(4), Some((entry(1, 1), vec![2], 2)));
}

/// Rule J14: no earlier leader can have begun to promote the learner.
#[test]
fn the_first_leader_sends_a_learner_entries_at_once() {
    assert_eq!(leader_with_learner(vec![]).poll_append(4), Some((entry(0, 0), vec![1], 0)));
}

#[test]
fn a_pipeline_skips_the_entries_that_a_late_reply_acknowledges() {
    let mut server = Setup::default().lead(&[2]);
    server.step(Input::Propose { count: 2 });
    server.receive(2, 1, accepted(1));

    server.receive(2, 1, accepted(2));
    assert_eq!(server.poll_append(2), Some((entry(2, 1), vec![1], 1)));
}
