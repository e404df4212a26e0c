//! A server says why it refuses an input.

use quorate_spec::{Durable, Entries, Index, Input, Refusal, Term};

use crate::common::reading::leader;
use crate::common::*;

const PAST_TERM: Refusal = Refusal::StaleTerm { message: Term(1), current: Term(2) };

#[test]
fn a_follower_refuses_the_entries_of_a_past_term() {
    let mut server = Setup { term: 2, ..Setup::default() }.start();
    assert_eq!(server.receive(2, 1, heartbeat(entry(0, 0), 0)).refused, [PAST_TERM]);
}

#[test]
fn a_candidate_refuses_a_vote_of_a_past_term() {
    let mut server = Setup { term: 1, ..Setup::default() }.start();
    server.be_candidate(&[2]);
    assert_eq!(server.receive(2, 1, vote(true)).refused, [PAST_TERM]);
}

#[test]
fn a_leader_refuses_to_campaign() {
    assert_eq!(leader().step(Input::Campaign).refused, [Refusal::IsLeader]);
}

#[test]
fn a_learner_refuses_to_campaign_while_a_change_of_other_members_is_uncommitted() {
    let mut server = Setup { id: 4, ..Setup::default() }.start();
    let mut members = joint(&[1, 2, 3], &[1, 2]);
    members.learners.insert(n(4));
    server.receive(2, 1, append_configuration(entry(0, 0), 1, members, 0));

    assert_eq!(server.time_out().refused, [Refusal::NotAVoter]);
}

#[test]
fn a_follower_refuses_an_acknowledgement() {
    let effects = Setup::default().start().receive(2, 1, accepted(0));
    assert_eq!(effects.refused, [Refusal::NotInThatRole]);
}

#[test]
fn a_follower_refuses_the_report_of_a_failed_snapshot() {
    let report = Input::SnapshotFailed { peer: n(2), index: Index(1) };
    assert_eq!(Setup::default().start().step(report).refused, [Refusal::NotInThatRole]);
}

#[test]
fn a_previous_index_at_the_limit_is_malformed() {
    let mut server = Setup::default().start();
    let mut refusals = |index| server.receive(2, 1, heartbeat(entry(index, 1), 0)).refused;
    assert_eq!(refusals(Index::LIMIT.0 - 1), []);
    assert_eq!(refusals(Index::LIMIT.0), [Refusal::Malformed]);
}

#[test]
fn a_read_index_at_the_limit_is_malformed() {
    let mut server = Setup::default().start();
    let mut refusals = |index| server.receive(2, 1, read_index_reply(7, index)).refused;
    assert_eq!(refusals(Index::LIMIT.0 - 1), []);
    assert_eq!(refusals(Index::LIMIT.0), [Refusal::Malformed]);
}

#[test]
fn a_proposal_that_would_reach_the_index_limit_is_malformed() {
    // Two indices are left, and the leader's no-op takes the first.
    let mut disk = Durable::genesis(voters(&[1, 2, 3]));
    disk.hard_state.current_term = Term(1);
    disk.log.append(&Entries::of_term(Index::ZERO, Term(1), Index::LIMIT.0 - 3));
    disk.log.compact(disk.log.last().index);
    let mut server = Server::start(1, disk, params(), 0);
    server.be_elected(&[2]);

    assert_eq!(server.step(Input::Propose { count: 1 }).refused, []);
    assert_eq!(server.step(Input::Propose { count: 1 }).refused, [Refusal::Malformed]);
}
