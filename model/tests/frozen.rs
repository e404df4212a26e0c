//! Saved runs name the calls of a user's rules and the false invariants in words that never change.

use std::sync::{Arc, Mutex};

use quorate_checker::slices;
use quorate_model::explorer::{SliceWalk, Walk};
use quorate_spec::rules::{Pledge, Unwritten};
use quorate_spec::{
    Configuration, Index, Instant, Kind, NodeId, Refusal, Rules, Target, Term, WriteId,
};
use quorate_testbed::rules::guards::Guards;
use quorate_testbed::rules::own::OwnRules;

/// Differs from the sound rules in each call below.
struct Contrary;

impl Rules for Contrary {
    fn begins_term_with_no_op(&self) -> bool {
        false
    }

    fn counts_own_vote(&self, _: WriteId) -> bool {
        true
    }

    fn is_quorum(&self, _: &Configuration, _: &dyn Fn(NodeId) -> bool) -> bool {
        true
    }

    fn needs(&self, _: Pledge, _: Unwritten) -> WriteId {
        WriteId(9)
    }

    fn counts_pre_vote(&self, _: (Term, Instant), _: (Term, Instant)) -> Result<(), Refusal> {
        Ok(())
    }

    fn adopts_term(&self, _: Kind, _: Result<(), Refusal>) -> Result<(), Refusal> {
        Err(Refusal::Malformed)
    }
}

#[test]
fn the_calls_of_rules_have_the_words_of_release_16() {
    let answers = Arc::new(Mutex::default());
    let rules = Guards::own(OwnRules::Recording(Arc::new(Contrary), Arc::clone(&answers)));
    let members = Configuration {
        voters: [NodeId(1), NodeId(2)].into(),
        outgoing: [NodeId(0)].into(),
        learners: [NodeId(3)].into(),
        target: Some(Target { voters: [NodeId(4)].into(), learners: [NodeId(5)].into() }),
    };

    let _ = rules.adopts_term(Kind::RequestVote, Err(Refusal::PromiseInForce));
    let _ = rules.adopts_term(Kind::VoteGrant, Ok(()));
    let _ = rules.begins_term_with_no_op();
    let _ = rules.counts_own_vote(WriteId(2));
    let _ = rules.counts_pre_vote((Term(1), Instant(5)), (Term(2), Instant(6)));
    let _ = rules.is_quorum(&members, &|id| id == NodeId(1));
    let unwritten = Unwritten { hard_state: WriteId(1), entries: WriteId(2) };
    let _ = rules.needs(Pledge::Entries(Index(3)), unwritten);

    assert_eq!(
        Vec::from_iter(answers.lock().unwrap().keys()),
        [
            "adopts_term(RequestVote, Err(PromiseInForce))",
            "adopts_term(VoteGrant, Ok(()))",
            "begins_term_with_no_op()",
            "counts_own_vote(w2,)",
            "counts_pre_vote((t1, @5), (t2, @6))",
            "is_quorum({n0}→{n1, n2}+{n3}⇒{n4}+{n5}, [n1])",
            "needs(Entries(i3), Unwritten { hard_state: w1, entries: w2 })",
        ]
    );
}

#[test]
fn the_names_of_invariants_are_quoted_as_in_release_16() {
    let start = SliceWalk::sound(slices::named("single").unwrap()).initial();
    let text = start.saved_text(&["n0's \"log\" \\ é\n", "VoteStable"]);
    assert!(text.ends_with(r#", ["n0's \"log\" \\ é\n", "VoteStable"])"#), "{text}");
}
