//! Prints the results of `check`, writes its files, and chooses its exit code.

use quorate_checker::CheckOutcome;
use quorate_checker::cluster::Ending;
use quorate_checker::cluster::review::Review;
use quorate_checker::links::run::PatternResult;
use quorate_checker::search::check::Verdict;
use quorate_checker::search::interrupt::interrupted;
use quorate_checker::state_space::progress::Benign;
use quorate_model::ledger::report::CheckReport;
use quorate_testbed::rules::mutants::Mutation;

use super::Arguments;
use super::plan::Plan;
use super::results::Results;
use crate::cli::conclusion::{check_majorities, conclude, conclude_coverage};
use crate::cli::show::{export_route, export_run, is_scenario};
use crate::cli::traces::{self, ClaimRoute};
use crate::cli::{
    AS_DECLARED, INCOMPLETE, Usage, VIOLATED, counted, coverage, interruption, leases, links,
    one_server, resources, threads, write_report,
};

/// What `--json` writes.
#[derive(serde::Serialize)]
struct WholeReport<'a> {
    #[serde(flatten)]
    report: CheckReport,
    one_server: Vec<serde_json::Value>,
    /// What happened in all slices together.
    #[serde(flatten)]
    review: Option<&'a Review>,
    interrupted: Option<&'static str>,
    not_run: usize,
    /// Whether the exit code is 0.
    passed: bool,
}

impl<'a> WholeReport<'a> {
    fn of(plan: &Plan, results: &'a Results, code: u8) -> Self {
        let report = CheckReport {
            cluster: results.cluster.as_ref().map(Into::into),
            slices: results.slices.iter().map(Into::into).collect(),
            links: results.cells.iter().map(Into::into).collect(),
            ..CheckReport::default()
        };
        WholeReport {
            report,
            one_server: plan.question().rows(&results.servers),
            review: results.review.as_ref(),
            interrupted: interrupted(),
            not_run: results.not_run,
            passed: code == AS_DECLARED,
        }
    }
}

/// Prints the results and writes the files. Returns the exit code.
pub(super) fn all(plan: &Plan, results: &Results, arguments: &Arguments) -> Result<u8, Usage> {
    let Results { cluster, slices, servers, cells, .. } = results;

    let mut code = match cluster {
        Some(outcome) => conclude_cluster(outcome, plan.mutation, arguments.verbose),
        None => conclude_catalogue(plan, results, arguments),
    };

    let review = match cluster {
        Some(outcome) => outcome.review().0,
        None => results.review.as_ref(),
    };
    if arguments.verbose
        && let Some(review) = review
    {
        say_folded!("At stake: {}", review.at_stake.join(", "));
        say_folded!("Not at stake: {}", review.not_at_stake.join(", "));
    }

    if code == AS_DECLARED {
        code = conclude_caveats(plan, review, arguments);
    }
    write_report(&arguments.json, &WholeReport::of(plan, results, code))?;
    export(plan, results, arguments)?;

    if plan.is_whole {
        say!("\n{}", overall(code, slices.len() + servers.len() + cells.len()));
    }
    Ok(code)
}

/// The exit code of checks that have ended without a violation. A warning or a doubt is no pass.
fn conclude_caveats(plan: &Plan, review: Option<&Review>, arguments: &Arguments) -> u8 {
    // A one-server check that a mutant passes has not met the broken rule, or not its harm.
    let has_passed_mutant = plan.mutation.is_some() && !plan.servers.is_empty();
    if has_passed_mutant || review.is_some_and(|it| !it.warnings.is_empty()) {
        say_folded!(
            "\nNo pass: the check has not tested all that you asked for. See the warnings above."
        );
        return if arguments.strict { VIOLATED } else { INCOMPLETE };
    }

    if review.is_some_and(|it| !it.doubts.is_empty()) && !arguments.trust_guesses {
        say_folded!(
            "\nNo pass: a reduction may hide a violation. --trust-guesses accepts that risk."
        );
        return INCOMPLETE;
    }
    AS_DECLARED
}

/// The last line of the default checks.
fn overall(code: u8, checks: usize) -> String {
    match code {
        AS_DECLARED => {
            format!("PASSED: all {checks} checks have their expected result, within their bounds.")
        }
        INCOMPLETE => {
            "INCOMPLETE: some checks did not finish, so there is no overall result.".to_owned()
        }
        _ => "FAILED: some result above is not the expected one.".to_owned(),
    }
}

fn conclude_cluster(outcome: &CheckOutcome, mutation: Option<Mutation>, verbose: bool) -> u8 {
    resources::print_continued("The check", outcome.continued());
    if let Some(mutation) = mutation {
        say_folded!("{}: {}", mutation.name(), mutation.about());
    }
    say_folded!("{}", if verbose { format!("{outcome:#}") } else { outcome.to_string() });

    if let Some(found) = outcome.violation().and_then(|it| ClaimRoute::found(it, mutation)) {
        if Benign::CLAIMS.contains(found.claim) {
            say!("This claim is about progress. --skip progress checks safety alone.");
        }
        say!("\nSee it in a browser:\n{found}");
    }

    match outcome.details().1 {
        Ending::Violated => VIOLATED,
        Ending::Limit(_) => INCOMPLETE,
        Ending::Exhausted | Ending::Bounded | Ending::Simulated => AS_DECLARED,
    }
}

fn conclude_catalogue(plan: &Plan, results: &Results, arguments: &Arguments) -> u8 {
    let Results { slices, servers, cells, not_run, .. } = results;
    slices.iter().for_each(|run| resources::print_continued(run.slice.name, run.continued));
    // The table judges the settings, so it would call a mutant's lease safe.
    if plan.mutation.is_none() {
        leases::print(slices);
    }
    slices.iter().for_each(|run| traces::print(run, plan.mutation));

    let mut code = if servers.is_empty() { AS_DECLARED } else { plan.question().conclude(servers) };
    let is_cut_short = *not_run > 0 || slices.iter().any(|it| it.verdict() == Verdict::Incomplete);
    let judges_coverage = plan.is_whole && !is_cut_short;
    if judges_coverage {
        let all = arguments.all || arguments.deep;
        let threads = threads(arguments.cluster.threads);
        code = code.max(conclude_coverage(slices));
        code = code.max(coverage::conclude_slices(&plan.slices, all, threads));
    }
    code = code.max(check_majorities(judges_coverage));

    if !slices.is_empty() {
        code = code.max(conclude(slices, plan.mutation, results.took));
    }
    let guesses = results.review.as_ref().is_some_and(|it| it.reduction_may_hide_violation);
    if guesses && plan.for_stateright.is_none() {
        say!("A reduction may hide a violation in a slice: see CLAIMS.md#reductions-and-limits");
    }
    match &results.review {
        Some(review) if plan.is_whole => review.doubts.iter().for_each(|it| say_folded!("{it}")),
        Some(review) => {
            review.warning_lines().for_each(|line| say_folded!("{line}"));
            say_folded!("\n{review}");
        }
        None => {}
    }

    if !cells.is_empty() && *not_run == 0 {
        code = code.max(conclude_links(&arguments.names, cells));
    }

    if *not_run > 0 || (interrupted().is_some() && code == INCOMPLETE) {
        print_incomplete(*not_run);
        code = code.max(INCOMPLETE);
    }
    code
}

fn print_incomplete(not_run: usize) {
    let why = interruption::cause().unwrap_or("the time limit has stopped the check");
    if not_run > 0 {
        say_folded!("\nINCOMPLETE: {why}, and {} did not run", counted(not_run, "check"));
    } else {
        say_folded!("\nINCOMPLETE: {why}");
    }
}

/// Prints the table of cut links, and explains the patterns that were named.
fn conclude_links(names: &[String], cells: &[PatternResult]) -> u8 {
    say!("");
    links::print(cells);

    for cell in cells {
        let is_named = names.contains(&format!("links/{}", cell.pattern.name));
        if is_named && cell.is_as_declared() {
            links::print_explanation(cell);
        }
    }
    links::conclude(cells)
}

/// Writes the run to the first violation, if there is a file for it.
fn export(plan: &Plan, results: &Results, arguments: &Arguments) -> Result<(), Usage> {
    let file = arguments.export.as_deref();
    if let Some(file) = file
        && !is_scenario(file)
        && let Some((check, run)) = one_server::shortest(&results.servers)
    {
        return export_run(file, plan.question().walk(check, run));
    }

    let violation = results.cluster.as_ref().and_then(CheckOutcome::violation);
    let found = violation.and_then(|it| ClaimRoute::found(it, plan.mutation));
    export_route(file, found.or_else(|| ClaimRoute::first(&results.slices, plan.mutation)))
}
