//! The claim LinearizableRead agrees with Stateright's `LinearizabilityTester`.

use quorate_checker::search::linearizability::compare;
use quorate_testbed::rules::guards::Guards;
use quorate_testbed::rules::mutants::Mutation;

#[test]
#[ignore = "a minute: .ci/long stateright"]
fn both_checkers_accept_every_history_under_the_sound_rules() {
    let (claim_fails, tester_fails, histories) = compare(Guards::sound());
    assert!(!claim_fails && !tester_fails);
    assert!(histories > 10_000, "only {histories} histories");
}

#[test]
fn both_checkers_find_a_stale_read_under_a_mutant() {
    for mutation in [
        Mutation::ReadsUnconfirmed,
        Mutation::ReadsBeforeOwnCommit,
        Mutation::ConfirmsByEarlierRound,
    ] {
        let (claim_fails, tester_fails, _) = compare(Guards::broken(mutation));
        assert!(claim_fails && tester_fails, "{}", mutation.name());
    }
}
