//! The command `quorate-model check`.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use quorate_checker::links::pattern::PATTERNS;
use quorate_checker::links::run::PatternResult;
use quorate_checker::one_server::OneServerCheck;
use quorate_checker::search::check::{SliceResult, Verdict, not_covered};
use quorate_checker::slices;
use quorate_checker::state_space::slice::{Declared, Slice};
use quorate_lab::math::majorities as enumeration;
use quorate_model::ledger::report::CheckReport;
use quorate_spec::Sound;
use quorate_spec::property::{Claim, ClaimSet};
use quorate_testbed::rules::mutants::Mutation;

use super::cluster::ClusterArguments;
use super::deep::DeepRecorder;
use super::explore::{export_route, export_run, is_scenario};
use super::one_server::{self, OneServerQuestion};
use super::resources::{self, ResourceArguments};
use super::rows::Rows;
use super::slice_runs::SliceRuns;
use super::{
    AS_DECLARED, INCOMPLETE, Usage, VIOLATED, claim_named, counted, coverage, folded, grouped,
    leases, mutation_named, threads, traces, unknown, writable, write_report,
};
use super::{check_cluster, links};

#[derive(clap::Args)]
pub(super) struct Arguments {
    /// The slices to check. A prefix such as `lease` selects all slices whose names begin with it, and
    /// `actors` selects the Stateright actor models.
    /// `one-server` checks one server against every input, in clusters of up to seven.
    /// `links` checks the table of cut links, and `links/one-link` explains why one pattern is not
    /// live or stable. Default: slices that together check every claim, `one-server`, and the table
    /// for three servers. With the flags below, one slice is the start of your own cluster
    pub(super) names: Vec<String>,
    /// Check all slices except the larger ones, all one-server checks, and the whole table of cut links
    #[arg(long, conflicts_with_all = ["names", "deep"])]
    pub(super) all: bool,
    /// Check all slices, also those with larger bounds
    #[arg(long)]
    pub(super) deep: bool,
    /// With --deep: add each result to this file as soon as it is available, and skip slices that
    /// already have a result there for the current specification and bounds
    #[arg(long, value_name = "FILE", requires = "deep")]
    record: Option<PathBuf>,
    /// Let Stateright search, as a second opinion. It takes longer, and its traces need not be the
    /// shortest ones
    #[arg(long)]
    pub(super) stateright: bool,
    /// Break one safety rule first, and see which claims fail
    #[arg(long, value_name = "NAME", conflicts_with = "record")]
    pub(super) mutant: Option<String>,
    /// Search for a violation of this claim alone, in the named slices that check it, until one fails
    #[arg(long, value_name = "NAME", conflicts_with = "record")]
    pub(super) claim: Option<String>,
    /// Write the report to this file as JSON; `-` is standard output
    #[arg(long, value_name = "FILE")]
    pub(super) json: Option<PathBuf>,
    /// Also print the bounds of each slice, and how the search went
    #[arg(short, long)]
    verbose: bool,
    /// Write the trace of the first violation to this file, like `explore --export`
    #[arg(long, value_name = "FILE")]
    pub(super) export: Option<PathBuf>,
    #[command(flatten)]
    pub(super) resources: ResourceArguments,
    #[command(flatten)]
    pub(super) cluster: ClusterArguments,
}

pub(super) fn run(mut arguments: Arguments) -> Result<u8, Usage> {
    if arguments.resources.child.is_some() {
        // Its parent writes the files.
        (arguments.json, arguments.export) = (None, None);
    }
    let arguments = &arguments;
    writable(&arguments.json)?;
    writable(&arguments.export)?;
    let cluster = &arguments.cluster;
    arguments.resources.can_share(cluster.file.as_deref())?;
    if arguments.names.iter().any(|name| one_server::is_named(name)) {
        let resources = &arguments.resources;
        one_server::refuse(&[
            ("the settings of a cluster", cluster.describes()),
            ("--actors", cluster.wants_actors()),
            ("--simulate and the limits on states, steps and memory", cluster.has_limits()),
            ("--stateright", arguments.stateright),
            ("--deep", arguments.deep),
            (one_server::SCENARIO, arguments.export.as_deref().is_some_and(is_scenario)),
            ("--memory", resources.memory.is_some()),
            ("--checkpoint", resources.checkpoint.is_some()),
            ("--processes and --hosts", resources.processes.is_some() || resources.is_shared()),
        ])?;
    }
    if cluster.describes() || cluster.wants_actors() || cluster.has_limits() {
        return check_cluster::run(arguments);
    }
    if arguments.names.is_empty() && (arguments.mutant.is_some() || arguments.claim.is_some()) {
        let advice = "name slices, or describe a cluster as in --voters 3";
        return Err(Usage(format!("--mutant and --claim need something to check: {advice}")));
    }
    run_slices(arguments)
}

fn run_slices(arguments: &Arguments) -> Result<u8, Usage> {
    let all = arguments.names.is_empty();
    let (named, mut names) = links::choose(&arguments.names)?;
    let mutation = arguments.mutant.as_deref().map(mutation_named).transpose()?;
    let (question, servers) = choose_servers(&mut names, mutation, arguments)?;
    // The patterns with five servers would take a third of a first check.
    let by_default =
        PATTERNS.iter().filter(|it| arguments.all || arguments.deep || it.servers == 3);
    let patterns = if all { by_default.collect() } else { named };
    let chosen = if all || !names.is_empty() { choose(&names, arguments)? } else { vec![] };
    let only_servers = !all && names.is_empty() && patterns.is_empty();
    let chosen = if only_servers {
        chosen
    } else {
        narrow(chosen, !patterns.is_empty() && !all, arguments)?
    };
    if arguments.resources.is_shared() && !patterns.is_empty() {
        let advice = "name slices, or describe a cluster as in --voters 3";
        return Err(Usage(format!("--processes and --hosts need something to share: {advice}")));
    }
    if !all {
        arguments.resources.fit(&chosen)?;
    }
    let threads = threads(arguments.cluster.threads);
    let mut recorder = arguments.record.as_deref().map(DeepRecorder::open).transpose()?;
    let (begun, has_subdirectories) =
        (Instant::now(), arguments.resources.has_subdirectories(&chosen)?);
    let chosen = recorder.as_ref().map_or(chosen.clone(), |record| record.missing(&chosen));
    let check = |resources| {
        let runs = SliceRuns {
            mutation,
            stateright: arguments.stateright,
            time_limit: arguments.cluster.time_limit.map(Duration::from_secs),
            resources,
            has_subdirectories,
            ..SliceRuns::on(arguments.resources.threads(arguments.cluster.threads))
        };
        check_in_turns(&chosen, &runs, arguments, &mut recorder)
    };
    let checked = match arguments.resources.with(check) {
        Ok(checked) => checked,
        Err(error) => return resources::not_started(error),
    };
    checked.iter().try_for_each(|run| resources::refuse(run.error.as_ref()))?;
    checked.iter().for_each(|run| resources::tell_continued(run.slice.name, run.continued));
    let took = begun.elapsed();
    leases::print(&checked);
    for run in &checked {
        traces::print(run, mutation);
    }
    let whole = all && recorder.is_none();
    let combined = || coverage::conclude_slices(&chosen, arguments.all || arguments.deep, threads);
    let covered = if whole { conclude_coverage(&checked).max(combined()) } else { AS_DECLARED };
    let patterns = if recorder.is_some() { Vec::new() } else { patterns };
    if !checked.is_empty() && !servers.is_empty() {
        say!("");
    }
    let servers = question.check(&servers, threads, arguments.verbose);
    let cells = links::check(&patterns, threads);
    let report = CheckReport {
        slices: checked.iter().map(Into::into).collect(),
        links: cells.iter().map(Into::into).collect(),
        ..CheckReport::default()
    };
    write_report(&arguments.json, &WholeReport { report, one_server: question.rows(&servers) })?;
    let export = arguments.export.as_deref();
    match export.filter(|file| !is_scenario(file)).zip(one_server::shortest(&servers)) {
        Some((file, (check, run))) => export_run(file, question.walk(check, run))?,
        None => export_route(export, traces::ClaimRoute::first(&checked, mutation))?,
    }
    let mut code = if servers.is_empty() { AS_DECLARED } else { question.conclude(&servers) };
    if whole {
        say!("");
    }
    code = code.max(covered).max(enumerate(whole));
    if !checked.is_empty() {
        code = code.max(conclude(&checked, mutation, took));
    }
    tell_missed(&checked, mutation, arguments);
    Ok(if cells.is_empty() { code } else { code.max(tell_links(&arguments.names, &cells)) })
}

/// What `--json` writes.
#[derive(serde::Serialize)]
struct WholeReport {
    #[serde(flatten)]
    report: CheckReport,
    one_server: Vec<serde_json::Value>,
}

/// Takes the one-server checks out of the names, or chooses them if there are no names.
fn choose_servers(
    names: &mut Vec<String>,
    mutation: Option<Mutation>,
    arguments: &Arguments,
) -> Result<(OneServerQuestion, Vec<OneServerCheck>), Usage> {
    // Stateright has no second opinion on them, and a record has only larger slices.
    let by_default =
        arguments.names.is_empty() && !arguments.stateright && arguments.record.is_none();
    let mut checks = match (by_default, arguments.all || arguments.deep) {
        (true, true) => quorate_checker::one_server::all(),
        (true, false) => quorate_checker::one_server::first(),
        (false, _) => Vec::new(),
    };
    for name in names.extract_if(.., |name| one_server::is_named(name)) {
        checks.extend(one_server::named(&name)?);
    }
    let claim =
        arguments.claim.as_deref().filter(|_| !checks.is_empty()).map(claim_named).transpose()?;
    let question = OneServerQuestion { mutation, claim, time_limit: arguments.cluster.time_limit };
    Ok((question.validated()?, checks))
}

/// Says so if the mutant has passed every slice.
fn tell_missed(checked: &[SliceResult], mutation: Option<Mutation>, arguments: &Arguments) {
    let is_missed = |run: &SliceResult| {
        run.undeclared().next().is_none() && run.verdict() != Verdict::Incomplete
    };
    let is_missed = !checked.is_empty() && checked.iter().all(is_missed);
    if let Some(name) = mutation.filter(|_| is_missed).map(Mutation::name) {
        let advice = format!("`quorate-model mutants {name}` runs a slice that catches it.");
        let what = arguments
            .claim
            .as_ref()
            .map_or("breaks no claim".to_owned(), |claim| format!("does not break {claim}"));
        say_folded!("{name} {what} here. {advice}");
    }
}

/// Checks the slices, and prints and records each result at once.
fn check_in_turns(
    chosen: &[Slice],
    runs: &SliceRuns,
    arguments: &Arguments,
    recorder: &mut Option<DeepRecorder>,
) -> Vec<SliceResult> {
    let (rows, mut checked) = (Rows::new(chosen, arguments.verbose), Vec::new());
    let is_refused = |run: &SliceResult| resources::refuse(run.error.as_ref()).is_err();
    // One violation answers the question for one claim, and a failed disk or worker would fail again. So
    // these slices take turns.
    let takes_turns = arguments.claim.is_some() || arguments.resources.need_own_search();
    for turn in chosen.chunks(if takes_turns { 1 } else { usize::MAX }) {
        checked.extend(runs.check(turn, |run| {
            if !is_refused(run) {
                rows.print(run);
            }
            if let Some(record) = recorder {
                record.take(run);
            }
        }));
        let answers =
            |run: &SliceResult| arguments.claim.is_some() && run.undeclared().next().is_some();
        if checked.iter().any(|run| answers(run) || run.error.is_some()) {
            break;
        }
    }
    checked
}

/// Prints the table of cut links, and explains the patterns that were named.
fn tell_links(names: &[String], cells: &[PatternResult]) -> u8 {
    say!("");
    links::print(cells);
    let asked = |cell: &&PatternResult| names.contains(&format!("links/{}", cell.pattern.name));
    cells.iter().filter(asked).filter(|cell| cell.is_as_declared()).for_each(links::tell);
    links::conclude(cells)
}

/// Checks pairs of majorities by enumeration. Prints the result if `told`, or if some majorities
/// are disjoint.
pub(super) fn enumerate(told: bool) -> u8 {
    let (summary, intersect) = enumeration::summary(&Sound);
    if !intersect {
        say!("{}\nSome majorities have no voter in common.", folded(&summary));
        return VIOLATED;
    }
    if told {
        say!("{}", folded(&summary));
    }
    AS_DECLARED
}

fn choose(names: &[String], arguments: &Arguments) -> Result<Vec<Slice>, Usage> {
    if names.is_empty() {
        return Ok(match (arguments.deep, arguments.all) {
            (true, _) => [slices::regular(), slices::larger()].concat(),
            (false, true) => slices::regular(),
            (false, false) => slices::first(),
        });
    }
    let known: Vec<&str> = slices::all().iter().map(|slice| slice.name).collect();
    let mut chosen = Vec::new();
    for name in names {
        let family = slices::family(name);
        if family.is_empty() {
            return Err(unknown("slice", name, &known));
        }
        chosen.extend(family);
    }
    Ok(chosen)
}

/// Keeps what `--claim` asks for. Refuses options that would have no effect on what was named: the
/// check would pass, and have checked something else.
fn narrow(mut chosen: Vec<Slice>, links: bool, arguments: &Arguments) -> Result<Vec<Slice>, Usage> {
    let options = [
        ("--mutant", arguments.mutant.is_some()),
        ("--claim", arguments.claim.is_some()),
        ("--record", arguments.record.is_some()),
    ];
    if let Some((option, _)) = options.iter().find(|(_, given)| *given && links) {
        return Err(Usage(format!(
            "{option} applies to slices, not to cut links: leave one of them out"
        )));
    }
    if arguments.record.is_some() && chosen.iter().all(|slice| !slice.deep) {
        let advice =
            "name one of those that `quorate-model list` shows under LARGER SLICES, or none";
        return Err(Usage(format!("--record checks only larger slices: {advice}")));
    }
    let Some(claim) = arguments.claim.as_deref().map(claim_named).transpose()? else {
        return Ok(chosen);
    };
    chosen.retain(|slice| slice.claims.contains(claim));
    if chosen.is_empty() {
        let (names, advice) = (
            arguments.names.join(", "),
            format!("`quorate-model claims {claim}` shows where it is"),
        );
        return Err(Usage(format!("{claim} is not checked in {names}; {advice}")));
    }
    let alone = |slice: Slice| {
        let other = matches!(slice.declared, Declared::Violated(it) if it != claim);
        let declared = if other { Declared::Exhausted } else { slice.declared };
        // A mutant has states of its own, and a search ends when its only claim has failed.
        let pinned = slice
            .pinned
            .filter(|_| arguments.mutant.is_none() && slice.declared == Declared::Exhausted);
        Slice { claims: ClaimSet::of(&[claim]), declared, pinned, ..slice }
    };
    Ok(chosen.into_iter().map(alone).collect())
}

/// Prints what the slices left out. That is an unexpected result, because a check says nothing about
/// an event that never happened.
pub(super) fn conclude_coverage(checked: &[SliceResult]) -> u8 {
    let left = not_covered(checked);
    if left.is_empty() {
        let claims = Claim::ALL.len();
        say_folded!(
            "\nEach of the {claims} claims was at stake in some slice. Every action, message, change of role, \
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
        if let Some(complaint) = run.complaint() {
            say_folded!("{} {complaint}", run.slice.name);
            let incomplete = run.verdict() == Verdict::Incomplete;
            if let Some(steps) = run.checked.filter(|_| incomplete && run.violations.is_empty()) {
                say!("  no violation within {}", counted(steps, "step"));
            }
            if let Some(error) = &run.error {
                say_folded!("  {error}");
            }
            code = code.max(if incomplete { INCOMPLETE } else { VIOLATED });
        }
    }
    if code == AS_DECLARED {
        let earlier = checked.iter().filter_map(|run| run.continued).map(|(_, seconds)| seconds);
        let seconds = took.as_secs_f64() + earlier.sum::<f64>();
        let unique: u64 = checked.iter().map(|run| run.unique).sum();
        let (slices, unique) = (counted(checked.len(), "slice"), grouped(unique));
        let by_stateright = checked.iter().all(SliceResult::is_by_stateright);
        let by = if by_stateright { ", found by Stateright" } else { "" };
        say!("\n{slices} as expected: {unique} states in {seconds:.1} s{by}");
        for run in checked {
            if let (Declared::Violated(claim), Some(it)) =
                (run.slice.declared, run.violations.first())
            {
                let (name, steps) = (run.slice.name, counted(it.steps, "step"));
                say!("  {name} leaves out a protection on purpose: {claim} fails after {steps}");
                traces::print_command(&run.slice, mutation, it);
            }
        }
    }
    code
}
