//! Searches one scenario on each processor, and shows the progress.

use std::cell::Cell;
use std::io::{IsTerminal, stderr};
use std::sync::{Arc, Mutex, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use quorate_actors::results::{Outcome, grouped, search, shortest};
use quorate_actors::{Bug, Scenario, model};

use crate::request::Request;

/// The outcomes in the order of the scenarios, up to the first that has a run.
pub(crate) fn search_all(request: &Request) -> Result<Vec<Outcome>, &'static str> {
    let mut results = Vec::new();
    let mut jobs = Vec::new();
    for scenario in request.scenarios() {
        let (sender, result) = mpsc::channel();
        jobs.insert(0, (scenario, sender));
        results.push(result);
    }
    let jobs = Arc::new(Mutex::new(jobs));
    for _ in 0..thread::available_parallelism().map_or(1, usize::from) {
        let jobs = jobs.clone();
        let request = request.clone();
        let next = move || jobs.lock().ok()?.pop();
        thread::spawn(move || {
            while let Some((scenario, sender)) = next() {
                drop(sender.send(search_one(scenario, &request)));
            }
        });
    }
    let mut outcomes: Vec<Outcome> = Vec::new();
    for result in results {
        if outcomes.last().is_some_and(|it| it.run.is_some()) {
            break;
        }
        outcomes.push(result.recv().map_err(|_| "The search has panicked, so it has no result.")?);
    }
    jobs.lock().into_iter().for_each(|mut jobs| jobs.clear());
    Ok(outcomes)
}

fn search_one(scenario: Scenario, request: &Request) -> Outcome {
    let (end, pause) = if stderr().is_terminal() { ('\r', 200) } else { ('\n', 10_000) };
    let (verb, unit) =
        if scenario.is_sampled() { ("Walking", "steps") } else { ("Searching", "states") };
    let start = Instant::now();
    let line = |count: usize| {
        let seconds = start.elapsed().as_secs();
        format!("{verb:<9} {:<8} {:>10} {unit:<6} {seconds:>3} s", scenario.name, grouped(count))
    };
    let shown = Cell::new(start);
    let progress = |count: usize| {
        if shown.get().elapsed() >= Duration::from_millis(pause) {
            eprint!("{}{end}", line(count));
            shown.set(Instant::now());
        }
    };
    let model = || model(scenario, request.bug);
    let expects_run = request.bug != Bug::None && !scenario.is_sampled();
    let first = (!expects_run).then(|| search(model(), request.property, request.seed, &progress));
    let outcome = match first {
        Some(outcome) if outcome.run.is_none() || scenario.is_sampled() => outcome,
        _ => shortest(model(), request.property, &progress),
    };
    eprintln!("{}", line(outcome.states));
    outcome
}
