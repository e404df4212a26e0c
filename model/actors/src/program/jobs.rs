//! Shares the threads among the searches of a check, and stops them at a limit or at Ctrl-C.

use std::collections::BTreeMap;
use std::num::NonZeroUsize;
use std::ops::ControlFlow;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::{Mutex, OnceLock, mpsc};
use std::thread::{self, Scope};
use std::time::{Duration, Instant};

use quorate_actors::search::{Interruption, Outcome, Search, Stage};
use quorate_actors::{Bug, Invariant, LARGE, REFINES, Scenario, uses_symmetry};

use crate::ctrl_c;
use crate::deep::recorded_states;
use crate::progress::Progress;
use crate::request::Request;

/// Most bugs show within so many steps of some walk.
const SHORT_WALK: usize = 100_000;

/// Under a wider bound, so many states are searched breadth first.
const NEAR_STATES: usize = 300_000;

/// One search, or the walks of one scenario.
pub(crate) struct Job {
    pub(crate) scenario: Scenario,
    pub(crate) recorded_states: Option<NonZeroUsize>,
    /// Whether it takes only the first steps of a walk that is repeated in full later.
    is_short: bool,
    so_far: Mutex<(Stage, usize)>,
}

/// What all threads share.
struct Check<'a> {
    request: &'a Request,
    jobs: Vec<Job>,
    interruption: OnceLock<Interruption>,
}

/// The outcomes in the order of the scenarios, up to the first that has a run. A panic in a later
/// scenario does not count. So the result does not depend on the number of threads.
pub(crate) fn search_all(request: &Request) -> Vec<Outcome> {
    let check = Check { request, jobs: plan(request), interruption: OnceLock::new() };

    let outcomes = thread::scope(|scope| {
        let outcomes = check.run_jobs(scope);

        // Ends the searches whose outcomes do not count.
        check.interrupt(Interruption::TimeLimit);
        outcomes
    });
    let outcomes = outcomes.unwrap_or_else(|panic| resume_unwind(panic));

    without_short_walks(&check.jobs, outcomes)
}

/// A full walk repeats its short one. So the short one counts only if it has a run, or if the full
/// one was interrupted.
fn without_short_walks(jobs: &[Job], outcomes: Vec<Outcome>) -> Vec<Outcome> {
    let mut short_walks: Vec<Outcome> = Vec::new();
    let mut kept = Vec::new();

    for (job, mut outcome) in jobs.iter().zip(outcomes) {
        if job.is_short && outcome.run.is_none() {
            short_walks.push(outcome);
            continue;
        }

        let short = short_walks.iter().find(|it| it.scenario.name == job.scenario.name);
        if let Some(short) = short.filter(|_| outcome.interruption.is_some()) {
            add_short_walk(&mut outcome, short);
        }
        kept.push(outcome);
    }
    kept
}

/// Both take the same steps, so all figures come from the one that got further.
fn add_short_walk(interrupted: &mut Outcome, short: &Outcome) {
    interrupted.add_violations_of(short);

    if short.states > interrupted.states {
        interrupted.states = short.states;
        interrupted.walks = short.walks;
        interrupted.depth = short.depth;
        interrupted.coverage.clone_from(&short.coverage);
        interrupted.highest_term = short.highest_term;
    }
}

/// Short walks go first, because they find most bugs within seconds.
fn plan(request: &Request) -> Vec<Job> {
    let scenarios = request.scenarios();
    let is_harm = |name| name != REFINES && Invariant::named(name).is_some();
    let has_search = scenarios.iter().any(|it| !it.is_sampled());

    let is_as_recorded =
        |scenario| request.bug == Bug::None && uses_symmetry(&request.model(scenario));
    let job = |scenario: &Scenario, is_short| Job {
        scenario: *scenario,
        recorded_states: recorded_states(scenario).filter(|_| is_as_recorded(*scenario)),
        is_short,
        so_far: Mutex::default(),
    };

    let mut jobs = Vec::new();
    if has_search && request.property.is_none_or(is_harm) {
        jobs.extend(scenarios.iter().filter(|it| it.is_sampled()).map(|walk| job(walk, true)));
    }
    jobs.extend(scenarios.iter().map(|scenario| job(scenario, false)));
    jobs
}

impl Check<'_> {
    /// Begins the jobs in their order, each when enough threads are free.
    fn run_jobs<'s>(&'s self, scope: &'s Scope<'s, '_>) -> thread::Result<Vec<Outcome>> {
        let (sender, results) = mpsc::channel();
        let mut progress = Progress::new(self.jobs.len());
        let mut outcomes = BTreeMap::new();
        let mut free = self.request.threads;
        let mut begun = 0;
        let mut needed = self.jobs.len();

        while let Some(awaited) = (0..needed).find(|position| !outcomes.contains_key(position)) {
            if ctrl_c::is_pressed() {
                self.interrupt(Interruption::CtrlC);
            }
            if self.request.time_limit.is_some_and(|end| Instant::now() >= end) {
                self.interrupt(Interruption::TimeLimit);
            }

            while begun < needed
                && let Some(threads) = self.threads_for(begun, free)
            {
                let sender = sender.clone();
                let search = AssertUnwindSafe(move || self.search(&self.jobs[begun], threads));
                scope.spawn(move || drop(sender.send((begun, threads, catch_unwind(search)))));

                free -= threads;
                begun += 1;
            }

            let Ok((position, threads, result)) = results.recv_timeout(Duration::from_millis(50))
            else {
                progress.show(&self.jobs[awaited], awaited);
                continue;
            };

            free += threads;
            let goes_on = result.as_ref().is_ok_and(|outcome| outcome.run.is_none());
            if !goes_on {
                needed = needed.min(position + 1);
            }
            outcomes.insert(position, result);
        }
        outcomes.into_values().take(needed).collect()
    }

    /// The first cause counts.
    fn interrupt(&self, cause: Interruption) {
        self.interruption.get_or_init(|| cause);
    }

    /// `None` if the job must wait. Stateright cannot add threads to a running search, so a large
    /// search waits for all of them.
    fn threads_for(&self, position: usize, free: usize) -> Option<usize> {
        let scenario = &self.jobs[position].scenario;
        let is_large = has_wider_bound(scenario) || LARGE.iter().any(|it| it.name == scenario.name);
        let waiting = self.jobs.len() - position;

        let threads = if scenario.is_sampled() || scenario.is_symbolic() {
            1
        } else if is_large {
            self.request.threads
        } else {
            (free / waiting).max(1)
        };
        if threads <= free { Some(threads) } else { None }
    }

    fn search(&self, job: &Job, threads: usize) -> Outcome {
        let scenario = if job.is_short { short_walk(job.scenario) } else { job.scenario };

        let progress = |stage, states| {
            job.note(stage, states);
            self.interruption.get().copied().map_or(ControlFlow::Continue(()), ControlFlow::Break)
        };
        let usual = Search::default();
        let search = Search {
            wanted: self.request.property,
            seed: self.request.seed(),
            threads,
            near_states: if has_wider_bound(&scenario) { NEAR_STATES } else { 0 },
            memory: self.request.memory.or(usual.memory),
            counts_steps: self.request.coverage,
            progress: &progress,
            ..usual
        };

        let mut outcome = search.run(&self.request.model(scenario));
        if let Some(cause) = outcome.interruption {
            // A search notices the memory limit itself. That limit ends the whole check too.
            self.interrupt(cause);
        }
        outcome.scenario.steps = job.scenario.steps;
        outcome
    }
}

/// Whether a flag allows more than the scenario of this name does.
fn has_wider_bound(scenario: &Scenario) -> bool {
    let usual = Scenario::named(scenario.name).unwrap_or(*scenario);

    scenario.max_term > usual.max_term
        || scenario.in_flight > usual.in_flight
        || scenario.crashes.unwrap_or(u8::MAX) > usual.crashes.unwrap_or(u8::MAX)
}

/// The first steps of this walk. They run without the monitor, so that harm which is near comes first.
fn short_walk(walk: Scenario) -> Scenario {
    Scenario { steps: walk.steps.min(SHORT_WALK), is_monitored: false, ..walk }
}

impl Job {
    /// The present stage, and its number of states.
    pub(crate) fn so_far(&self) -> (Stage, usize) {
        *self.so_far.lock().expect("no thread panics with this lock")
    }

    /// Stateright counts from 0 after the breadth-first beginning, but the shown count never falls.
    fn note(&self, stage: Stage, states: usize) {
        let mut so_far = self.so_far.lock().expect("no thread panics with this lock");
        let (earlier_stage, earlier_states) = *so_far;

        if stage != earlier_stage || states > earlier_states {
            *so_far = (stage, states);
        }
    }
}
