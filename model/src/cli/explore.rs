//! The command `quorate-model explore`.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use quorate_model::explorer::{
    ActorWalk, Counterexample, SliceWalk, TraceWalk, Walk, choose, clean_up_at_the_end, export,
    link, serve,
};
use quorate_model::rules::mutants::Mutation;
use quorate_model::search::narrate;
use quorate_model::simulation::{SimulationTrace, run as simulate};
use quorate_model::slices;
use quorate_model::state_space::slice::Slice;
use quorate_spec::property::Claim;

use super::{AS_DECLARED, Usage, claim_named, folded, mutation_named, spinner, unknown};

/// The slice that is explored unless another one is named.
const DEFAULT: &str = "replication";

/// The same with `--actors`.
const DEFAULT_OF_ACTORS: &str = "actors";

#[derive(clap::Args)]
pub(super) struct Arguments {
    /// The slice to explore; with --mutant, one of the slices that find the mutant
    slice: Option<String>,
    /// Break a rule on purpose, find the shortest counterexample, and open it
    #[arg(long, value_name = "NAME")]
    mutant: Option<String>,
    /// Find the shortest trace of the slice that violates this claim, under the current rules of
    /// the specification, and open it
    #[arg(long, value_name = "NAME", requires = "slice", conflicts_with_all = ["mutant", "actors", "trace"])]
    claim: Option<String>,
    /// Explore the Stateright actor model: of the slice, or with every feature at once where no slice is
    /// named
    #[arg(long)]
    actors: bool,
    /// Explore a recorded run; a failing simulation test writes such a trace file
    #[arg(long, value_name = "FILE")]
    trace: Option<PathBuf>,
    /// Write the path to the violation to a file instead of opening it: a regression scenario if
    /// the name ends in .scenario, or else JSON
    #[arg(long, value_name = "FILE", conflicts_with = "address")]
    export: Option<PathBuf>,
    /// The address to listen on; port 0 selects any free port
    #[arg(long, value_name = "IP:PORT", default_value = "127.0.0.1:3000")]
    address: String,
    /// Allow an address that other machines can reach; they can then read and control the Explorer
    #[arg(long)]
    allow_remote: bool,
}

/// Where to show a walk: in the browser or in a file.
struct Destination<'a> {
    at: SocketAddr,
    export: Option<&'a Path>,
}

pub(super) fn run(arguments: &Arguments) -> Result<u8, Usage> {
    super::writable(&arguments.export)?;
    if let Some(file) = &arguments.trace {
        return open_trace(file, arguments);
    }
    let slice = arguments.slice.as_deref().map(slice_named).transpose()?;
    let mutation = arguments.mutant.as_deref().map(mutation_named).transpose()?;
    let to = destination(arguments)?;
    if arguments.actors {
        return open_actors(slice, mutation, &to);
    }
    let slices = candidates(slice, mutation)?;
    if let Some(name) = &arguments.claim {
        return open_violation(slices[0], claim_named(name)?, &to);
    }
    match mutation {
        None => open(SliceWalk::sound(slices[0]), &to),
        Some(mutation) => open_counterexample(mutation, &slices, &to),
    }
}

fn destination(arguments: &Arguments) -> Result<Destination<'_>, Usage> {
    let chosen = choose(&arguments.address, arguments.allow_remote);
    let at = chosen.map_err(|error| Usage(error.to_string()))?;
    let found = arguments.mutant.is_some() || arguments.claim.is_some();
    let counterexample = found && !arguments.actors && arguments.trace.is_none();
    if arguments.export.as_deref().is_some_and(is_scenario) && !counterexample {
        return Err(Usage(
            "only a counterexample in a slice can be saved as a regression scenario: add --mutant \
             or --claim and leave out --actors, or choose a file name that ends in .json"
                .to_owned(),
        ));
    }
    Ok(Destination { at, export: arguments.export.as_deref() })
}

fn slice_named(name: &str) -> Result<Slice, Usage> {
    let known: Vec<&str> = slices::all().iter().map(|slice| slice.name).collect();
    slices::named(name).ok_or_else(|| unknown("slice", name, &known))
}

/// The slices that fit what was asked for, at least one.
fn candidates(slice: Option<Slice>, mutation: Option<Mutation>) -> Result<Vec<Slice>, Usage> {
    let names = mutation.map_or_else(|| vec![DEFAULT], |mutation| mutation.slices().to_vec());
    let Some(slice) = slice else {
        return Ok(names.iter().filter_map(|name| slices::named(name)).collect());
    };
    if let Some(mutation) = mutation.filter(|_| !names.contains(&slice.name)) {
        let (mutant, finds) = (mutation.name(), names.join(" or "));
        return Err(Usage(format!(
            "slice {} does not catch {mutant}: leave the slice out, or choose {finds}",
            slice.name
        )));
    }
    Ok(vec![slice])
}

/// Runs a search, and shows a progress line meanwhile.
fn searched<T>(search: impl FnOnce() -> Option<T>) -> Option<T> {
    let _progress = spinner().with_message("searching for the shortest trace");
    search()
}

fn open_violation(slice: Slice, claim: Claim, to: &Destination) -> Result<u8, Usage> {
    let name = slice.name;
    if !slice.claims.contains(claim) {
        return Err(Usage(format!(
            "{claim} is not checked in slice {name}; `quorate-model claims {claim}` shows where it is"
        )));
    }
    let found = searched(|| Counterexample::under_present_rules(slice, claim));
    let Some(found) = found else {
        return Err(Usage(format!(
            "{claim} holds in slice {name}, so there is no trace to show. If you have broken a \
             rule on purpose, build this program again"
        )));
    };
    show(found, to)
}

/// Prints the trace, then serves it or writes it to a file.
fn show(found: Counterexample, to: &Destination) -> Result<u8, Usage> {
    say!("{}\n", folded(&narrate::trace(found.walk.model(), &found.trace, found.claim)));
    if let Some(file) = to.export.filter(|file| is_scenario(file)) {
        return write(file, &found.scenario().to_string());
    }
    finish(found.walk, &found.trace.actions(), "The violation", to)
}

fn is_scenario(file: &Path) -> bool {
    file.extension().is_some_and(|extension| extension == "scenario")
}

/// Serves the walk, or writes the path through these actions to a file. `end` names the path's
/// last state.
fn finish<W: Walk>(
    walk: W,
    actions: &[W::Action],
    end: &str,
    to: &Destination,
) -> Result<u8, Usage> {
    let Some(file) = to.export else {
        say!("{end} in the Explorer: {}\nPress Ctrl-C to stop.", link(&walk, to.at, actions));
        clean_up_at_the_end();
        serve(walk, to.at).map_err(|error| Usage(error.to_string()))?;
        return Ok(AS_DECLARED);
    };
    let document = export(walk, actions).expect("the path belongs to the walk");
    let text =
        serde_json::to_string_pretty(&document).expect("the keys of the document are strings");
    write(file, &format!("{text}\n"))
}

fn write(file: &Path, text: &str) -> Result<u8, Usage> {
    let shown = file.display();
    std::fs::write(file, text)
        .map_err(|error| Usage(format!("cannot write {shown}: {error}; choose another file")))?;
    say!("written to {shown}");
    Ok(AS_DECLARED)
}

fn open_counterexample(
    mutation: Mutation,
    slices: &[Slice],
    to: &Destination,
) -> Result<u8, Usage> {
    let Some(found) = searched(|| Counterexample::find(mutation, slices)) else {
        let names: Vec<_> = slices.iter().map(|slice| slice.name).collect();
        let (mutant, names) = (mutation.name(), names.join(", "));
        return Err(Usage(format!("{names} did not catch {mutant}, so there is no trace to show")));
    };
    say!("{}: {}", mutation.name(), mutation.about());
    show(found, to)
}

fn open_actors(
    slice: Option<Slice>,
    mutation: Option<Mutation>,
    to: &Destination,
) -> Result<u8, Usage> {
    let slice = slice.or_else(|| slices::named(DEFAULT_OF_ACTORS));
    let slice = slice.expect("the default is in the catalogue");
    let Some(mut walk) = ActorWalk::of(&slice, mutation) else {
        return Err(Usage(format!(
            "the actor model lacks a feature of slice {} (writes that a crash can lose, \
             snapshots, transfers, cut links, or an established leader): leave out --actors, or \
             choose another slice",
            slice.name
        )));
    };
    let Some(mutation) = mutation else { return open(walk, to) };
    let (mutant, claim) = (mutation.name(), mutation.killer());
    say!("{mutant}: {}", mutation.about());
    let Some(way) = searched(|| walk.find_counterexample()) else {
        say!(
            "A short search found no trace that breaks {claim} in the actor model of slice {}. \
             The Explorer opens at the start.\n",
            slice.name
        );
        return open(walk, to);
    };
    let trace = way.trace(walk.model());
    say!("{}", folded(&narrate::trace(&walk.model().raft, &trace, claim)));
    finish(walk, &way.actions(), "The violation", to)
}

fn open_trace(file: &Path, arguments: &Arguments) -> Result<u8, Usage> {
    let others = [
        (arguments.slice.is_some(), "the slice"),
        (arguments.mutant.is_some(), "--mutant"),
        (arguments.actors, "--actors"),
    ];
    let others: Vec<_> = others.iter().filter(|(given, _)| *given).map(|(_, what)| *what).collect();
    if !others.is_empty() {
        let others = others.join(" and ");
        return Err(Usage(format!("the trace file already says what to run: leave out {others}")));
    }
    let shown = file.display();
    // Read the file first, because serving changes the working directory.
    let text = std::fs::read_to_string(file)
        .map_err(|error| Usage(format!("cannot read {shown}: {error}")))?;
    let name = file.file_name().unwrap_or(file.as_os_str()).to_string_lossy();
    let refused = |error: &dyn std::error::Error| Usage(format!("{shown}: {error}"));
    let walk = TraceWalk::of_file(&name, &text).map_err(|error| refused(&error))?;
    let (setup, trace) = SimulationTrace::parse(&text).map_err(|error| refused(&error))?;
    let to = destination(arguments)?;
    say!("trace {name}: {setup}, {} steps", walk.last());
    match simulate(&setup, &trace) {
        Ok(_) => say!("No claim is false in this trace.\n"),
        Err(failure) => say!("False at the end: {}\n", failure.found),
    }

    let actions: Vec<usize> = (1..=walk.last()).collect();
    finish(walk, &actions, "The last step", &to)
}

fn open<W: Walk>(walk: W, to: &Destination) -> Result<u8, Usage> {
    let header = walk.header();
    say!("{} {}: {}", header.kind, header.slice, header.about);
    say!("{}\n", header.bounds);
    finish(walk, &[], "The start", to)
}
