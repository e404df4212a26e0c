//! Compares both searches: on the small slices of the first check, and, as ignored tests, on the others and on
//! everything in CLAIMS.md. `.ci/long` runs `claims --check`, which uses the project's own search alone.

use std::fs;
use std::path::Path;

use quorate_checker::links::pattern::{COMBINATIONS, PATTERNS, Pattern};
use quorate_checker::links::run::check_all;
use quorate_checker::links::table;
use quorate_checker::search::check::{
    CheckOptions, Killed, SliceResult, check, check_under, kill, not_covered,
};
use quorate_checker::search::parallel::in_parallel;
use quorate_checker::slices;
use quorate_checker::state_space::model::SliceModel;
use quorate_checker::state_space::slice::{Declared, Slice};
use quorate_model::ledger;
use quorate_model::ledger::results::{Record, ResultFile};
use quorate_model::ledger::unrefined::breaks_refines;
use quorate_spec::property::{Claim, ClaimSet};
use quorate_testbed::rules::guards::Guards;
use quorate_testbed::rules::mutants::Mutation;
use stateright::Model;

use crate::common::WATCH;

#[test]
#[ignore = "hours: .ci/long comparisons"]
fn every_result_matches_the_recorded_claims() {
    let checked = both_searches(slices::regular());
    assert_eq!(not_covered(&checked), []);
    cut_links();
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let again = "`just record` writes it again";
    let kept =
        ResultFile::load(&root.join("results.json")).expect("the file is a record of results");
    let outdated = kept.outdated(&ResultFile::of_runs(&checked)).map(str::to_owned);
    assert_eq!(outdated, None, "model/results.json is out of date for this slice: {again}");
    let kept = fs::read_to_string(root.join("../CLAIMS.md")).expect("the file exists");
    if let Some((line, was, is)) =
        ledger::first_difference(&kept, &ledger::page(&Record::built_in()))
    {
        panic!("CLAIMS.md is out of date at line {line}:\n  - {was}\n  + {is}\n{again}");
    }
}

/// Both searches give the expected result for each slice, and they count the same states.
fn both_searches(slices: Vec<Slice>) -> Vec<SliceResult> {
    searches(slices, |_| true)
}

/// The same, but Stateright only repeats the chosen slices.
fn searches(slices: Vec<Slice>, is_repeated: fn(&Slice) -> bool) -> Vec<SliceResult> {
    const ALONE: CheckOptions = CheckOptions { threads: 1, ..WATCH };
    let run = |&slice: &Slice| {
        let checked = check(slice, &ALONE);
        assert_eq!(checked.complaint(), None, "slice {}", slice.name);
        if !slice.actors && is_repeated(&slice) {
            let theirs = check(slice, &CheckOptions { stateright: true, ..ALONE });
            assert_eq!(theirs.complaint(), None, "slice {}", slice.name);
            let counts = (theirs.unique, theirs.generated);
            let sole = slice.claims.iter().count() == 1 && slice.declared != Declared::Exhausted;
            // Once the only claim has failed, each search stops at another state.
            assert!(sole || (checked.unique, checked.generated) == counts, "{}", slice.name);
        }
        checked
    };
    in_parallel(WATCH.threads, &slices, run, |_| {})
}

/// Stateright takes about three times as long as our search, and the larger slices have most of the states.
fn is_small(slice: &Slice) -> bool {
    slice.pinned < Some(30_000)
}

#[test]
fn the_first_check_has_full_coverage_and_agrees_with_stateright() {
    assert_eq!(not_covered(&searches(slices::first(), is_small)), []);
}

#[test]
#[ignore = "minutes: .ci/long stateright"]
fn the_larger_slices_of_the_first_check_agree_with_stateright() {
    both_searches(slices::first().into_iter().filter(|slice| !is_small(slice)).collect());
}

/// The first slice stores states with dead messages. In the second one, the only claim fails.
#[test]
fn both_searches_agree_in_two_cases_that_the_first_check_lacks() {
    both_searches(["reads-async", "lease-drift-e3-d2-global-past"].map(slices::family).concat());
}

/// Every mutant violates the claim that it names, and its trace can be replayed in Stateright.
#[test]
#[ignore = "minutes: .ci/long comparisons"]
fn both_searches_catch_every_mutant() {
    let replay = |mutation: &Mutation| replayed(*mutation, &kill(*mutation));
    in_parallel(WATCH.threads, Mutation::ALL, replay, |()| {});
}

fn replayed(mutation: Mutation, killed: &Killed) {
    let (Some(slice), Some(trace)) = (&killed.slice, &killed.trace) else {
        panic!("{} survives its slices {:?}", mutation.name(), mutation.slices());
    };
    // Without canonical names, the trace's states are states of the model.
    let plain = Slice { symmetric: false, forgets: false, ..*slice };
    let broken = SliceModel::new(plain, Guards::broken(mutation));
    let actions: Vec<_> = trace.steps.iter().map(|(action, _)| *action).collect();
    let path = stateright::Path::from_actions(&broken, trace.initial.clone(), &actions)
        .unwrap_or_else(|| panic!("the trace of {} is a path", mutation.name()));
    if let Some(breaks) = breaks_refines(mutation) {
        let broken = killed.besides.contains(Claim::Refines);
        assert_eq!(broken, breaks, "Refines fails under {}", mutation.name());
    }
    let claim = mutation.killer();
    let only = Slice { claims: ClaimSet::of(&[claim]), ..*slice };
    let watch = CheckOptions { threads: 1, stateright: true, ..WATCH };
    let theirs = check_under(only, Guards::broken(mutation), &watch);
    assert!(theirs.violation(claim).is_some(), "Stateright misses {}", mutation.name());
    assert!(
        !broken.holds(path.last_state(), claim),
        "{} does not break its claim",
        mutation.name()
    );
    for state in path.into_states().iter().rev().skip(1) {
        assert!(broken.holds(state, claim), "{} breaks its claim too early", mutation.name());
    }
    // Under the sound rules the same trace is not possible, or violates nothing.
    let sound = SliceModel::new(plain, Guards::sound());
    let initial = sound.init_states().remove(0);
    if let Some(path) = stateright::Path::from_actions(&sound, initial, &actions) {
        assert!(sound.false_claims(path.last_state()).is_empty(), "{}", mutation.name());
    }
}

/// The table of cut links has the expected results.
fn cut_links() {
    let patterns: Vec<&Pattern> = PATTERNS.iter().collect();
    let cells = check_all(&patterns, WATCH.threads, &|_, _| {});
    assert_eq!(cells.len(), PATTERNS.len() * COMBINATIONS.len());
    for cell in &cells {
        let (name, shown) = (cell.pattern.name, table::word(cell.shown()));
        assert!(cell.is_as_declared(), "{name} with {} is {shown}", cell.election);
    }
}
