//! The command line: checks the scenarios, or serves a run in Stateright's Explorer.

mod explorer;
mod jobs;
mod report;
mod request;

use std::error::Error;
use std::io::{Write, stdout};
use std::panic;
use std::process::ExitCode;
use std::sync::Once;

use quorate_actors::Bug;

use request::{help, parse};

fn main() -> ExitCode {
    // A panic in the protocol breaks NoFatalError, and happens again in each replay of that run.
    let report_panic = panic::take_hook();
    let once = Once::new();
    panic::set_hook(Box::new(move |panic| once.call_once(|| report_panic(panic))));

    let words = Vec::from_iter(std::env::args_os().skip(1).map(|it| it.display().to_string()));
    match run(&words) {
        Ok(code) => code,
        Err(error) => {
            eprintln!("{error}");
            ExitCode::from(2)
        }
    }
}

fn run(words: &[String]) -> Result<ExitCode, Box<dyn Error>> {
    if words.iter().any(|word| word == "--help" || word == "-h") {
        writeln!(stdout(), "{}", help())?;
        return Ok(ExitCode::SUCCESS);
    }
    let request = parse(words)?;
    let listener = request.explore.then(|| explorer::reserve(&request.address)).transpose()?;
    let is_sound = request.bug == Bug::None;
    let only_opens = request.explore && is_sound && request.property.is_none();
    let outcomes = if only_opens { Vec::new() } else { jobs::search_all(&request)? };
    let failures = report::failures(&outcomes, request.property);
    let found = outcomes.iter().find_map(|it| Some((it.scenario, it.run.as_ref()?)));

    if request.json {
        writeln!(stdout(), "{:#}", report::json(&outcomes, &failures, &request))?;
    } else if !only_opens && (listener.is_none() || found.is_none()) {
        report::print(&mut stdout(), &outcomes, &failures, &request)?;
    }
    match (listener, found) {
        (Some(listener), Some((scenario, run))) => {
            explorer::serve(scenario, request.bug, Some(run), listener)?;
        }
        (Some(listener), None) if is_sound && failures.is_empty() => {
            explorer::serve(request.scenario_to_open(), request.bug, None, listener)?;
        }
        _ => {}
    }
    if !failures.is_empty() {
        return Ok(ExitCode::FAILURE);
    }
    Ok(if found.is_none() { ExitCode::SUCCESS } else { ExitCode::from(3) })
}
