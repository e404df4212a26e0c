//! The command `quorate-model claims`.

use std::path::{Path, PathBuf};

use quorate_checker::search::check::SliceResult;
use quorate_checker::slices;
use quorate_model::ledger::{
    self, ActorResults,
    results::{Record, ResultFile},
};
use quorate_spec::property::Claim;

use super::catalogue_run::CatalogueRun;
use super::text::sentences;
use super::{
    AS_DECLARED, PROGRAM, Usage, VIOLATED, claim_named, grouped, is_standard_output,
    number_of_threads, text, threads,
};

pub(super) const RESULTS: &str = "model/results.json";
pub(super) const DEEP: &str = "model/deep.json";

#[derive(clap::Args)]
pub(super) struct Arguments {
    /// The claims to explain: the actor model's result, the code, the bounds, and commands to try
    names: Vec<String>,
    /// With a name: also list the slices, the deep slices, the witnesses and the mutants
    #[arg(short, long, requires = "names")]
    verbose: bool,
    /// Run all checks, but compare the files instead of writing them
    #[arg(long, conflicts_with = "names")]
    check: bool,
    /// Write or compare only the page, without running the checks
    #[arg(long, conflicts_with = "names")]
    page: bool,
    /// The claims ledger; `-` writes it to standard output
    #[arg(long, value_name = "FILE", default_value = "CLAIMS.md", conflicts_with = "names")]
    file: PathBuf,
    /// The results of the default slices, which this command writes too
    #[arg(long, value_name = "FILE", default_value = RESULTS)]
    results: PathBuf,
    /// The results of the deep slices, which `check --deep --record` writes
    #[arg(long, value_name = "FILE", default_value = DEEP)]
    deep: PathBuf,
    /// The number of checker threads (default: one for each core)
    #[arg(long, value_name = "N", value_parser = number_of_threads, conflicts_with_all = ["names", "page"])]
    threads: Option<usize>,
}

pub(super) fn run(arguments: &Arguments) -> Result<u8, Usage> {
    if !arguments.names.is_empty() {
        return explain(arguments);
    }

    // Report a wrong directory before the long run.
    if !arguments.page && arguments.results.parent().is_some_and(|it| !it.join(".").exists()) {
        let advice = "run this in the project's root, or name a claim to explain";
        return Err(Usage(format!(
            "the folder of {} is missing; {advice}",
            arguments.results.display()
        )));
    }

    let prints_page = !arguments.check && is_standard_output(&arguments.file);
    if prints_page {
        text::reserve_output();
    }

    let code = if arguments.page { AS_DECLARED } else { run_all(arguments)? };
    if code != AS_DECLARED {
        return Ok(code);
    }

    let path = &arguments.file;
    let fresh = ledger::page(&record_of(arguments)?);
    if prints_page {
        text::print_document(fresh.trim_end());
        return Ok(AS_DECLARED);
    }
    if !arguments.check {
        std::fs::write(path, fresh).map_err(|error| refused("write", path, &error))?;
        say!("{} is written", path.display());
        return Ok(AS_DECLARED);
    }

    let kept = std::fs::read_to_string(path).map_err(|error| refused("read", path, &error))?;
    if let Some((line, was, is)) = ledger::first_difference(&kept, &fresh) {
        say!("{} is out of date at line {line}:\n  - {was}\n  + {is}", path.display());
        say!("`quorate-model claims` writes it again");
        return Ok(VIOLATED);
    }

    say!("{} is up to date", path.display());
    Ok(AS_DECLARED)
}

/// Runs every default check. If all results are as expected, they are saved, or compared.
fn run_all(arguments: &Arguments) -> Result<u8, Usage> {
    let threads = threads(arguments.threads);
    // Read the file before the long run, to report a problem at once.
    let kept = load(&arguments.results)?;

    let run = CatalogueRun::whole(&slices::regular(), &quorate_checker::one_server::all(), threads);
    let code = run.conclude();
    if code != AS_DECLARED {
        say!(
            "Some results are unexpected, so no file was written or compared. `just record` accepts new counts"
        );
        return Ok(code);
    }

    record(&run.slices, &kept, arguments)
}

fn record(checked: &[SliceResult], kept: &ResultFile, arguments: &Arguments) -> Result<u8, Usage> {
    let path = &arguments.results;
    let fresh = ResultFile::of_runs(checked);
    if !arguments.check {
        fresh.save(path).map_err(|error| refused("write", path, &error))?;
    } else if let Some(slice) = kept.outdated(&fresh) {
        say!("{} has no present result for {slice}", path.display());
        say!("`quorate-model claims` writes it again");
        return Ok(VIOLATED);
    }
    Ok(AS_DECLARED)
}

fn explain(arguments: &Arguments) -> Result<u8, Usage> {
    let claims = arguments.names.iter().map(|name| claim_named(name));
    let claims = claims.collect::<Result<Vec<_>, _>>()?;
    let record = record_of(arguments)?;

    for (name, claim) in arguments.names.iter().zip(claims) {
        print_actor_model(name, claim);
        let entry = claim.entry();
        say_folded!("{claim}: {} (thesis {})", entry.sentence, entry.thesis);
        say!("");

        let rows = if arguments.verbose { ledger::rows } else { ledger::summary };
        say!("{}\n", sentences(rows(claim, &record)));
        if !arguments.verbose {
            say!("With -v, this command lists the slices, witnesses and mutants.\n");
        }

        for command in ledger::commands(claim, &record) {
            say!("{PROGRAM} {command}");
        }
        say!("");
    }
    Ok(AS_DECLARED)
}

/// Prints the actor model's result and commands, if it has the property of this name.
fn print_actor_model(name: &str, claim: Claim) {
    let results = ActorResults::built_in();
    let Some(property) = results.property(name) else { return };
    let verdicts = results.sentences(property, grouped);
    say_folded!("{verdicts} These commands check it, and break it with a planted bug:");
    say!("\n{}\n", ActorResults::commands(property).join("\n"));
    if property == claim.name() {
        say!("The rest is about the larger checker, which has the same claim.");
    } else {
        say_folded!("The rest is about the larger checker, which checks it as part of {claim}.");
    }
    say!("");
}

/// The results in the files. Outside of the repository, those that the program was built with.
fn record_of(arguments: &Arguments) -> Result<Record, Usage> {
    let Record { results, deep } = Record::built_in();
    let load_or = |path: &Path, default: &str, built_in| match path.exists() {
        true => load(path),
        false if path == Path::new(default) => Ok(built_in),
        false => Err(Usage(format!("{} does not exist: choose another file", path.display()))),
    };
    Ok(Record {
        results: load_or(&arguments.results, RESULTS, results)?,
        deep: load_or(&arguments.deep, DEEP, deep)?,
    })
}

pub(super) fn load(path: &Path) -> Result<ResultFile, Usage> {
    ResultFile::load(path).map_err(|error| {
        Usage(format!("cannot read {}: {error}; restore the file, or delete it", path.display()))
    })
}

pub(super) fn refused(verb: &str, path: &Path, error: &std::io::Error) -> Usage {
    Usage(format!("cannot {verb} {}: {error}; run this in the project's root", path.display()))
}
