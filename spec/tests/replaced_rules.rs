//! Replacing a rule changes only the decision that the rule names. The checker relies on this.

use crate::common::reading::leader;
use crate::common::*;
use quorate_spec::{
    Body, Configuration, Effects, Envelope, Index, Input, Instant, Kind, Message, Moment, NodeId,
    Protocol, Refusal, RoleName, Rules, Term,
};

/// Takes one step under these rules, without checking any claim.
fn step(rules: impl Rules, server: &mut Server, input: Input) -> Effects {
    let (moment, mut effects) = (Moment { now: Instant(server.now), draw: 0 }, Effects::default());
    Protocol { rules, params: params() }.step(&mut server.node, moment, input, &mut effects);
    effects
}

fn from_n2(message: Message) -> Input {
    Input::Receive(Envelope { from: n(2), to: n(1), message })
}

#[test]
fn a_voter_that_ignores_stale_candidates_answers_all_others() {
    struct IgnoresStale;
    impl Rules for IgnoresStale {
        fn answers_stale(&self, _: Kind) -> bool {
            false
        }
    }
    for body in [pre_vote(entry(0, 0), 7), request_vote(entry(0, 0))] {
        let replies = [1, 2, 3].map(|term| {
            let mut server = Setup { term: 2, ..Setup::default() }.start();
            let request = from_n2(Message::new(Term(term), body.clone()));
            step(IgnoresStale, &mut server, request).send.len()
        });
        assert_eq!(replies, [0, 1, 1], "{body:?}");
    }
}

#[test]
fn a_voter_that_grants_pre_votes_despite_its_promise_still_refuses_votes() {
    struct GrantsPreVotes;
    impl Rules for GrantsPreVotes {
        fn promise_permits_pre_vote(&self, _: Instant, _: Instant) -> Result<(), Refusal> {
            Ok(())
        }
    }
    let replies = [pre_vote(entry(0, 0), 7), request_vote(entry(0, 0))].map(|body| {
        let request = from_n2(Message::new(Term(1), body));
        step(GrantsPreVotes, &mut Setup::default().restart(), request).send.remove(0).message.body
    });
    assert_eq!(replies, [pre_vote_reply(1, 7, true), vote(false)]);
}

#[test]
fn a_leader_that_changes_members_too_early_still_writes_its_log_once_in_a_step() {
    struct ChangesEarly;
    impl Rules for ChangesEarly {
        fn has_committed_in_term(&self, _: Option<Term>, _: Term) -> Result<(), Refusal> {
            Ok(())
        }
    }
    let mut server = Setup { configuration: joint(&[1], &[1, 2]), ..Setup::default() }.start();
    server.be_candidate(&[2]);
    server.receive(2, 1, vote(true));
    for length in [1, 2] {
        let report = Input::Persisted(server.node.last_write());
        step(ChangesEarly, &mut server, report);
        assert_eq!(server.terms().len(), length, "first the no-op, then C_new");
    }
}

/// Elections need three of three voters, and commits one.
struct Flexible;

impl Rules for Flexible {
    fn is_election_quorum(&self, members: &Configuration, has: &dyn Fn(NodeId) -> bool) -> bool {
        members.all_voters().all(has)
    }

    fn is_commit_quorum(&self, members: &Configuration, has: &dyn Fn(NodeId) -> bool) -> bool {
        members.all_voters().any(has)
    }
}

#[test]
fn elections_and_commits_each_use_their_own_quorum() {
    let three = Setup::default();
    let grant = |server: &mut Server, from: u64, body| {
        let message = Message::new(server.node.current_term(), body);
        step(Flexible, server, Input::Receive(Envelope { from: n(from), to: n(1), message }));
    };
    let mut server = three.start();
    let round = server.be_pre_candidate().0;
    grant(&mut server, 2, pre_vote_reply(0, round, true));
    assert_eq!(server.role(), RoleName::PreCandidate);

    let mut server = three.start();
    server.be_candidate(&[2]);
    server.sync();
    grant(&mut server, 2, vote(true));
    assert_eq!(server.role(), RoleName::Candidate);
    grant(&mut server, 3, vote(true));
    assert_eq!(server.role(), RoleName::Leader);
    let report = Input::Persisted(server.node.last_write());
    step(Flexible, &mut server, report);
    assert_eq!(server.commit(), 1, "the leader's own disk is a commit quorum");
}

/// Reaches the code that the sound rules leave unused. Each test below depends on one or two rules.
/// They share a type, because the protocol is compiled again for each type of rules.
struct Contrary;

impl Rules for Contrary {
    fn answers_stale(&self, _: Kind) -> bool {
        false
    }

    fn vote_while_pre_candidate(&self, _: Option<NodeId>) -> Option<NodeId> {
        None
    }

    fn vote_in_term(&self, _: Term, _: Term, _: Option<NodeId>) -> Option<NodeId> {
        None
    }

    fn begins_term_with_no_op(&self) -> bool {
        false
    }

    fn is_in_force(&self, at: Index, commit: Index) -> bool {
        at <= commit
    }

    fn continues_change(&self, _: Option<Term>, _: Term) -> bool {
        false
    }

    fn manages_until(&self, _: Index, _: Index) -> bool {
        true
    }

    fn may_propose(&self, _: bool) -> Result<(), Refusal> {
        Ok(())
    }

    fn tells_removed(&self) -> bool {
        false
    }

    fn may_compact(&self, _: Index, _: Index, _: Index) -> Result<(), Refusal> {
        Ok(())
    }

    fn term_after_install(&self, _: Term, last: Term) -> Term {
        last
    }

    fn asks_whom_it_tells(&self) -> bool {
        false
    }
}

fn receive_contrarily(server: &mut Server, term: u64, body: Body) -> Effects {
    step(Contrary, server, from_n2(Message::new(Term(term), body)))
}

#[test]
fn a_rule_can_leave_a_deposed_leader_without_an_answer() {
    let mut server = Setup { term: 2, ..Setup::default() }.start();
    assert_eq!(receive_contrarily(&mut server, 1, heartbeat(entry(0, 0), 0)).send, []);
}

#[test]
fn a_rule_can_make_a_pre_candidate_forget_its_vote() {
    let mut server = Setup { term: 1, voted_for: Some(2), ..Setup::default() }.start();
    step(Contrary, &mut server, Input::Campaign);
    assert_eq!(server.node.voted_for(), None);
}

#[test]
fn a_rule_can_make_a_leader_forget_its_vote_when_it_steps_down() {
    let mut server = leader();
    server.now += E;
    step(Contrary, &mut server, Input::Tick);
    assert_eq!(server.node.voted_for(), None);
}

#[test]
fn a_rule_can_begin_a_term_without_a_no_op() {
    let mut server = Setup::default().start();
    server.be_candidate(&[2]);
    server.sync();

    receive_contrarily(&mut server, 1, vote(true));
    assert_eq!((server.role(), server.terms()), (RoleName::Leader, vec![]));
}

#[test]
fn a_rule_can_delay_a_configuration_until_it_is_committed() {
    let mut server = leader();
    server.step(ask_for(&[1, 2], &[]));

    let protocol = Protocol { rules: Contrary, params: params() };
    assert_eq!(protocol.configuration(&server.node), &voters(&[1, 2, 3]));
}

/// A leader that has committed its no-op in a joint configuration, under the contrary rules.
fn joint_leader() -> Server {
    let mut server = Setup { configuration: joint(&[1], &[1, 2]), ..Setup::default() }.lead(&[2]);
    receive_contrarily(&mut server, 1, accepted(1));
    assert_eq!(server.commit(), 1);
    server
}

#[test]
fn a_rule_can_abandon_a_change() {
    assert!(joint_leader().node.log().configuration().is_joint());
}

#[test]
fn a_leader_that_abandons_a_change_still_begins_no_other() {
    let effects = step(Contrary, &mut joint_leader(), ask_for(&[1], &[]));
    assert_eq!(effects.refused, [Refusal::ChangeInFlight]);
}

#[test]
fn a_leader_that_outlasts_its_removal_need_not_catch_up_to_become_a_voter_again() {
    let mut server = Setup { configuration: joint(&[1], &[2]), ..Setup::default() }.lead(&[2]);
    server.receive(2, 1, accepted(1));
    server.sync();
    receive_contrarily(&mut server, 1, accepted(2));

    step(Contrary, &mut server, ask_for(&[1, 2], &[]));
    assert_eq!(server.node.log().configuration(), &joint(&[2], &[1, 2]));
}

#[test]
fn a_rule_can_leave_a_removed_server_without_a_dismissal() {
    let mut server = Setup { configuration: voters(&[1, 3]), ..Setup::default() }.lead(&[3]);
    let effects = receive_contrarily(&mut server, 1, pre_vote(entry(0, 0), 7));
    assert_eq!(sent(&effects), [(2, pre_vote_reply(1, 7, false))]);
}

#[test]
fn a_server_that_may_compact_anything_still_refuses_an_index_beyond_its_log() {
    let effects = step(Contrary, &mut leader(), Input::SnapshotTaken { index: Index(2) });
    assert_eq!(effects.refused, [Refusal::Malformed]);
}

#[test]
fn a_rule_can_give_a_server_the_term_of_its_snapshot() {
    let mut server = Setup::default().start();
    receive_contrarily(&mut server, 3, install(entry(5, 2), voters(&[1, 2, 3])));
    assert_eq!(server.term(), 2);
}

#[test]
fn a_rule_can_send_a_successor_a_timeout_now_instead_of_a_heartbeat() {
    let mut server = leader();
    server.step(Input::TransferLeadership(n(2)));

    let protocol = Protocol { rules: Contrary, params: params() };
    let mut poll = || protocol.poll_transmit(&mut server.node, n(2), Instant(server.now), ALL);
    assert_eq!(poll().unwrap().message.body, Body::TimeoutNow);
    assert_eq!(poll(), None);
}
