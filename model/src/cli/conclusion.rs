//! Sums up the results of slices, for `check` and `claims`.

use std::time::Duration;

use quorate_checker::search::check::{SliceResult, Verdict, not_covered};
use quorate_checker::state_space::slice::Declared;
use quorate_lab::math::majorities as enumeration;
use quorate_spec::Sound;
use quorate_spec::property::Claim;
use quorate_spec::property::entry::Need;
use quorate_testbed::rules::mutants::Mutation;

use super::{AS_DECLARED, INCOMPLETE, VIOLATED, counted, folded, grouped, traces};

/// Checks pairs of majorities by enumeration. Prints the result if `prints_success`, or if some majorities
/// are disjoint.
pub(super) fn check_majorities(prints_success: bool) -> u8 {
    let (summary, intersect) = enumeration::summary(&Sound);
    if !intersect {
        say!("{}\nSome majorities have no voter in common.", folded(&summary));
        return VIOLATED;
    }
    if prints_success {
        say!("{}", folded(&summary));
    }
    AS_DECLARED
}

/// Prints what the slices left out. That is an unexpected result, because a check says nothing about
/// an event that never happened.
pub(super) fn conclude_coverage(checked: &[SliceResult]) -> u8 {
    let left = not_covered(checked);
    if left.is_empty() {
        let is_of_slices = |claim: &&Claim| !claim.entry().needs.contains(&Need::Repairs);
        let claims = Claim::ALL.iter().filter(is_of_slices).count();
        say_folded!(
            "\nEach of the {claims} claims about slices was at stake in some slice. Every action, message, change of role, \
                 witness and outcome of a guard occurred."
        );
        return AS_DECLARED;
    }

    say!("");
    for (what, names) in left {
        say_folded!("No slice covers these {what}: {}", names.join(", "));
    }
    VIOLATED
}

/// Prints every unexpected result, and returns the exit code.
pub(super) fn conclude(checked: &[SliceResult], mutation: Option<Mutation>, took: Duration) -> u8 {
    let mut code = AS_DECLARED;
    for run in checked {
        let Some(complaint) = run.complaint() else { continue };
        say_folded!("{} {complaint}", run.slice.name);

        let is_incomplete = run.verdict() == Verdict::Incomplete;
        if is_incomplete {
            say_folded!("  {}", reach(run));
        }
        if let Some(error) = &run.error {
            say_folded!("  {error}");
        }
        code = code.max(if is_incomplete { INCOMPLETE } else { VIOLATED });
    }

    if code == AS_DECLARED {
        print_totals(checked, took);
        print_expected_violations(checked, mutation);
    }
    code
}

/// How deep an incomplete search has got.
fn reach(run: &SliceResult) -> String {
    let kind = if run.violations.is_empty() { "violation" } else { "other violation" };
    match (run.checked, run.longest_run) {
        (Some(steps), _) => format!("no {kind} within {}", counted(steps, "step")),
        (None, Some(steps)) => format!(
            "Stateright searches depth-first, so it has completed no depth. Its longest run had {}",
            counted(steps, "step")
        ),
        (None, None) => "no depth was checked completely".to_owned(),
    }
}

fn print_totals(checked: &[SliceResult], took: Duration) {
    // A search that continued from a checkpoint also counts its earlier time.
    let earlier = checked.iter().filter_map(|run| run.continued).map(|(_, seconds)| seconds);
    let seconds = took.as_secs_f64() + earlier.sum::<f64>();

    let unique: u64 = checked.iter().map(|run| run.unique).sum();
    let slices = counted(checked.len(), "slice");
    let unique = grouped(unique);
    let by_stateright = checked.iter().all(SliceResult::is_by_stateright);
    let by = if by_stateright { ", found by Stateright" } else { "" };
    say!("\n{slices} as expected: {unique} states in {seconds:.1} s{by}");
}

fn print_expected_violations(checked: &[SliceResult], mutation: Option<Mutation>) {
    for run in checked {
        if let Declared::Violated(claim) = run.slice.declared
            && let Some(it) = run.violations.first()
        {
            let name = run.slice.name;
            let steps = counted(it.steps, "step");
            say!("  {name} leaves out a protection on purpose: {claim} fails after {steps}");
            traces::print_command(&run.slice, mutation, it);
        }
    }
}
