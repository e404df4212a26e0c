//! The command `proof`, and the words about the proof elsewhere.

#![allow(missing_docs)]

use std::collections::BTreeSet;

use quorate_checker::search::shortest::shortest;
use quorate_checker::slices;
use quorate_checker::state_space::model::SliceModel;
use quorate_checker::state_space::slice::Slice;
use quorate_model::ledger::proved::{LEFT_TO_TRUST, PROVED};
use quorate_model::ledger::unrefined::UNREFINED;
use quorate_proof::theory::{PAGE, Theory};
use quorate_spec::property::{Claim, ClaimSet};
use quorate_testbed::rules::guards::Guards;
use quorate_testbed::rules::mutants::Mutation;

use crate::common::{quorate_model, refusal};

fn said(arguments: &[&str]) -> String {
    let output = quorate_model(arguments);
    assert_eq!(output.status.code(), Some(0), "{arguments:?}");
    let text = String::from_utf8(output.stdout).expect("UTF-8");
    assert!(text.lines().all(|line| line.chars().count() <= 100), "{text}");
    text
}

#[test]
fn the_proof_command_prints_the_assumptions() {
    let text = said(&["proof"]);
    for word in [
        "StateMachineSafety",
        "LeaseExclusive",
        "Margin",
        "Composition",
        "after the step elect",
        "obligations proved",
    ] {
        assert!(text.contains(word), "{word} is missing: {text}");
    }
}

#[test]
fn the_proof_command_shows_what_breaks_without_a_guard() {
    let text = said(&["proof", "--without", "vote_is_free"]);
    assert!(text.contains("vote.VoteOnce") && text.contains("  1. "), "{text}");
    let text = refusal(&["proof", "--without", "vote_is_fre"]);
    assert!(text.contains("Choose") && text.contains("vote_is_free,"), "{text}");
}

#[test]
fn the_proof_command_shows_a_phantom_leader_without_a_lease_rule() {
    for rule in ["promise_on_restart", "Drift"] {
        let text = said(&["proof", "--without", rule]);
        assert!(text.contains("after which LeaseExclusive is false"), "{text}");
        assert!(text.contains(". answer_by_lease: "), "{text}");
    }
}

#[test]
fn without_the_promise_the_theorem_about_disruption_is_false() {
    let text = said(&["proof", "--without", "promise_on_contact"]);
    let (_, run) = text.split_once("after which NonDisruption is false").expect(&text);
    assert!(run.contains(". hear: ") && run.contains(". campaign: "), "{run}");
}

/// A mutant of such a rule breaks Refines in one of its slices, unless the list has the reason why not.
#[test]
fn refines_catches_every_mutant_of_a_lease_or_pre_vote_rule_that_is_not_listed() {
    let words = ["promise", "lease", "handover", "timeout_now", "leader_may_vote", "pre_vote"];
    let has_word = |it: &&Mutation| words.iter().any(|word| it.guard().name().contains(word));
    let mutants = Mutation::ALL.iter().filter(has_word).chain([&Mutation::PreVoteRaisesTerm]);
    let mutants: Vec<_> = mutants.collect();
    assert!(mutants.len() >= 20, "{mutants:?}");
    let mut wrong = Vec::new();
    for mutation in mutants {
        let breaks = |name: &&str| {
            // Some of these slices check only that the leader stays.
            let claims = ClaimSet::of(&[Claim::Refines]);
            let slice = Slice { claims, ..slices::named(name).expect("the slice exists") };
            let model = SliceModel::new(slice, Guards::broken(*mutation));
            shortest(&model, Claim::Refines, 50_000).1.is_some()
        };
        let is_listed = UNREFINED.iter().any(|(listed, _)| listed.contains(mutation));
        wrong.extend((mutation.slices().iter().any(breaks) == is_listed).then(|| mutation.name()));
    }
    assert_eq!(wrong, [""; 0]);
}

#[test]
fn every_claim_listed_as_proved_has_a_theorem() {
    let theory = Theory::read(PAGE).expect("the page is well formed");
    let named = |name| theory.theorems.iter().any(|it| it.name == name);
    for proved in &PROVED {
        assert!(named(proved.theorem), "{} has no theorem {}", proved.claim, proved.theorem);
    }
}

#[test]
fn the_ledger_lists_exactly_the_assumptions_of_the_proof() {
    let theory = Theory::read(PAGE).expect("the page is well formed");
    let bold = LEFT_TO_TRUST.split("**").skip(1).step_by(2);
    let listed: BTreeSet<_> = bold.flat_map(|names| names.split(", ")).collect();
    assert_eq!(listed, theory.assumptions.iter().map(|it| &*it.name).collect());
}
