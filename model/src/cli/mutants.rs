//! The command `quorate-model mutants`.

use std::path::PathBuf;

use quorate_checker::search::check::{Killed, kill};
use quorate_checker::search::narrate;
use quorate_checker::search::parallel::in_parallel;
use quorate_checker::state_space::model::SliceModel;
use quorate_model::explorer::Regression;
use quorate_model::ledger::report::CheckReport;
use quorate_model::ledger::unrefined::breaks_refines;
use quorate_spec::property::Claim;
use quorate_testbed::rules::guards::Guards;
use quorate_testbed::rules::mutants::Mutation;

use super::text::Align::{Number, Text};
use super::text::{Columns, longest};
use super::{
    AS_DECLARED, Usage, VIOLATED, counted, grouped, mutation_named, spinner, threads, writable,
    write_document, write_report,
};

#[derive(clap::Args)]
pub(super) struct Arguments {
    /// The mutants to check, with their traces (default: all mutants, without traces)
    names: Vec<String>,
    /// Write the report to this file as JSON; `-` is standard output
    #[arg(long, value_name = "FILE")]
    json: Option<PathBuf>,
    /// Write the shortest counterexample of each mutant to this file, for the audit room of the lab
    #[arg(long, value_name = "FILE", conflicts_with = "names")]
    record: Option<PathBuf>,
    /// Also print what each mutant breaks, and in which real systems it occurred
    #[arg(short, long)]
    verbose: bool,
}

pub(super) fn run(arguments: &Arguments) -> Result<u8, Usage> {
    let chosen = choose(&arguments.names)?;
    writable(&arguments.json)?;
    writable(&arguments.record)?;

    let columns = columns(&chosen);
    columns.print_header();
    let killed = kill_all(threads(None), &chosen, |run| print(&columns, run, arguments.verbose));
    if !arguments.names.is_empty() {
        killed.iter().for_each(print_trace);
    }

    let report =
        CheckReport { mutants: killed.iter().map(Into::into).collect(), ..CheckReport::default() };
    write_report(&arguments.json, &report)?;
    if let Some(path) = &arguments.record {
        write_document(path, scenarios(&killed).trim_end())?;
    }
    Ok(conclude(&killed))
}

/// The text of `model/counterexamples.txt`.
pub(super) fn scenarios(killed: &[Killed]) -> String {
    Vec::from_iter(killed.iter().filter_map(scenario)).join("\n")
}

/// The mutant's counterexample as a text that can be replayed.
fn scenario(run: &Killed) -> Option<String> {
    let slice = run.slice?;
    let trace = run.trace.as_ref()?;
    Some(Regression::of(&slice, Some(run.mutation), run.mutation.killer(), trace).to_string())
}

/// Prints how many mutants survived, and returns the exit code.
pub(super) fn conclude(killed: &[Killed]) -> u8 {
    let survivors: Vec<_> = killed.iter().filter(|run| run.trace.is_none()).collect();
    let caught = counted(killed.len() - survivors.len(), "mutant");
    say!("\n{caught} caught, {} survived", survivors.len());
    for run in &survivors {
        let name = run.mutation.name();
        let slices = run.mutation.slices().join(", ");
        say_folded!("{name} survives {slices}: {}", run.mutation.about());
    }

    let mut code = if survivors.is_empty() { AS_DECLARED } else { VIOLATED };
    for run in killed.iter().filter(|run| run.trace.is_some()) {
        let breaks = run.besides.contains(Claim::Refines);
        if breaks_refines(run.mutation).is_some_and(|expected| expected != breaks) {
            let verb = if breaks { "fails" } else { "holds" };
            say!("Refines {verb} under {}, against the list in unrefined.rs", run.mutation.name());
            code = VIOLATED;
        }
    }
    code
}

fn choose(names: &[String]) -> Result<Vec<Mutation>, Usage> {
    if names.is_empty() {
        return Ok(Mutation::ALL.to_vec());
    }
    names.iter().map(|name| mutation_named(name)).collect()
}

/// Searches each mutant's slices, and passes on each result at once. A terminal also shows the
/// progress.
pub(super) fn kill_all(
    threads: usize,
    chosen: &[Mutation],
    finished: impl Fn(&Killed),
) -> Vec<Killed> {
    let bar = spinner();
    let mut done = 0;
    let report = |killed: &Killed| {
        done += 1;
        bar.set_message(format!("{done}/{} mutants", chosen.len()));
        bar.suspend(|| finished(killed));
    };
    in_parallel(threads, chosen, |mutation| kill(*mutation), report)
}

fn columns(chosen: &[Mutation]) -> Columns<5> {
    let names = chosen.iter().map(|mutation| mutation.name());
    let claims = chosen.iter().map(|mutation| mutation.killer().name());
    let slices = chosen.iter().flat_map(|mutation| mutation.slices()).copied();
    Columns([
        ("mutant", Text(longest(names.chain(["mutant"])))),
        ("caught by", Text(longest(claims.chain(["caught by"])))),
        ("in slice", Text(longest(slices.chain(["in slice"])))),
        ("steps", Number(5)),
        ("seconds", Number(7)),
    ])
}

fn print(columns: &Columns<5>, run: &Killed, verbose: bool) {
    let Killed { mutation, slice, trace, .. } = run;
    columns.print([
        mutation.name().to_owned(),
        trace.as_ref().map_or("SURVIVES", |_| mutation.killer().name()).to_owned(),
        slice.map_or("-", |slice| slice.name).to_owned(),
        trace.as_ref().map_or("-".to_owned(), |trace| trace.steps.len().to_string()),
        format!("{:.2}", run.seconds),
    ]);
    if verbose {
        let about = mutation.about();
        let bugs = mutation.bugs();
        let states = grouped(run.unique as u64);
        say_folded!("   {about}\n   As in {bugs}. The search took {states} states.");
    }
}

fn print_trace(run: &Killed) {
    let (Some(slice), Some(trace)) = (run.slice, &run.trace) else { return };
    let model = SliceModel::new(slice, Guards::broken(run.mutation));
    let text = narrate::trace(&model, trace, run.mutation.killer());
    let name = run.mutation.name();
    let about = run.mutation.about();
    say_folded!("\n{name}: {about}\n{text}");
}
