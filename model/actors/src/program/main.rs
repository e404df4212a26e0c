//! The command line: checks the scenarios, or serves a run in Stateright's Explorer.

mod ctrl_c;
mod deep;
mod explorer;
mod files;
mod help;
mod jobs;
mod json;
mod options;
mod progress;
mod request;
mod tables;

use std::error::Error;
use std::io::{self, Write, stderr, stdout};
use std::panic;
use std::process::ExitCode;
use std::sync::Once;

use quorate_actors::results::{Report, wrapped};
use quorate_actors::search::{Outcome, slow_conditions};
use quorate_actors::{Bug, RELEASE, Scenario, uses_symmetry};

use request::Request;

fn main() -> ExitCode {
    // A panic in the protocol breaks NoFatalError, and happens again in each replay of that run.
    let report_panic = panic::take_hook();
    let once = Once::new();
    panic::set_hook(Box::new(move |panic| once.call_once(|| report_panic(panic))));

    let words = Vec::from_iter(std::env::args_os().skip(1).map(|it| it.display().to_string()));
    let result = panic::catch_unwind(|| run(&words));
    let result =
        result.unwrap_or_else(|_| Err("The check has panicked, so it has no result.".into()));

    let code = result.unwrap_or_else(|error| {
        // `eprintln!` would panic if stderr is closed.
        let _ = writeln!(stderr(), "{error}");
        ExitCode::from(2)
    });

    ctrl_c::end_if_pressed();
    code
}

fn run(words: &[String]) -> Result<ExitCode, Box<dyn Error>> {
    if words.iter().any(|word| word == "--help" || word == "-h") {
        writeln!(stdout(), "{}", help::help())?;
        return Ok(ExitCode::SUCCESS);
    }

    if words.iter().any(|word| word == "--version" || word == "-V") {
        writeln!(stdout(), "quorate-actors {RELEASE}")?;
        return Ok(ExitCode::SUCCESS);
    }

    let request = Request::parse(words)?;
    if let Some(file) = &request.trace {
        return files::open(file, &request);
    }
    warn_of_slow_conditions(&request);
    if request.explore {
        return explore(&request);
    }

    ctrl_c::catch()?;
    let outcomes = jobs::search_all(&request);
    let report = report(&outcomes, &request);
    print(&report, &request)?;
    if let Some(file) = &request.export {
        files::save(&report, file)?;
    }
    Ok(exit_code(&report))
}

/// Without this warning, such a search would seem to hang.
fn warn_of_slow_conditions(request: &Request) {
    let symbolic = request.scenarios().into_iter().find(Scenario::bounds_links);
    let slow = symbolic.map(|it| slow_conditions(&request.model(it))).unwrap_or_default();

    if let Some(name) = slow.first() {
        let warning = format!(
            "Warning: {name} is your own or edited condition, so the symbolic search must list every \
             state. If the condition reads no message, add it to YOUR_OWN in search/symbolic/reads.rs."
        );
        let _ = writeln!(stderr(), "{}", wrapped(&warning, ""));
    }
}

fn explore(request: &Request) -> Result<ExitCode, Box<dyn Error>> {
    let listener = request.reserve_address()?;

    if request.only_opens() {
        explorer::serve(request.scenario_to_open(), request.bug, None, None, listener)?;
        return Ok(ExitCode::SUCCESS);
    }

    let outcomes = jobs::search_all(request);
    let report = report(&outcomes, request);
    if let Some((scenario, run)) = report.run() {
        explorer::serve(*scenario, request.bug, Some(run), report.way_to_harm(), listener)?;
        return Ok(exit_code(&report));
    }

    print(&report, request)?;
    if report.has_passed() {
        explorer::serve(request.scenario_to_open(), request.bug, None, None, listener)?;
    }
    Ok(exit_code(&report))
}

fn report<'a>(outcomes: &'a [Outcome], request: &Request) -> Report<'a> {
    Report { outcomes, bug: request.bug, wanted: request.property, seed: request.seed() }
}

fn print(report: &Report, request: &Request) -> io::Result<()> {
    if request.json {
        let mut json = json::json(report);
        if request.is_whole_deep_check() {
            json["left_out"] = deep::left_out().map(|it| it.name).collect();
        }
        return writeln!(stdout(), "{json:#}");
    }

    let code = match report.bug {
        Bug::None => "on Quorate's production protocol code",
        _ => "with that bug in the protocol",
    };
    let mut paragraphs = vec![report.findings(Some(code))];
    if request.is_whole_deep_check() && report.run().is_none() {
        paragraphs.push(deep::limits());
    }
    if let Some(reason) = request.why_not_symbolic().filter(|_| report.run().is_none()) {
        let note = format!("This check leaves out the symbolic searches, because {reason}.");
        paragraphs.push(wrapped(&note, ""));
    }
    if request.verbose {
        paragraphs.push(tables::details(report));
    }
    paragraphs.extend(note_on_symmetry(report, request).map(str::to_owned));
    paragraphs.push(report.verdict());
    writeln!(stdout(), "{}", paragraphs.join("\n\n"))
}

/// Says how the searches have counted their states. The usual way is only worth a line under `-v`.
fn note_on_symmetry(report: &Report, request: &Request) -> Option<&'static str> {
    let scenarios = report.outcomes.iter().map(|it| it.scenario);
    let searched = Vec::from_iter(scenarios.filter(|it| !it.is_sampled() && !it.is_symbolic()));

    let prints_counts = request.verbose || report.run().is_none();
    if searched.is_empty() || !prints_counts {
        return None;
    }

    if searched.into_iter().all(|it| uses_symmetry(&request.model(it))) {
        request.verbose.then_some("States that differ only in the names of servers count once.")
    } else {
        Some("Your own or edited condition has turned the symmetry reduction off.")
    }
}

fn exit_code(report: &Report) -> ExitCode {
    if report.has_passed() {
        ExitCode::SUCCESS
    } else if report.failures().is_empty() {
        ExitCode::from(3)
    } else {
        ExitCode::FAILURE
    }
}
