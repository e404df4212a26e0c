//! `drop-dead-messages` can hide a violation from the first search. The search with fewer guesses finds it.

use quorate_checker::ClusterCheck;
use quorate_spec::property::Claim;
use quorate_spec::{Refusal, Rules, Sound, Term};

/// A leader also counts the answers that it was sent two terms ago. The reduction drops such an answer, because
/// it tries a message only on the receiver's present term and on the next one.
struct CountsAnswersTwoTermsLate;

impl Rules for CountsAnswersTwoTermsLate {
    fn counts_answer(&self, answered_in: Term, current: Term) -> Result<(), Refusal> {
        let is_late = answered_in.next().next() == current;
        if is_late { Ok(()) } else { Sound.counts_answer(answered_in, current) }
    }
}

#[test]
fn a_violation_that_needs_a_dead_message_is_the_verdict() {
    let cluster = ClusterCheck::new().voters(2).led().terms(3).set("late-messages", 1);
    let cluster = cluster.rules(CountsAnswersTwoTermsLate).only([Claim::Refines]);

    for drops in [true, false] {
        let outcome = cluster.clone().set("drop-dead-messages", drops).run().unwrap();
        let text = outcome.to_string();
        assert_eq!(outcome.violation().and_then(|it| it.claim()), Some(Claim::Refines), "{text}");
        assert_eq!(text.contains("A reduction hid this run"), drops, "{text}");
    }
}
