//! `drop-dead-messages` is a guess, which can hide a violation. So a user's rules are checked without it.

use std::sync::Arc;

use quorate_checker::ClusterCheck;
use quorate_checker::search::shortest::shortest;
use quorate_checker::state_space::model::SliceModel;
use quorate_spec::property::Claim;
use quorate_spec::{Instant, Refusal, Rules, Sound, Term};
use quorate_testbed::rules::guards::Guards;
use quorate_testbed::rules::own::OwnRules;

const MOST_STATES: usize = 100_000;

/// In term 2, a pre-candidate also counts a pre-vote of term 1. The reduction drops that grant, because it never
/// tries a message on a later round of pre-votes.
struct CountsLatePreVote;

impl Rules for CountsLatePreVote {
    fn counts_pre_vote(
        &self,
        asked: (Term, Instant),
        present: (Term, Instant),
    ) -> Result<(), Refusal> {
        let is_late = asked.0 == Term(1) && present.0 == Term(2);
        if is_late { Ok(()) } else { Sound.counts_pre_vote(asked, present) }
    }
}

fn cluster() -> ClusterCheck {
    ClusterCheck::new().voters(2).led().terms(3).set("late-messages", 1).only([Claim::Refines])
}

#[test]
fn a_search_that_drops_dead_messages_misses_a_violation_that_the_same_search_finds_with_them() {
    for drops in [true, false] {
        let slice = cluster().set("drop-dead-messages", drops).slice().unwrap();
        let rules = OwnRules::Live(Arc::new(CountsLatePreVote), Arc::default());
        let model = SliceModel::new(slice, Guards::own(rules));

        let (search, trace) = shortest(&model, Claim::Refines, MOST_STATES);
        assert!(search.unique < MOST_STATES, "the search must end by itself");
        assert_eq!(trace.is_none(), drops, "{} states", search.unique);
    }
}

#[test]
fn the_check_of_a_users_rules_finds_that_violation() {
    let outcome = cluster().rules(CountsLatePreVote).run().unwrap();
    assert_eq!(outcome.violation().and_then(|it| it.claim()), Some(Claim::Refines), "{outcome}");
}
