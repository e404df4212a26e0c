//! Tests which guard of the claim Refines rejects a wrong step. Each test alters a correct step.

use quorate_spec::property::refines::{Broken, refines};
use quorate_spec::property::step::vote_sound;
use quorate_spec::role::PendingRead;
use quorate_spec::{
    Body, Effects, Envelope, Forward, Index, Input, Message, Node, Outgoing, ReadAnswer, Role,
    Term, Token, WriteId,
};

use super::membership::AppendsAtOnce;
use super::{candidate, follower, from, leader, life};
use crate::common::open_node::edited;
use crate::common::*;

pub(super) struct Step {
    before: Node,
    input: Input,
    pub(super) after: Node,
    pub(super) effects: Effects,
}

impl Step {
    /// The correct step. [`Server::step`] checks that it breaks no claim.
    pub(super) fn of(mut server: Server, input: Input) -> Step {
        let before = server.node.clone();
        let effects = server.step(input.clone());
        Step { before, input, after: server.node, effects }
    }

    fn sending(mut self, to: u64, term: u64, body: Body) -> Step {
        let message = Message::new(Term(term), body);
        self.effects.send.push(Outgoing { needs: WriteId::NONE, to: n(to), message });
        self
    }

    /// Adds an answer to the read with token 7.
    fn answering_at(mut self, index: u64) -> Step {
        self.effects.reads.push(ReadAnswer { token: Token(7), outcome: Ok(Index(index)) });
        self
    }

    pub(super) fn verdict(&self) -> Result<(), Broken> {
        refines(&self.before, &self.input, &self.after, &self.effects)
    }
}

/// n1 votes for n2 in term 1. Both logs have two entries.
fn vote_for_n2() -> Step {
    Step::of(follower(1, &[1, 1]), from(2, 1, request_vote(entry(2, 1))))
}

/// A leader of term 1 that has committed two entries.
fn settled_leader() -> Server {
    let mut server = leader(1);
    server.step(Input::Propose { count: 1 });
    server.sync();
    server.receive(2, 1, accepted(2));
    server
}

#[test]
fn a_message_for_another_server_must_cause_no_change_and_no_reply() {
    let message = Message::new(Term(2), request_vote(entry(0, 0)));
    let input = Input::Receive(Envelope { from: n(2), to: n(3), message });
    let ignores = || Step::of(follower(1, &[]), input.clone());
    assert_eq!(Step { after: follower(2, &[]).node, ..ignores() }.verdict(), Err("is_addressed"));
    assert_eq!(ignores().sending(2, 1, vote(false)).verdict(), Err("is_addressed"));
}

#[test]
fn a_new_vote_or_entry_needs_a_write() {
    for mut step in [vote_for_n2(), Step::of(leader(1), Input::Propose { count: 1 })] {
        step.effects.persist = None;
        assert_eq!(step.verdict(), Err("hard_state_to_write"), "{:?}", step.input);
    }
}

#[test]
fn a_shorter_log_with_the_same_last_term_must_get_no_vote() {
    let step = Step { input: from(2, 1, request_vote(entry(1, 1))), ..vote_for_n2() };
    assert_eq!(step.verdict(), Err("log_is_up_to_date"));
    assert!(!vote_sound(&step.before, &step.input, &step.after));
}

#[test]
fn a_grant_names_the_candidate_and_the_term_of_the_vote() {
    let grants = |to, term| vote_for_n2().sending(to, term, vote(true)).verdict();
    assert_eq!(grants(2, 1), Ok(()));
    assert_eq!(grants(3, 1), Err("vote_is_free"));
    assert_eq!(grants(2, 2), Err("vote_is_free"));
}

#[test]
fn a_restarted_candidate_must_not_become_leader() {
    let mut restarted = candidate(1);
    restarted.crash(restarted.now);
    let step = Step { before: restarted.node, ..Step::of(candidate(1), from(2, 1, vote(true))) };
    assert_eq!(step.verdict(), Err("leads_after_restart"));
}

#[test]
fn a_follower_may_commit_or_append_without_a_reply_but_only_after_a_matching_entry() {
    for (terms, commit) in [(&[][..], 1), (&[2], 0)] {
        let request = |prev| from(2, 2, append(prev, terms, commit));
        let mut step = Step::of(follower(2, &[1]), request(entry(1, 1)));
        step.effects.send.clear();
        assert_eq!(step.verdict(), Ok(()));
        assert_eq!(Step { input: request(entry(1, 2)), ..step }.verdict(), Err("prev_matches"));
    }
}

#[test]
fn a_follower_must_not_create_entries() {
    let appends = Step::of(follower(1, &[]), from(2, 1, append(entry(0, 0), &[1], 0)));
    assert_eq!(Step { input: Input::Propose { count: 1 }, ..appends }.verdict(), Err("conflicts"));
}

#[test]
fn a_leader_must_not_append_a_configuration_before_the_previous_one_is_committed() {
    let mut server = settled_leader();
    server.step(ask_for(&[1, 2, 3], &[4]));
    let second = ask_for(&[1, 2, 3], &[5]);
    let (after, _) = life(AppendsAtOnce, &server, std::slice::from_ref(&second));
    assert_eq!(Step { after, ..Step::of(server, second) }.verdict(), Err("follows_configuration"));
}

#[test]
fn a_follower_answers_only_its_own_read_and_only_at_the_index_from_the_leader() {
    let told = || Step::of(follower(1, &[1, 1]), from(2, 1, read_index_reply(7, 2)));
    assert_eq!(told().answering_at(2).verdict(), Ok(()));
    assert_eq!(told().answering_at(1).verdict(), Err("leader"));
    assert_eq!(told().sending(3, 1, read_index_reply(7, 2)).verdict(), Err("leader"));
}

#[test]
fn a_leader_must_not_answer_a_read_at_a_wrong_index_or_without_a_quorum() {
    for (index, guard) in [(1, "read_index"), (2, "confirms_round"), (3, "read_index")] {
        let step = Step::of(settled_leader(), read(7)).answering_at(index);
        assert_eq!(step.verdict(), Err(guard), "at index {index}");
    }
}

#[test]
fn a_leader_must_not_forget_that_a_round_has_left() {
    let mut server = settled_leader();
    server.step(read(7));
    let unasked = server.node.clone();
    server.poll(2).unwrap();

    let mut step = Step::of(server, Input::Tick);
    step.after = unasked;
    assert_eq!(step.verdict(), Err("round_of_read"));
}

#[test]
fn a_server_must_not_queue_a_read_that_has_not_arrived() {
    for server in [follower(1, &[1]), settled_leader()] {
        let mut step = Step::of(server, read(7));
        step.input = read(8);
        assert_eq!(step.verdict(), Err("reading"));
    }
}

/// A check that searched the list once for each read would take many minutes.
#[test]
fn a_step_is_checked_beside_a_million_waiting_reads() {
    let tokens = || (0..1_000_000).map(Token);

    let mut follower = follower(1, &[1]);
    follower.node = edited(&follower.node, |node| {
        node.forwards.extend(tokens().map(|token| Forward { token, asked: None }));
    });
    assert_eq!(Step::of(follower, Input::Tick).after.forwards().len(), 1_000_000);

    let mut leader = settled_leader();
    leader.step(read(0));
    let request = leader.poll(2).unwrap().message;
    leader.node = edited(&leader.node, |node| {
        let Role::Leader(leadership) = &mut node.role else { panic!("it leads") };
        let first = leadership.reads[0];
        leadership.reads = tokens().map(|token| PendingRead { token, ..first }).collect();
    });
    assert_eq!(Step::of(leader.clone(), Input::Tick).verdict(), Ok(()));

    leader.reads = tokens().collect();
    assert_eq!(leader.hears_answer(2, &request).reads.len(), 1_000_000);
}

#[test]
fn waiting_reads_may_change_their_order() {
    let mut server = follower(1, &[1]);
    (1..=3).for_each(|token| drop(server.step(read(token))));

    let mut step = Step::of(server, Input::Tick);
    step.after = edited(&step.after, |node| node.forwards.reverse());
    assert_eq!(step.verdict(), Ok(()));
}
