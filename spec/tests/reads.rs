//! Linearizable reads by a round of messages: Read-Index (thesis §6.4, rules R1 to R9).
#![allow(clippy::unwrap_used, missing_docs)]

use crate::common::reading::{leader, leader_of, request, round_trip};
use crate::common::*;
use quorate_spec::{
    Body, Configuration, Envelope, Input, Message, Params, Refusal, RoleName, Stamp, Term,
};

// The index at which a read is served: rules R1, R2, R4, R9.

/// Rule R2: "the leader saves its current commit index in a local variable readIndex".
#[test]
fn a_read_is_served_at_the_commit_index_of_its_arrival() {
    let mut server = leader();
    server.step(Input::Propose { count: 3 });
    assert!(
        served(&server.step(read(7))).is_empty(),
        "no server has confirmed that this one leads"
    );
    let asked = request(&mut server, 2);
    server.sync();
    let effects = server.hears_answer(2, &asked);
    assert_eq!(server.commit(), 4, "the read need not see later commits");
    assert_eq!(served(&effects), [(7, 1)]);
}

/// Rule R1, bug F1: the new leader has all committed entries in its log, but does not yet know that
/// they are committed.
#[test]
fn a_new_leaders_read_waits_for_its_first_commit() {
    let mut server = Setup { log: vec![1, 1, 2], ..Setup::default() }.lead(&[2]);
    assert_eq!((server.commit(), server.terms()), (0, vec![1, 1, 2, 3]));
    server.step(read(7));
    let asked = request(&mut server, 2);
    let effects = server.hears_reply(2, &asked, conflict(3, entry(1, 1)));
    // The leader knows that it leads, but its first entry is not committed yet.
    assert_eq!((served(&effects), server.commit()), (vec![], 0));
    server.sync();
    assert_eq!(served(&round_trip(&mut server, 3)), [(7, 4)]);
}

/// Rule R1, bug F18: the read does not wait for later entries of the term.
#[test]
fn a_new_leaders_read_does_not_wait_for_later_entries() {
    let mut server = Setup { log: vec![1], ..Setup::default() }.lead(&[2]);
    server.step(Input::Propose { count: 5 });
    server.step(read(7));
    assert_eq!(served(&round_trip(&mut server, 3)), [(7, 2)]);
}

/// Rule R9: the only voter needs no answers.
#[test]
fn a_single_voter_serves_reads_at_once() {
    let mut server = Setup { configuration: voters(&[1]), ..Setup::default() }.start();
    server.time_out();
    server.sync();
    server.step(Input::Propose { count: 1 });
    server.sync();
    assert_eq!(served(&server.step(read(7))), [(7, 2)]);
    assert_eq!(server.leadership().reads, []);
}

/// Rule R9, bug F19: the server has forgotten which writes it acknowledged before the restart.
#[test]
fn a_restarted_single_voter_serves_no_read_before_its_first_commit() {
    let configuration = voters(&[1]);
    let mut server = Setup { configuration, log: vec![1, 1], ..Setup::default() }.start();
    server.time_out();
    server.sync_one();
    assert_eq!((server.role(), server.commit()), (RoleName::Leader, 0));
    assert!(served(&server.step(read(7))).is_empty(), "the leader's first entry is not committed");
    assert_eq!(served(&server.sync_one()), [(7, 3)]);
}

/// The leader needs no answer from a learner.
#[test]
fn a_single_voter_with_a_learner_serves_reads_at_once() {
    let configuration = Configuration { learners: voters(&[4]).voters, ..voters(&[1]) };
    let mut server = Setup { configuration, ..Setup::default() }.start();
    server.time_out();
    server.sync();
    assert_eq!(served(&server.step(read(7))), [(7, 1)]);
}

// Which answers confirm a read: rule R3.

/// Rule R3: "issues a new round of heartbeats and waits for their acknowledgments from a majority".
#[test]
fn only_a_request_sent_after_the_read_confirms_it() {
    let mut server = leader();
    server.now += HEARTBEAT;
    let before = request(&mut server, 2);
    server.step(read(7));
    assert!(
        served(&server.hears_answer(2, &before)).is_empty(),
        "the request was sent before the read, and answered after it"
    );
    let after = request(&mut server, 2);
    assert!(after.stamp.round > before.stamp.round);
    assert_eq!(served(&server.hears_answer(2, &after)), [(7, 1)]);
}

/// Rule R3, bug F5: the request left before the read arrived.
#[test]
fn a_late_answer_from_an_earlier_round_confirms_no_read() {
    let mut server = leader();
    server.step(read(1));
    let first = request(&mut server, 2);
    let lost = request(&mut server, 3);
    assert_eq!(served(&server.hears_answer(2, &first)), [(1, 1)]);
    server.step(read(2));
    assert!(served(&server.hears_answer(3, &lost)).is_empty());
    assert_eq!(served(&round_trip(&mut server, 3)), [(2, 1)]);
}

#[test]
fn a_duplicate_answer_confirms_no_later_read() {
    let mut server = leader();
    server.step(read(1));
    let first = request(&mut server, 2);
    server.hears_answer(2, &first);
    server.step(read(2));
    assert!(served(&server.hears_answer(2, &first)).is_empty());
    assert_eq!(server.leadership().reads.len(), 1);
}

/// Rule R3: each term numbers its rounds from 1.
#[test]
fn an_answer_from_an_earlier_term_confirms_no_read() {
    let mut server = leader();
    server.step(read(1));
    let in_term_1 = request(&mut server, 2);
    server.tick_at(server.now + 2 * E);
    server.be_elected(&[3]);
    assert_eq!(server.term(), 2);
    server.step(read(2));
    assert_eq!(
        request(&mut server, 2).stamp.round,
        in_term_1.stamp.round,
        "both rounds have the same number"
    );
    let late = server.hears_answer(2, &in_term_1);
    assert!(served(&late).is_empty() && server.leadership().reads.len() == 1);
}

/// Rule L2: the answer itself is of the current term, but says that the request was older.
#[test]
fn an_answer_to_a_request_of_an_earlier_term_confirms_no_read() {
    let mut server = leader();
    server.step(read(7));
    let asked = request(&mut server, 2);
    assert!(served(&server.hears_reply(2, &asked, stale())).is_empty());
    assert_eq!(served(&server.hears_answer(2, &asked)), [(7, 1)]);
}

/// A follower that lacks entries still accepts the leader.
#[test]
fn a_follower_that_lacks_entries_can_confirm_reads() {
    let mut server = leader();
    server.step(read(7));
    let asked = request(&mut server, 3);
    assert_eq!(served(&server.hears_reply(3, &asked, conflict(1, entry(0, 0)))), [(7, 1)]);
}

/// The answer contains a round that the leader has not started yet.
#[test]
fn an_answer_with_a_future_round_confirms_no_later_read() {
    let mut server = leader();
    let stamp = Stamp { round: u64::MAX, sent: None };
    let message = Message { stamp, ..Message::new(Term(1), accepted(1)) };
    server.step(Input::Receive(Envelope { from: n(2), to: n(1), message }));
    assert!(served(&server.step(read(7))).is_empty());
    assert_eq!(served(&round_trip(&mut server, 2)), [(7, 1)]);
}

/// Bug F17: without a quorum of answers the leader may already be deposed.
#[test]
fn a_leader_of_five_servers_needs_two_answers() {
    let mut server = leader_of(voters(&[1, 2, 3, 4, 5]), &[2, 3]);
    server.step(read(7));
    assert!(served(&round_trip(&mut server, 4)).is_empty());
    assert_eq!(served(&round_trip(&mut server, 5)), [(7, 1)]);
}

/// Rule J12: the read needs a majority of each half.
#[test]
fn a_joint_configuration_needs_answers_from_both_majorities() {
    for (answers, confirmed) in [(&[2, 3][..], false), (&[4, 5], false), (&[3, 4], true)] {
        let configuration = joint(&[1, 2, 3], &[1, 4, 5]);
        let mut server = Setup { configuration, ..Setup::default() }.lead(&[2, 5]);
        server.sync();
        server.step(read(7));
        let mut answer = |peer: &u64| {
            let asked = request(&mut server, *peer);
            server.hears_reply(*peer, &asked, accepted(1))
        };
        let last = answers.iter().map(&mut answer).last().unwrap();
        assert_eq!(!served(&last).is_empty(), confirmed, "answers of {answers:?}");
    }
}

/// Rule J12.
#[test]
fn answers_of_learners_and_non_members_do_not_count() {
    let learners = voters(&[4]).voters;
    let mut server = leader_of(Configuration { learners, ..voters(&[1, 2, 3]) }, &[2]);
    server.step(read(7));
    assert_eq!(server.poll(4), None, "the learner gets no request");
    server.now += HEARTBEAT;
    let asked = request(&mut server, 4);
    assert_eq!(asked.stamp.round, server.leadership().round);
    assert!(served(&server.hears_answer(4, &asked)).is_empty());
    let stranger = server.hears_answer(9, &asked);
    assert!(served(&stranger).is_empty() && refused(&stranger, Refusal::NotAPeer));
}

/// Rule J12, §4.2.2: a leader that is no voter of `C_new` is in neither majority.
#[test]
fn a_leader_outside_the_new_configuration_does_not_count_itself() {
    let mut server = leader();
    server.step(ask_for(&[2, 3], &[]));
    server.sync();
    for peer in [2, 3] {
        round_trip(&mut server, peer);
    }
    server.sync();
    assert!(!server.node.log().configuration().is_voter(n(1)), "C_new is in its log");
    server.step(read(7));
    assert!(served(&round_trip(&mut server, 2)).is_empty());
    assert!(server.node.is_leader());
    let asked = request(&mut server, 3);
    let effects = server.hears_reply(3, &asked, conflict(1, entry(1, 1)));
    assert_eq!(served(&effects).len(), 1);
}

// Several reads at once: rules R3, R7.

/// Thesis §6.4: "To improve efficiency further, … any number of read-only queries".
#[test]
fn reads_that_arrive_before_a_request_share_its_round() {
    let mut server = leader();
    (1..=3).for_each(|token| drop(server.step(read(token))));
    let asked = request(&mut server, 2);
    assert_eq!(server.poll(2), None, "one request is enough for all reads");
    assert_eq!(served(&server.hears_answer(2, &asked)), [(1, 1), (2, 1), (3, 1)]);
}

/// Rule R3: the request left too early to confirm the read.
#[test]
fn a_read_that_arrives_after_a_request_joins_the_next_round() {
    let mut server = leader();
    server.step(read(1));
    let first = request(&mut server, 2);
    server.step(read(2));
    server.step(read(3));
    let second = request(&mut server, 2);
    assert_eq!(second.stamp.round, first.stamp.round + 1);
    assert_eq!(served(&server.hears_answer(2, &first)), [(1, 1)]);
    assert_eq!(served(&server.hears_answer(2, &second)), [(2, 1), (3, 1)]);
}

/// Rule R3: a later request also proves that the server still led after all earlier reads.
#[test]
fn an_answer_confirms_the_reads_of_all_earlier_rounds() {
    let mut server = leader();
    server.step(read(1));
    drop(request(&mut server, 2));
    server.step(read(2));
    assert_eq!(served(&round_trip(&mut server, 2)), [(1, 1), (2, 1)]);
}

/// Two followers may have answered different rounds. The round that a quorum has reached counts.
#[test]
fn a_read_round_counts_once_a_quorum_has_reached_it() {
    let mut server = leader_of(voters(&[1, 2, 3, 4, 5]), &[2, 3]);
    server.step(read(1));
    let first = request(&mut server, 2);
    server.step(read(2));
    let second = request(&mut server, 3);
    assert!(served(&server.hears_answer(2, &first)).is_empty());
    assert_eq!(served(&server.hears_answer(3, &second)), [(1, 1)], "n3 has answered both rounds");
    assert_eq!(served(&round_trip(&mut server, 4)), [(2, 1)]);
}

/// The driver must give each read its own token.
#[test]
fn a_read_with_a_token_in_use_is_refused() {
    let mut server = leader();
    server.step(read(7));
    assert!(refused(&server.step(read(7)), Refusal::SameToken(quorate_spec::Token(7))));
    assert_eq!(served(&round_trip(&mut server, 2)), [(7, 1)], "the first read is answered");
    let mut follower = Setup::default().start();
    follower.step(read(7));
    assert!(refused(&follower.step(read(7)), Refusal::SameToken(quorate_spec::Token(7))));
    assert_eq!(follower.node.forwards().len(), 1);
}

/// Two servers may use the same token.
#[test]
fn the_same_token_from_two_servers_means_two_reads() {
    let mut server = leader();
    server.step(read(7));
    server.receive(2, 1, read_index(7));
    server.receive(3, 1, read_index(7));
    let effects = round_trip(&mut server, 2);
    assert_eq!(served(&effects), [(7, 1)]);
    let replies: Vec<_> =
        effects.send.iter().map(|reply| (reply.to, &reply.message.body)).collect();
    assert_eq!(replies, [(n(2), &read_index_reply(7, 1)), (n(3), &read_index_reply(7, 1))]);
}

// Deadlines and requests.

/// Bug F4: a read never has to wait for the next heartbeat.
#[test]
fn a_read_triggers_a_request_to_each_voter_at_once() {
    let mut server = leader();
    assert!(server.poll(2).is_none() && server.poll(3).is_none());
    assert!(server.next_deadline() > server.now);
    server.step(read(7));
    assert!(server.next_deadline() <= server.now);
    assert_eq!(server.protocol.recipients(&server.node), [n(2), n(3)]);
    assert!(server.poll(2).is_some());
    assert!(server.next_deadline() <= server.now, "n3 must be asked too");
    assert!(server.poll(3).is_some());
    assert!(server.next_deadline() > server.now);
}

/// A learner's answer cannot confirm a read.
#[test]
fn a_read_triggers_no_request_to_a_learner() {
    let learners = voters(&[4]).voters;
    let mut server = leader_of(Configuration { learners, ..voters(&[1, 2, 3]) }, &[2]);
    server.step(read(7));
    [2, 3].iter().for_each(|peer| drop(request(&mut server, *peer)));
    assert!(server.next_deadline() > server.now);
}

/// Rule R3: the next heartbeat belongs to the same round.
#[test]
fn the_next_heartbeat_replaces_a_lost_read_request() {
    let mut server = leader();
    server.step(read(7));
    let lost = request(&mut server, 2);
    server.now += HEARTBEAT;
    let again = request(&mut server, 2);
    assert_eq!(again.stamp.round, lost.stamp.round);
    assert_eq!(served(&server.hears_answer(2, &again)), [(7, 1)]);
}

/// Reads do not depend on the window for entries: a request leaves even if the window is full.
#[test]
fn reads_do_not_wait_for_the_replication_window() {
    let params = Params { max_in_flight: 1, ..params() };
    let mut server = Setup { params, ..Setup::default() }.lead(&[2]);
    round_trip(&mut server, 2);
    server.step(Input::Propose { count: 2 });
    let first = server.poll_up_to(2, quorate_spec::Limit { entries: 1 }).unwrap();
    assert!(
        matches!(first.message.body, Body::AppendEntries { entries, .. } if !entries.is_empty())
    );
    assert_eq!(server.poll(2), None, "the window is full");
    server.step(read(7));
    let asked = request(&mut server, 2);
    assert_eq!(served(&server.hears_answer(2, &asked)), [(7, 1)]);
}

/// Round 0 stands for no round.
#[test]
fn the_first_read_has_round_one_even_without_peers() {
    let mut server = Setup { configuration: voters(&[1]), ..Setup::default() }.start();
    server.time_out();
    server.sync();

    server.step(read(1));
    assert_eq!(server.leadership().round, 1);
}

#[test]
fn a_vote_does_not_repeat_the_stamp_of_its_request() {
    let stamp = Stamp { round: 3, sent: None };
    let message = Message { term: Term(1), stamp, body: request_vote(entry(0, 0)) };
    let input = Input::Receive(Envelope { from: n(2), to: n(1), message });
    assert_eq!(Setup::default().start().step(input).send[0].message.stamp, Stamp::NONE);
}
