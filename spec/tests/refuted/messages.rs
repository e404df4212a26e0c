//! Tests how the claims compare an outgoing message with the sender's memory and disk.

use quorate_spec::property::refines::message::is_true;
use quorate_spec::property::release::ack_durability;
use quorate_spec::{Body, Envelope, Index, Input, Message, Term};

use super::snapshots::{log_after, with_log};
use super::{durable, leader, log};
use crate::common::*;

fn sent(term: u64, body: Body) -> Envelope {
    Envelope { from: n(1), to: n(2), message: Message::new(Term(term), body) }
}

#[test]
fn an_entry_acknowledged_in_the_current_term_is_in_a_log_or_snapshot_in_memory_and_on_disk() {
    let compacted = || log_after((2, 1), &[]);
    for (term, memory, disk, holds) in [
        (3, compacted(), log(&[1, 1]), true),
        (3, compacted(), compacted(), true),
        (3, log(&[]), log(&[1]), false),
        (3, log(&[1]), log(&[]), false),
        (2, log(&[1]), log(&[]), true),
    ] {
        let (sender, disk) = (with_log(memory).node, with_log(disk).disk);
        let durable = ack_durability(&sent(term, accepted(1)), &sender, &disk);
        assert_eq!(durable, holds, "term {term}, {:?}, {disk:?}", sender.log());
    }
}

#[test]
fn a_candidate_names_the_last_entry_of_both_its_memory_and_its_disk() {
    let mut server = Setup { log: vec![1], ..Setup::default() }.start();
    server.be_candidate(&[2]);
    let with = |last, on_disk| {
        is_true(&sent(2, request_vote(last)), &server.node, &durable(2, Some(1), on_disk))
    };
    assert_eq!(with(entry(1, 1), &[1]), Ok(()));
    assert_eq!(with(entry(1, 1), &[1, 1]), Err("the candidate's log"));
    assert_eq!(with(entry(2, 1), &[1, 1]), Err("the candidate's log"));
}

#[test]
fn a_leader_sends_only_its_own_entries_commit_index_and_committed_snapshots() {
    let mut server = leader(2);
    server.receive(2, 2, accepted(1));
    server.step(Input::Propose { count: 1 });
    let snapshot = |last| install(last, voters(&[1, 2, 3]));
    for (body, verdict) in [
        (append(entry(1, 2), &[2], 1), Ok(())),
        (append(entry(1, 1), &[2], 1), Err("the leader's log")),
        (append(entry(1, 2), &[2, 2], 1), Err("the leader's log")),
        (append(entry(1, 2), &[2], 2), Err("the leader's commit")),
        (snapshot(entry(1, 2)), Ok(())),
        (snapshot(entry(1, 1)), Err("the leader's snapshot")),
        (snapshot(entry(2, 2)), Err("the leader's snapshot")),
    ] {
        let in_term = |term| is_true(&sent(term, body.clone()), &server.node, &server.disk);
        assert_eq!(in_term(2), verdict, "{body:?}");
        assert_eq!(in_term(1), Ok(()), "the log may have changed since term 1: {body:?}");
    }
}

#[test]
fn a_request_that_has_waited_stays_true_after_its_sender_has_compacted_or_stepped_down() {
    let mut server = leader(2);
    server.receive(2, 2, accepted(1));
    let snapshot = install(entry(1, 2), voters(&[1, 2, 3]));

    server.step(ask_for(&[1, 2, 3], &[4]));
    let entries = server.node.log().entries_after(Index::ZERO, 2);
    let request = Body::AppendEntries { prev: entry(0, 0), entries, leader_commit: Index(1) };

    let assert_true = |server: &Server| {
        for body in [&snapshot, &request] {
            assert_eq!(is_true(&sent(2, body.clone()), &server.node, &server.disk), Ok(()));
        }
    };
    assert_true(&server);

    server.step(Input::Propose { count: 1 });
    server.sync();
    server.receive(2, 2, accepted(3));
    server.step(Input::SnapshotTaken { index: Index(3) });
    assert_eq!(server.node.log().base(), entry(3, 2));
    assert_true(&server);

    server.tick_at(server.now + 3 * E);
    assert_eq!((server.node.is_leader(), server.term()), (false, 2));
    assert_true(&server);
}
