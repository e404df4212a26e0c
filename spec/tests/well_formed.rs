//! Which entries and configurations an honest leader can send.

use quorate_spec::log::Run;
use quorate_spec::{Configuration, Entries, Index, Term};

use crate::common::*;

/// Whether a leader of term 2 may send these entries after entry 1 of term 1.
fn is_accepted(entries: Entries) -> bool {
    entries.is_well_formed(entry(1, 1), Term(2))
}

fn run(term: u64, last: u64) -> Run {
    Run { term: Term(term), last: Index(last) }
}

#[test]
fn only_the_first_run_may_continue_the_term_before_it() {
    for (term, valid) in [(1, false), (2, true)] {
        let runs = vec![run(1, 2), run(term, 3)];
        assert_eq!(is_accepted(Entries { runs, ..Entries::default() }), valid, "{term}");
    }
}

#[test]
fn a_run_has_at_least_one_entry() {
    for (last, valid) in [(1, false), (2, true)] {
        let runs = vec![run(1, last)];
        assert_eq!(is_accepted(Entries { runs, ..Entries::default() }), valid, "{last}");
    }
}

#[test]
fn each_configuration_has_its_own_entry_in_the_request() {
    for (indices, valid) in [([2, 3], true), ([1, 2], false), ([2, 2], false), ([3, 4], false)] {
        let configurations = indices.map(|at| (Index(at), voters(&[1]))).into();
        let request = Entries { configurations, ..entries(1, &[1, 1]) };
        assert_eq!(is_accepted(request), valid, "{indices:?}");
    }
}

#[test]
fn a_configuration_needs_a_voter() {
    assert!(!is_accepted(Entries::of_configuration(Index(1), Term(1), voters(&[]))));
}

#[test]
fn a_voter_cannot_be_a_learner_too() {
    for (learner, valid) in [(1, false), (2, true)] {
        let members = Configuration { learners: [n(learner)].into(), ..voters(&[1]) };
        assert_eq!(is_accepted(Entries::of_configuration(Index(1), Term(1), members)), valid);
    }
}
