//! Which claims a slice checks, and what its verdict means. `everything` checks the expected
//! results.

#![allow(missing_docs)]

use quorate_checker::search::check::{CheckOptions, SliceResult, Verdict, check, check_under};
use quorate_checker::slices;
use quorate_checker::state_space::action::{Action, Fates, RequestContent};
use quorate_checker::state_space::model::SliceModel;
use quorate_checker::state_space::slice::{Declared, Slice};
use quorate_spec::NodeId;
use quorate_spec::property::Claim;
use quorate_testbed::rules::guards::Guards;
use quorate_testbed::rules::mutants::Mutation;
use quorate_testbed::rules::witness::Witness;

use crate::common::WATCH;

fn run(slice: Slice) -> SliceResult {
    check(slice, &WATCH)
}

#[test]
fn a_slice_checks_only_claims_that_it_can_refute() {
    let checks = |name, claim| {
        let slice = slices::named(name).expect("the slice exists");
        slice.claims.contains(claim)
    };
    // A leader that stays, a leader that is deposed, and a start without a leader.
    for (name, leader_stays, safety, progress) in [
        ("isolated", true, false, false),
        ("isolated-naive", true, true, false),
        ("pre-vote", false, true, true),
    ] {
        assert_eq!(checks(name, Claim::NonDisruption), leader_stays, "slice {name}");
        assert_eq!(checks(name, Claim::ElectionSafety), safety, "slice {name}");
        assert_eq!(checks(name, Claim::LogMatching), safety, "slice {name}");
        assert_eq!(checks(name, Claim::NoDeadlock), progress, "slice {name}");
        assert_eq!(checks(name, Claim::CommitProgress), progress, "slice {name}");
    }
    // The features decide: without entries there is no log to compare, and a single server has no
    // rival.
    assert!(!checks("election", Claim::LogMatching) && !checks("single", Claim::ElectionSafety));
    assert!(checks("learner", Claim::LeaderIsVoter) && !checks("pre-vote", Claim::LeaderIsVoter));
}

#[test]
fn every_exhausted_slice_pins_its_number_of_states() {
    for slice in slices::all().into_iter().filter(|s| !s.deep) {
        // A slice with a declared violation may pin its number too, because its whole graph is
        // searched.
        let pins = slice.pinned.is_some();
        assert!(pins || slice.declared != Declared::Exhausted, "slice {}", slice.name);
    }
}

#[test]
fn a_slice_with_an_expected_violation_is_still_exhausted() {
    let slice = slices::named("isolated-naive").expect("the slice exists");
    let checked = run(slice);
    assert_eq!(checked.verdict(), Verdict::Violated(Claim::NonDisruption));
    assert_eq!(checked.complaint(), None);
    assert_eq!(checked.verdict_on(Claim::NonDisruption).word(), "VIOLATED");
    assert_eq!(checked.verdict_on(Claim::ElectionSafety), Verdict::Exhausted);
    let violation = checked.violation(Claim::NonDisruption).expect("the violation was found above");
    assert!(violation.shortest && violation.steps > 0);
    assert_eq!(violation.trace.as_ref().map(|trace| trace.steps.len()), Some(violation.steps));
}

#[test]
fn an_unexpected_violation_is_reported_beside_an_expected_one() {
    let slice = slices::named("isolated-naive").expect("the slice exists");
    let checked = check_under(slice, Guards::broken(Mutation::PersistsOnlyTerms), &WATCH);
    let complaint = checked.complaint().expect("the slice did not expect this violation");
    assert!(complaint.contains("VoteDurability"), "{complaint}");
    assert!(complaint.ends_with("expected VIOLATED NonDisruption"), "{complaint}");
    assert_eq!(checked.verdict_on(Claim::NonDisruption).word(), "VIOLATED");
    assert!(!checked.settles(Claim::VoteDurability));
    assert!(checked.settles(Claim::NonDisruption));
}

#[test]
fn a_missing_expected_violation_is_reported() {
    let isolated = slices::named("isolated").expect("the slice exists");
    let declared = Declared::Violated(Claim::NonDisruption);
    let complaint = run(Slice { declared, ..isolated }).complaint();
    assert_eq!(complaint.as_deref(), Some("is EXHAUSTED, expected VIOLATED NonDisruption"));
}

#[test]
fn an_expected_violation_in_the_initial_state_is_reported() {
    let slice = slices::named("isolated-naive").expect("the slice exists");
    let mut checked = run(slice);
    checked.violations[0].steps = 0;
    let complaint = checked.complaint().expect("the check shows nothing");
    assert!(complaint.contains("before its first step"), "{complaint}");
}

#[test]
fn stateright_finds_the_same_violation() {
    let slice = slices::named("election-async").expect("the slice exists");
    let guards = Guards::broken(Mutation::CountsOldVotes);
    let checked = check_under(slice, guards.clone(), &CheckOptions { stateright: true, ..WATCH });
    let Verdict::Violated(claim) = checked.verdict() else { panic!("is {}", checked.verdict()) };
    assert!(check_under(slice, guards.clone(), &WATCH).violation(claim).is_some());
    let violation = checked.violation(claim).expect("the violation was found above");
    assert!(!violation.shortest);
    let trace = violation.trace.as_ref().expect("the check found a trace");
    assert_eq!(trace.steps.len(), violation.steps);
    let plain = SliceModel::new(Slice { symmetric: false, forgets: false, ..slice }, guards);
    let (_, last) = trace.steps.last().expect("the trace has steps");
    assert!(!plain.holds(last, claim));
}

#[test]
fn an_interrupted_check_is_incomplete() {
    let slice = slices::named("election").expect("the slice exists");
    let time_limit = Some(std::time::Duration::ZERO);
    let checked = check(slice, &CheckOptions { threads: 1, time_limit, ..WATCH });
    assert_eq!(checked.verdict(), Verdict::Incomplete);
    assert!(checked.complaint().is_some());
}

#[test]
fn a_bounded_search_passes_only_if_the_slice_expects_it() {
    let election = slices::named("election").expect("the slice exists");
    let bounded = run(Slice { declared: Declared::Bounded(5), pinned: None, ..election });
    assert_eq!(bounded.verdict(), Verdict::Bounded(5));
    assert_eq!(bounded.complaint(), None);
    assert!(!Verdict::Bounded(5).is(Declared::Exhausted));
    assert!(!Verdict::Exhausted.is(Declared::Violated(Claim::NoDeadlock)));
}

#[test]
fn a_leader_is_elected_while_three_voters_grow_to_five() {
    let slice = slices::named("deep-five-grow").expect("the slice exists");
    let model = SliceModel::new(slice, Guards::sound());
    let ([n0, n1, n2, n3], all) = ([0, 1, 2, 3].map(NodeId), Fates::ON_THEIR_WAY);
    let asks = |from, to| Action::Exchange(from, to, RequestContent::Entries, all);
    let change = [Action::ChangeMembers(n0, slice.changes[0], all), asks(n0, n1)];
    let silence = [Action::Lapse(n2), Action::Lapse(n3), Action::Timeout(n1, all)];
    let election = [asks(n1, n2), asks(n1, n3), asks(n1, n2), asks(n1, n3)];
    let mut state = model.plain_initial();
    for action in change.into_iter().chain(silence).chain(election) {
        assert!(!model.coverage().has_witness(Witness::JointInherited));
        let step = model.plain_steps(&state).into_iter().find(|(it, _)| *it == action);
        state = step.unwrap_or_else(|| panic!("the slice has no step: {action}")).1;
        assert!(model.false_claims(&state).is_empty());
    }
    assert!(model.coverage().has_witness(Witness::JointInherited));
}

#[test]
fn followers_that_are_writing_and_two_changes_in_a_row_catch_their_mutants() {
    for check in [
        "node-two-writing --mutant AcksAheadOfDisk --claim AckDurability",
        "node-lease-writing --mutant AcksAheadOfDisk --claim AckDurability",
        "node-shrink-twice --mutant ChangesBeforeCommitted --claim QuorumIntersection",
        "node-shrink-twice --mutant ChangesBeforeCommitted --claim ElectionSafety",
        "node-shrink-twice --mutant ChangesInOneStep --claim QuorumIntersection",
        "node-shrink-twice --mutant ChangesInOneStep --claim ElectionSafety",
    ] {
        let (code, _, text) = crate::common::checked(check);
        assert!(code == 12 && text.contains(" is VIOLATED "), "{check}: {text}");
    }
}
