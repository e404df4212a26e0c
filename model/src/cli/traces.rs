//! Prints the violations that a check has found, each with the command that opens its trace.

use std::fmt;

use quorate_checker::search::check::{ClaimViolation, SliceResult};
use quorate_checker::search::narrate;
use quorate_checker::slices::custom::ClusterSettings;
use quorate_checker::state_space::model::SliceModel;
use quorate_checker::state_space::slice::Slice;
use quorate_checker::{ClusterCheck, FoundViolation};
use quorate_spec::property::Claim;
use quorate_testbed::rules::guards::Guards;
use quorate_testbed::rules::mutants::Mutation;
use quorate_testbed::server::narrate::joined;

use super::{PROGRAM, counted, folded};

/// The maximum number of steps in a printed trace.
const SHOWN: usize = 200;

/// The command that opens this route through a slice.
pub(super) fn command(slice_and_options: &str, route: &[usize]) -> String {
    format!("{PROGRAM} explore {slice_and_options} --steps {}", joined(route, ","))
}

/// A run that breaks a claim. It prints as the command that opens it.
pub(super) struct ClaimRoute<'a> {
    pub(super) slice: Slice,
    pub(super) mutation: Option<Mutation>,
    pub(super) claim: Claim,
    pub(super) route: &'a [usize],
}

impl<'a> ClaimRoute<'a> {
    fn of(
        slice: &Slice,
        mutation: Option<Mutation>,
        violation: &'a ClaimViolation,
    ) -> Option<Self> {
        Some(ClaimRoute {
            slice: *slice,
            mutation,
            claim: violation.claim,
            route: violation.route.as_ref()?,
        })
    }

    /// The run of a violation in a user's cluster. `None` if it breaks an invariant.
    pub(super) fn found(found: &'a FoundViolation, mutation: Option<Mutation>) -> Option<Self> {
        Some(ClaimRoute {
            slice: found.slice(),
            mutation,
            claim: found.claim()?,
            route: found.route()?,
        })
    }

    /// The first unexpected violation in these results, or else the first expected one.
    pub(super) fn first(checked: &'a [SliceResult], mutation: Option<Mutation>) -> Option<Self> {
        let unexpected = checked.iter().find(|run| run.undeclared().next().is_some());
        let run = unexpected.or_else(|| checked.iter().find(|run| !run.violations.is_empty()))?;
        ClaimRoute::of(&run.slice, mutation, run.violations.first()?)
    }
}

impl fmt::Display for ClaimRoute<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mutant = self.mutation.map_or(String::new(), |it| format!(" --mutant {}", it.name()));
        let options = format!("{}{mutant} --claim {}", self.slice.name, self.claim);
        f.write_str(&command(&options, self.route))
    }
}

/// Prints the command that opens the trace of a violation.
pub(super) fn print_command(slice: &Slice, mutation: Option<Mutation>, violation: &ClaimViolation) {
    if let Some(command) = ClaimRoute::of(slice, mutation, violation) {
        say!("{command}");
    }
}

/// Prints the shortest trace to an undeclared violation, and names the other violated claims.
pub(super) fn print(run: &SliceResult, mutation: Option<Mutation>) {
    let name = run.slice.name;
    let mut violations: Vec<_> = run.undeclared().collect();
    violations.sort_by_key(|violation| (!violation.shortest, violation.steps));
    let Some(first) = violations.first() else { return };
    let ClaimViolation { claim, steps, .. } = **first;

    let model = SliceModel::new(run.slice, Guards::of(mutation));
    // Stateright may report a later state, in which the claim is still false.
    let is_early = steps == 0 || !model.holds(&model.plain_initial(), claim);
    if is_early
        && let Some(found) =
            ClusterCheck::of(ClusterSettings::of_slice(&run.slice), mutation).opening(claim)
    {
        say_folded!("\n{claim} fails in {name}. {found}\n\nSee it in a browser:");
        if let Some(command) = ClaimRoute::found(&found, mutation) {
            say!("{command}\n");
        }
        return;
    }

    say_folded!("\n{claim} fails in {name}: {}", claim.entry().sentence);
    if !first.shortest {
        say!("There may be a shorter trace, because Stateright searches depth-first.");
    }
    match &first.trace {
        Some(_) if steps > SHOWN => say!("   the trace has {steps} steps, too many to print"),
        Some(trace) => say!("{}", folded(&narrate::trace(&model, trace, claim))),
        None => say!("   the trace cannot be printed, because it exists only in the reduced model"),
    }

    say!("\nSee it in a browser:");
    print_command(&run.slice, mutation, first);
    say!("");

    for (at, violation) in violations.iter().enumerate().skip(1) {
        say!("{} fails in {name} too, after {}", violation.claim, counted(violation.steps, "step"));
        if violations[..at].iter().all(|earlier| earlier.route != violation.route) {
            print_command(&run.slice, mutation, violation);
        }
    }
}
