//! Searches without the guesses that a flag switches off: every mutant in a few clusters, and every regular slice.

use std::path::Path;

use quorate_checker::search::breadth_first::{Search, SearchResult};
use quorate_checker::search::parallel::in_parallel;
use quorate_checker::slices::custom::ClusterSettings;
use quorate_checker::state_space::model::SliceModel;
use quorate_checker::state_space::slice::{Declared, Slice};
use quorate_checker::{ClusterCheck, slices};
use quorate_model::ledger::reductions::{MOST_STATES, confirmed_slices};
use quorate_spec::property::ClaimSet;
use quorate_testbed::rules::guards::Guards;
use quorate_testbed::rules::mutants::Mutation;

use crate::common::WATCH;

/// Each cluster, with the mutants that only the search with fewer guesses catches there.
const CLUSTERS: [(&str, &[&str]); 8] = [
    ("--voters 2 --led --late-messages 1 --reads 1", &[]),
    ("--voters 2 --led --late-messages 1 --transfers 1", &[]),
    (
        "--voters 2 --led --late-messages 1 --lease",
        &["VotesInsidePromise", "PreVotesInsidePromise"],
    ),
    ("--voters 2 --led --late-messages 1 --change 1", &[]),
    ("--voters 2 --led --late-messages 1 --snapshots 1", &[]),
    ("--voters 2 --led --late-messages 1 --crashes 1", &[]),
    ("--voters 2 --led --late-messages any", &[]),
    ("--voters 3 --led", &[]),
];

/// With fewer guesses, the cluster that repeats messages is too large to finish.
const STATES_OF_MUTANT: usize = 200_000;

fn with_fewer_guesses(slice: Slice) -> Slice {
    Slice { reduced: false, forgets: false, ..slice }
}

fn breaks_a_claim(slice: Slice, mutation: Mutation) -> bool {
    let model = SliceModel::new(slice, Guards::broken(mutation));
    let rejects = |state: &_| !model.false_claims(state).is_empty();
    let search = Search { rejects: Some(&rejects), limit: STATES_OF_MUTANT, ..Search::default() };

    let found = search.run(&model);
    assert_eq!(found.error, None);
    found.rejected.is_some()
}

#[test]
#[ignore = "minutes: .ci/long reductions"]
fn no_mutant_gets_a_false_pass_without_a_doubt() {
    let mut failing = 0;
    let mut found = Vec::new();

    for (cluster, _) in CLUSTERS {
        let settings = ClusterSettings::parse(cluster).unwrap();
        let slice = settings.slice().unwrap();
        let compare = |mutation: &Mutation| {
            [slice, with_fewer_guesses(slice)].map(|slice| breaks_a_claim(slice, *mutation))
        };
        let verdicts = in_parallel(WATCH.threads, Mutation::ALL, compare, |_| {});

        let mut hidden = Vec::new();
        for (mutation, [fails_with, fails_without]) in Mutation::ALL.iter().zip(verdicts) {
            failing += usize::from(fails_without);
            if fails_without && !fails_with {
                let outcome = ClusterCheck::of(settings.clone(), Some(*mutation)).run().unwrap();
                let is_true = !outcome.holds() || outcome.reduction_may_hide_violation();
                assert!(is_true, "{} passes:\n{outcome}", mutation.name());
                hidden.push(mutation.name());
            }
        }

        println!("{cluster}: the guesses hide {hidden:?}");
        found.push((cluster, hidden));
    }

    println!("{failing} runs fail with fewer guesses");
    assert!(failing >= 250);

    // Named slices get no second search, so the guesses must not get worse unnoticed.
    assert_eq!(found, CLUSTERS.map(|(cluster, hidden)| (cluster, hidden.to_vec())));
}

/// Searches the slice with fewer guesses, and asserts its declared verdict as far as the search gets.
fn confirm(slice: &Slice) -> SearchResult {
    let declared = match slice.declared {
        Declared::Violated(claim) => ClaimSet::of(&[claim]),
        Declared::Exhausted | Declared::Bounded(_) => ClaimSet::NONE,
    };
    let search = Search { wanted: slice.claims, declared, limit: MOST_STATES, ..Search::default() };
    let found = search.run(&SliceModel::new(with_fewer_guesses(*slice), Guards::sound()));

    assert_eq!(found.error, None, "{}", slice.name);
    let is_undecided = found.stopped && found.false_claims.is_empty();
    assert!(
        found.false_claims == declared || is_undecided,
        "{}: {:?}",
        slice.name,
        found.false_claims
    );

    let reach = if found.stopped { format!("{} steps", found.depth) } else { "all".to_owned() };
    println!("{}: {reach}, {} states", slice.name, found.unique);
    found
}

#[test]
#[ignore = "a quarter of an hour: .ci/long reductions"]
fn every_regular_slice_keeps_its_verdict_with_fewer_guesses() {
    let slices = slices::regular();
    let results = in_parallel(WATCH.threads, &slices, confirm, |_| {});
    let ended = slices.iter().zip(results).filter(|(_, found)| !found.stopped);
    let ended: Vec<&str> = ended.map(|(slice, _)| slice.name).collect();

    if std::env::var_os("QUORATE_BLESS").is_some() {
        let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("fewer-guesses.txt");
        return std::fs::write(file, ended.join("\n") + "\n").unwrap();
    }

    // CLAIMS.md takes its numbers from this list.
    assert_eq!(ended, confirmed_slices(), "QUORATE_BLESS=1 writes model/fewer-guesses.txt again");
}
