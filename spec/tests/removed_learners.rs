//! A learner that has missed its dismissal finds out that it was removed (rule J13).
#![allow(missing_docs)]

use crate::common::*;
use quorate_spec::{Body, Configuration, Effects, Index, NodeId, Params, RoleName, Term};

/// The voters n1, n2 and n3, with the learners n4 and n5.
fn members() -> Setup {
    let configuration = Configuration { learners: voters(&[4, 5]).voters, ..voters(&[1, 2, 3]) };
    Setup { configuration, ..Setup::default() }
}

/// n4, with the first entry of term 1.
fn learner() -> Setup {
    Setup { id: 4, log: vec![1], ..members() }
}

fn receivers(effects: &Effects) -> Vec<NodeId> {
    effects.send.iter().map(|outgoing| outgoing.to).collect()
}

fn inquiry(learner: &mut Server) -> Body {
    learner.time_out().send.remove(0).message.body
}

#[test]
fn a_learner_asks_all_members_after_each_election_timeout_and_does_not_campaign() {
    let mut learner = learner().start();
    for _ in 0..2 {
        let effects = learner.time_out();
        assert_eq!(receivers(&effects), [1, 2, 3, 5].map(n));
        assert_eq!(
            (learner.role(), learner.term(), effects.persist),
            (RoleName::Follower, 1, None)
        );
        assert_eq!(receivers(&learner.tick_at(learner.now + 1)), []);
    }
}

#[test]
fn only_a_learner_with_pre_vote_asks() {
    let naive = Setup { params: Params { pre_vote: false, ..params() }, ..learner() };
    for setup in [Setup { id: 3, ..learner() }, Setup { id: 6, ..learner() }, naive] {
        assert_eq!(receivers(&setup.start().time_out()), []);
    }
}

#[test]
fn the_leader_tells_a_removed_learner_again_and_the_learner_stops_asking() {
    let (mut leader, mut learner) = (members().lead(&[2, 3]), learner().start());
    leader.sync();
    leader.receive(2, 1, accepted(1));
    let question = inquiry(&mut learner);
    assert_eq!(question, Body::RemovalInquiry);
    assert_eq!(leader.receive(4, 1, question.clone()).send.len(), 1, "a member gets no dismissal");

    leader.step(ask_for(&[1, 2, 3], &[5]));
    leader.sync();
    assert_eq!(receivers(&leader.receive(2, 1, accepted(2))), [n(4)], "this dismissal is lost");
    let before = leader.node.clone();
    for answer in leader.receive(4, 1, question).send {
        learner.receive(1, 1, answer.message.body);
    }
    assert_eq!(leader.node, before);
    assert_eq!(learner.node.commit_index(), Index(2));
    assert!(!learner.node.log().configuration().is_member(n(4)));
    assert_eq!(receivers(&learner.time_out()), []);
}

/// n2 may have lost an election that the leader never heard of. A learner with n2's term would answer the
/// next heartbeat with that term, and depose the leader.
#[test]
fn a_learner_takes_no_term_from_the_replies() {
    let mut learner = learner().start();
    let mut voter = Setup { id: 2, term: 7, ..members() }.start();
    let reply = voter.answer(4, 1, inquiry(&mut learner));
    let before = learner.node.clone();
    assert_eq!(learner.receive(2, reply.term.0, reply.body), Effects::default());
    assert_eq!((reply.term.0, learner.node), (7, before));
}

#[test]
fn a_voter_does_not_ask_even_if_it_cannot_campaign() {
    let mut voter = Setup { term: Term::LIMIT.0 - 1, ..members() }.start();
    assert_eq!(receivers(&voter.time_out()), []);
}
