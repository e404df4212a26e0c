//! Searches one scenario on each processor, and keeps the time limit.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};

use quorate_actors::results::{Outcome, interrupt, search};
use quorate_actors::{STAKES, Scenario, model_for};

use crate::progress::Progress;
use crate::request::Request;

/// Most bugs show within so many steps of some walk.
const SHORT_WALK: usize = 100_000;

/// One search, as its thread sees it.
struct Job {
    scenario: Scenario,
    states: Arc<AtomicUsize>,
    result: Sender<Outcome>,
}

/// One search, as the main thread sees it.
struct Awaited {
    scenario: Scenario,
    /// Whether it takes only the first steps of a walk that is repeated in full later.
    is_short: bool,
    states: Arc<AtomicUsize>,
    result: Receiver<Outcome>,
}

/// The outcomes in the order of the scenarios, up to the first that has a run. So the result does not
/// depend on the number of processors.
pub(crate) fn search_all(request: &Request) -> Result<Vec<Outcome>, &'static str> {
    let awaited = start_jobs(request);
    let mut progress = Progress::new(awaited.len());

    let mut outcomes = Vec::new();
    for job in awaited {
        let outcome = wait_for(&job, request.time_limit, &mut progress)?;
        let has_run = outcome.run.is_some();

        // The run of a short walk is also the run of the full one.
        if has_run || !job.is_short {
            let scenario = Scenario { steps: job.scenario.steps, ..outcome.scenario };
            outcomes.push(Outcome { scenario, ..outcome });
        }
        if has_run {
            break;
        }
    }

    // The other searches would go on beside the Explorer.
    interrupt();
    Ok(outcomes)
}

fn start_jobs(request: &Request) -> Vec<Awaited> {
    let mut jobs = VecDeque::new();
    let mut awaited = Vec::new();
    for (scenario, is_short) in plan(request) {
        let states = Arc::new(AtomicUsize::new(0));
        let (sender, result) = mpsc::channel();

        let searched = if is_short { short_walk(scenario) } else { scenario };
        jobs.push_back(Job { scenario: searched, states: states.clone(), result: sender });
        awaited.push(Awaited { scenario, is_short, states, result });
    }

    let jobs = Arc::new(Mutex::new(jobs));
    for _ in 0..thread::available_parallelism().map_or(1, usize::from) {
        let jobs = jobs.clone();
        let request = request.clone();
        thread::spawn(move || work(&jobs, &request));
    }
    awaited
}

/// The first steps of this walk. They run without the monitor, so that harm which is near comes first.
fn short_walk(walk: Scenario) -> Scenario {
    Scenario { steps: walk.steps.min(SHORT_WALK), is_monitored: false, ..walk }
}

/// Each scenario, and whether it is a short walk. Short walks go first, because they find most bugs
/// within seconds.
fn plan(request: &Request) -> Vec<(Scenario, bool)> {
    let scenarios = request.scenarios();
    let wants_harm = request.property.is_none_or(|name| STAKES.iter().any(|it| it.0 == name));
    let has_search = scenarios.iter().any(|it| !it.is_sampled());

    let mut plan = Vec::new();
    if has_search && wants_harm {
        plan.extend(scenarios.iter().filter(|it| it.is_sampled()).map(|walk| (*walk, true)));
    }
    plan.extend(scenarios.into_iter().map(|scenario| (scenario, false)));
    plan
}

fn work(jobs: &Mutex<VecDeque<Job>>, request: &Request) {
    loop {
        let job = jobs.lock().expect("no thread panics with this lock").pop_front();
        let Some(Job { scenario, states, result }) = job else { return };

        let count = |so_far: usize| states.store(so_far, Ordering::Relaxed);
        let model = model_for(scenario, request.bug, request.property);
        let outcome = search(model, request.property, request.seed, &count);

        // Nobody listens once an earlier search has found a run.
        if result.send(outcome).is_err() {
            return;
        }
    }
}

fn wait_for(
    job: &Awaited,
    time_limit: Option<Instant>,
    progress: &mut Progress,
) -> Result<Outcome, &'static str> {
    progress.begin_next();
    loop {
        if time_limit.is_some_and(|end| Instant::now() >= end) {
            interrupt();
        }

        match job.result.recv_timeout(Duration::from_millis(50)) {
            Ok(outcome) => return Ok(outcome),
            Err(RecvTimeoutError::Timeout) => {
                progress.show(&job.scenario, job.states.load(Ordering::Relaxed));
            }
            Err(RecvTimeoutError::Disconnected) => {
                return Err("The search has panicked, so it has no result.");
            }
        }
    }
}
