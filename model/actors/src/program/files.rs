//! Saves a run for `--export`, and opens a saved run for `--trace`.

use std::error::Error;
use std::fs;
use std::io::{Write, stderr, stdout};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use quorate_actors::Bug;
use quorate_actors::results::saved::{SavedActorRun, export};
use quorate_actors::results::{Report, wrapped};
use quorate_actors::search::Run;

use crate::explorer;
use crate::request::Request;

/// All that the command line may have beside `--trace`. A replay needs only one thread.
const BESIDE_TRACE: [&str; 6] =
    ["--trace", "explore", "--address", "--allow-remote", "--json", "--threads"];

/// The value of `--trace`.
pub(crate) fn to_open(text: &str) -> Result<PathBuf, &'static str> {
    if text.is_empty() || text.starts_with('-') {
        Err("the name of a file")
    } else {
        Ok(text.into())
    }
}

/// The value of `--export`. A wrong name fails here, and not after a long search.
pub(crate) fn to_save(text: &str) -> Result<PathBuf, &'static str> {
    let file = to_open(text)?;
    if text.ends_with(".itf.json") || text.ends_with(".scenario") {
        return Err("a name such as run.json: only quorate-model writes ITF and scenarios");
    }

    let has_folder = file.parent().is_some_and(|folder| Path::new(".").join(folder).is_dir());
    if !has_folder || file.is_dir() {
        return Err("the name of a file in a folder that exists");
    }
    Ok(file)
}

/// Refuses the words that would have no effect beside `--trace` or `--export`.
pub(crate) fn check_combination(request: &Request) -> Result<(), String> {
    let mut names = request.words.iter().filter_map(|word| word.split('=').next());
    if request.trace.is_some()
        && let Some(other) = names.find(|name| !BESIDE_TRACE.contains(name))
    {
        return Err(format!("The file of --trace says what to run. Leave out {other:?}."));
    }

    if request.export.is_some() && request.explore {
        return Err("--export saves a run instead of opening it. Leave out `explore`.".into());
    }
    Ok(())
}

/// Writes the report's run, if it has one. The note goes to stderr, so that `--json` stays whole.
pub(crate) fn save(report: &Report, file: &Path) -> Result<(), Box<dyn Error>> {
    let Some((scenario, run)) = report.run() else {
        return Ok(writeln!(stderr(), "The check has no run, so {file:?} is not written.")?);
    };

    let text = format!("{:#}\n", export(scenario, report.bug, run));
    fs::write(file, text).map_err(|error| {
        format!("Cannot write {file:?}: {error}. Choose another file for --export.")
    })?;
    Ok(writeln!(stderr(), "The run is saved in {file:?}. --trace opens it.")?)
}

/// Replays the run in this file, and prints or serves it. The program exits as the run's search did.
pub(crate) fn open(file: &Path, request: &Request) -> Result<ExitCode, Box<dyn Error>> {
    let text = fs::read_to_string(file)
        .map_err(|error| format!("Cannot read {file:?}: {error}. Name a file from --export."))?;
    let saved =
        SavedActorRun::replay(&text).map_err(|error| wrapped(&format!("{file:?} {error}"), ""))?;
    let SavedActorRun { scenario, bug, run } = &saved;

    if request.explore {
        explorer::serve(*scenario, *bug, Some(run), None, request.reserve_address()?)?;
    } else if request.json {
        writeln!(stdout(), "{:#}", export(scenario, *bug, run))?;
    } else {
        writeln!(stdout(), "{}", in_words(&saved))?;
    }
    Ok(if run.is_counterexample() { ExitCode::FAILURE } else { ExitCode::from(3) })
}

fn in_words(saved: &SavedActorRun) -> String {
    let SavedActorRun { scenario, bug, run } = saved;
    let mut paragraphs = Vec::new();
    if *bug != Bug::None {
        let planted = format!("The servers have the planted bug {bug:?}. {}", bug.about());
        paragraphs.push(wrapped(&planted, ""));
    }
    paragraphs.extend(saved.paragraphs());

    let Run { verb, property, .. } = run;
    let word = if run.is_counterexample() { "Failed" } else { "Stopped" };
    let verdict =
        format!("{word}: this run {verb} {property} in the scenario `{}`.", scenario.name);
    paragraphs.push(wrapped(&verdict, ""));
    paragraphs.join("\n\n")
}
