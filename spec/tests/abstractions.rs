//! The changes that only the checker makes to a state: it renames, renumbers, and forgets.

use crate::common::reading::{leader, round_trip};
use crate::common::*;
use quorate_spec::property::history::History;
use quorate_spec::{
    Duration, Gate, Index, Input, Instant, NodeId, Numbers, Rename, Renumber, Term, Token, WriteId,
};

#[test]
fn a_node_that_forgets_its_candidate_still_knows_whether_it_voted() {
    for (voted_for, left) in [(Some(2), Some(n(1))), (None, None)] {
        let mut node = Setup { term: 1, voted_for, ..Setup::default() }.start().node;
        node.forget_for_whom();
        assert_eq!(node.voted_for(), left);
    }
}

#[test]
fn renumbered_writes_start_at_the_first_pending_write() {
    let mut server = leader();
    server.step(Input::Propose { count: 1 });
    assert_eq!(server.node.renumber_writes(), 2, "the vote and the no-op are durable");
    assert_eq!((server.node.unwritten()[0].id, server.node.last_write()), (WriteId(1), WriteId(1)));
}

#[test]
fn renumbering_a_disk_drops_the_entries_that_merge_with_the_boundary() {
    let disk = |log| Setup { log, ..Setup::default() }.start().disk;
    let mut renumbered = disk(vec![1, 2, 3]);
    let term = &|term: Term| Term(term.0.saturating_sub(1));
    renumbered.renumber(Numbers { term, index: &Index::previous });
    assert_eq!(renumbered, disk(vec![1, 2]));
}

#[test]
fn renaming_reaches_the_disk_the_gate_and_the_history() {
    let state = |id| {
        let setup = Setup { configuration: voters(&[id]), voted_for: Some(id), ..Setup::default() };
        let mut gate = Gate::default();
        gate.pass(WriteId(1), n(id));
        let history = History {
            leaders: [(Term(1), [n(id)].into())].into(),
            configurations: [(Index(1), voters(&[id]))].into(),
            reads: [((n(id), Token(1)), Index(1))].into(),
            ..History::default()
        };
        (setup.start().disk, (gate, history))
    };
    let mut renamed = state(1);
    renamed.rename(&|id| NodeId(id.0 + 1));
    assert_eq!(renamed, state(2));
}

/// The instants at which `has_timer_within` sees a timer end.
fn timers(server: &Server) -> Vec<u64> {
    let ends = |at: &u64| server.node.has_timer_within(&params(), Instant(at - 1), Duration(1));
    (1..5 * E).filter(ends).collect()
}

/// The timers that still run after all timers up to `until` were ended.
fn timers_after(server: &Server, until: u64) -> Vec<u64> {
    let (mut server, now) = (server.clone(), server.now);
    server.node.end_timers_within(&params(), Instant(now), Duration(until - now));
    timers(&server).into_iter().filter(|at| *at > now).collect()
}

#[test]
fn a_fast_clock_ends_the_promise_and_the_election_timer_of_a_follower() {
    let server = Setup::default().restart();
    let election = server.node.election_deadline().0;
    assert_eq!(timers_after(&server, E - 1), [E, election]);
    assert_eq!(timers_after(&server, E), [election]);
    assert_eq!(timers_after(&server, election), []);
}

#[test]
fn a_fast_clock_ends_the_contacts_and_the_transfer_of_a_leader() {
    let mut server = leader();
    server.step(Input::TransferLeadership(n(2)));
    let (contact, transfer) = (server.now - 1 + E, server.now + E);
    assert_eq!(timers(&server), [E, contact, transfer]);
    assert_eq!(timers_after(&server, contact - 1), [contact, transfer]);
    assert_eq!(timers_after(&server, contact), [transfer]);
    assert_eq!(timers_after(&server, transfer), []);
}

#[test]
fn a_node_that_forgets_its_promise_votes_at_once() {
    let mut server = Setup::default().restart();
    server.node.forget_promise(Instant(0));
    assert!(server.votes_for(2, 1, entry(0, 0)));
}

#[test]
fn levelling_and_forgetting_old_answers_keeps_a_later_answer() {
    let params = params().with_lease(0, Duration(0));
    let mut server = Setup { params, ..Setup::default() }.lead(&[2]);
    round_trip(&mut server, 2);
    let (old, late) = (Instant(server.now - 1), Instant(server.now));
    let answers = |server: &Server| [2, 3].map(|peer| server.progress(peer).heard.sent);
    server.node.level_answers(old);
    assert_eq!(answers(&server), [Some(late), Some(old)]);
    server.node.forget_answers(|sent| sent > old);
    assert_eq!(answers(&server), [Some(late), None]);
}

#[test]
fn a_pre_candidate_asks_in_its_renamed_round() {
    let mut server = Setup::default().start();
    server.be_pre_candidate();
    server.node.rename_round(Instant(7));
    assert_eq!(server.poll(2).unwrap().message.body, pre_vote(entry(0, 0), 7));
}

#[test]
fn the_time_of_a_request_decides_whether_it_is_repeated() {
    let mut candidate = Setup::default().start();
    candidate.be_candidate(&[2]);
    let mut follower = Setup::default().start();
    follower.receive(2, 1, append(entry(0, 0), &[], 0));
    follower.step(Input::Read(Token(1)));
    for mut server in [leader(), candidate, follower] {
        for (age, is_due) in [(HEARTBEAT - 1, false), (HEARTBEAT, true)] {
            server.node.set_request_time(n(2), Instant(server.now - age));
            assert_eq!(server.poll(2).is_some(), is_due, "{:?}", server.node.role());
        }
    }
}

#[test]
fn capped_timers_end_one_tick_after_the_last_instant() {
    let mut follower = Setup::default().start();
    follower.receive(2, 1, append(entry(0, 0), &[], 0));
    for mut server in [follower, leader()] {
        let before = timers(&server);
        let node = server.node.clone();
        server.node.cap_timers(&params(), Instant(5 * E));
        assert_eq!(server.node, node, "no timer lasts that long");
        let cap = before[before.len() - 1] - 2;
        server.node.cap_timers(&params(), Instant(cap));
        let mut expected: Vec<u64> = before.iter().map(|at| (*at).min(cap + 1)).collect();
        expected.dedup();
        assert_eq!(timers(&server), expected);
    }
}
