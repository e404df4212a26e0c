//! Tests which guard of Refines rejects a wrong round of pre-votes. Each test alters a correct step.

use quorate_spec::property::refines::{Broken, may_request, refines_at};
use quorate_spec::{Body, Effects, Input, Instant, Node, Params, Term};

use super::{follower, from, leader};
use crate::common::*;

#[derive(Clone)]
struct Step {
    params: Params,
    now: u64,
    before: Node,
    input: Input,
    after: Node,
    effects: Effects,
}

impl Step {
    /// The correct step. [`Server::step`] checks that it breaks no claim.
    fn of(mut server: Server, input: Input) -> Step {
        let (before, effects) = (server.node.clone(), server.step(input.clone()));
        let (params, now) = (server.protocol.params, server.now);
        Step { params, now, before, input, after: server.node, effects }
    }

    fn verdict(&self) -> Result<(), Broken> {
        let Step { params, now, before, input, after, effects } = self;
        refines_at(params, Instant(*now), before, input, after, effects)
    }

    /// The same step, whose refusal of a pre-vote is a grant.
    fn granting(mut self) -> Step {
        let Body::PreVoteReply { granted, .. } = &mut self.effects.send[0].message.body else {
            panic!("the step answers no pre-vote");
        };
        assert!(!std::mem::replace(granted, true));
        self
    }
}

fn asked(server: Server) -> Step {
    Step::of(server, from(2, 1, pre_vote(entry(9, 1), 7)))
}

/// A follower of term 1 whose promise has ended.
fn lonely() -> Server {
    let mut server = follower(1, &[]);
    server.now += 2 * E;
    server
}

/// Server n1 of three gets the grant of n2, and campaigns.
fn tally() -> (Step, u64) {
    let mut server = follower(1, &[]);
    let round = server.be_pre_candidate().0;
    (Step::of(server, from(2, 1, pre_vote_reply(1, round, true))), round)
}

#[test]
fn a_leader_and_a_server_with_a_promise_must_grant_no_pre_vote() {
    let mut promised = follower(1, &[]);
    promised.hear_leader(3, 1);
    for (server, guard) in [(leader(1), "leader_may_vote"), (promised, "promise_permits_pre_vote")]
    {
        let step = asked(server).granting();
        assert_eq!(step.verdict(), Err(guard));
        let params = Params { stickiness: false, ..step.params };
        assert_eq!(Step { params, ..step }.verdict(), Ok(()));
    }
}

#[test]
fn a_grant_names_the_server_term_and_round_of_its_request() {
    let step = asked(lonely());
    assert_eq!(step.effects.send[0].message.body, pre_vote_reply(1, 7, true));
    for (server, term, round) in [(3, 1, 7), (2, 0, 7), (2, 1, 8)] {
        let input = from(server, term, pre_vote(entry(9, 1), round));
        assert_eq!(Step { input, ..step.clone() }.verdict(), Err("counts_pre_vote"));
    }
}

#[test]
fn a_campaign_needs_the_grants_of_a_quorum_to_this_round() {
    let (step, round) = tally();
    assert_eq!(step.after.current_term(), Term(2));
    for (term, round, granted) in [(0, round, true), (1, round - 1, true), (1, round, false)] {
        let input = from(2, 1, pre_vote_reply(term, round, granted));
        assert_eq!(Step { input, ..step.clone() }.verdict(), Err("tally_pre_votes"));
    }
    let unasked = Step { before: follower(1, &[]).node, input: Input::Tick, ..step };
    assert_eq!(unasked.verdict(), Err("tally_pre_votes"));
    let params = Params { pre_vote: false, ..unasked.params };
    assert_eq!(Step { params, ..unasked }.verdict(), Ok(()));
}

#[test]
fn a_new_round_has_the_present_instant_as_its_name() {
    let step = Step::of(lonely(), Input::Campaign);
    assert_eq!(Step { now: step.now + 1, ..step }.verdict(), Err("counts_pre_vote"));
}

#[test]
fn a_request_names_the_present_round() {
    let mut server = follower(1, &[]);
    let round = server.be_pre_candidate();
    let mut request = server.poll(2).unwrap();
    assert_eq!(may_request(round, &server.node, &request), Ok(()));
    request.message.body = pre_vote(entry(0, 0), round.0 + 1);
    assert_eq!(may_request(round, &server.node, &request), Err("counts_pre_vote"));
}
