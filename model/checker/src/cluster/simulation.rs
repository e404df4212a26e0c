//! Makes seeded random runs of a cluster, and shortens a run that ends in a violation.
//!
//! A run takes the same steps as the exhaustive search.

use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::thread;
use std::time::Instant;

use quorate_testbed::draws::Draws;
use stateright::Model;

use super::doubt::Doubt;
use super::limits::LimitWatch;
use super::outcome::{CheckOutcome, Ending, SimulatedRuns};
use super::prepared::{Broken, Prepared};
use super::recheck::HIDDEN_BY_GUESS;
use super::violation::FoundViolation;
use super::weights::StepWeights;
use crate::search::progress::SearchProgress;
use crate::search::shortest::Trace;
use crate::state_space::action::Action;
use crate::state_space::model::SliceModel;
use crate::state_space::slice::Slice;
use crate::state_space::state::State;

/// The default length of a run.
const STEPS: usize = 100;

/// A longer trace is not shortened by pairs of steps, which takes cubic time.
const PAIRS: usize = 40;

/// A run checks the limits once in so many steps.
const STEPS_PER_CHECK: usize = 32;

/// The runs of a simulation, which its threads share.
struct RandomRuns<'a> {
    check: &'a Prepared,
    model: SliceModel,
    /// Lists the possible actions. That computes steps which no run takes, so it has a coverage of its own.
    options: SliceModel,
    initial: Vec<State>,
    seed: u64,
    steps: usize,
    next: AtomicU64,
    /// The number of the first run that need not start. A violation lowers it.
    end: AtomicU64,
    finished: AtomicU64,
    states: AtomicUsize,
    stopped: AtomicBool,
    /// When the shortening of a run ends. It gets as much time as the runs.
    deadline: Option<Instant>,
}

/// The number of a run, what it violates, and its trace.
type FailedRun = (u64, Broken, Trace);

/// Makes the runs. If they pass and a reduction may have dropped messages, makes as many without it.
pub(super) fn simulate(
    check: &Prepared,
    watch: &LimitWatch<'_>,
    runs: u64,
    seed: u64,
) -> CheckOutcome {
    let first = make_runs(check, watch, runs, seed);
    let doubt = Doubt::unless_exact(first.details().0);
    let is_repeated = doubt.is_some() && first.ending == Ending::Simulated;
    let Some(finer) = check.with_fewer_guesses().filter(|_| is_repeated) else {
        return first.with_doubts(doubt);
    };

    let mut second = make_runs(&finer, watch, runs, seed);
    match second.ending {
        Ending::Simulated => first.with_doubts(None),
        Ending::Violated => {
            second.violation = second.violation.map(|it| it.with_preface(HIDDEN_BY_GUESS));
            second
        }
        _ => first.with_doubts(doubt),
    }
}

fn make_runs(check: &Prepared, watch: &LimitWatch<'_>, runs: u64, seed: u64) -> CheckOutcome {
    let model = check.model();
    let all = RandomRuns {
        initial: model.plain_initials(),
        steps: watch.limits.steps.unwrap_or(STEPS),
        next: AtomicU64::new(0),
        end: AtomicU64::new(runs),
        finished: AtomicU64::new(0),
        states: AtomicUsize::new(0),
        stopped: AtomicBool::new(false),
        deadline: watch
            .limits
            .time
            .and_then(|time| watch.start.checked_add(time)?.checked_add(time)),
        options: SliceModel::new(check.slice, check.guards.apart()),
        check,
        model,
        seed,
    };

    let first = all.first_violation(watch);
    let runs = first.as_ref().map_or(all.finished.load(Relaxed), |(number, ..)| number + 1);
    let ending = match (&first, watch.reached.get()) {
        (Some(_), _) => Ending::Violated,
        (None, Some(limit)) => Ending::Limit(limit),
        (None, None) => Ending::Simulated,
    };

    let length = first.as_ref().map_or(all.steps, |(.., trace)| trace.steps.len());
    let violation = first.map(|(_, broken, trace)| {
        FoundViolation::new(check, &all.model, broken, all.shortened(trace, broken))
    });

    // Random runs keep the names of servers, and all that servers know.
    let slice = Slice { symmetric: false, forgets: false, ..check.slice };
    let states = all.states.load(Relaxed);
    let mut outcome = CheckOutcome::new(check, slice, ending, violation, states, watch);
    outcome.simulation = Some(SimulatedRuns { runs, seed, length });
    outcome
}

impl RandomRuns<'_> {
    /// The failing run with the lowest number. Every earlier run has begun when a thread finds one.
    fn first_violation(&self, watch: &LimitWatch<'_>) -> Option<FailedRun> {
        let check_limits = || {
            let runs = self.finished.load(Relaxed);
            let states = self.states.load(Relaxed);
            if watch.limits.states.is_some_and(|limit| states > limit) {
                watch.reached.set(Some("states"));
            }
            let progress = SearchProgress::of_runs(runs, states, watch.start);
            if !watch.goes_on(&progress) || !watch.has_memory() {
                self.stopped.store(true, Relaxed);
            }
        };

        thread::scope(|scope| {
            // Only this thread may use `watch`. The others see `stopped`.
            let others: Vec<_> =
                (1..watch.threads).map(|_| scope.spawn(|| self.work(&|| {}))).collect();
            let mine = self.work(&check_limits);
            let join = |thread: thread::ScopedJoinHandle<'_, _>| {
                thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
            };
            others.into_iter().map(join).chain([mine]).flatten().min_by_key(|(number, ..)| *number)
        })
    }

    fn work(&self, check_limits: &dyn Fn()) -> Option<FailedRun> {
        loop {
            let number = self.next.fetch_add(1, Relaxed);
            if number >= self.end.load(Relaxed) || self.stopped.load(Relaxed) {
                return None;
            }
            if let Some((broken, trace)) = self.run(number, check_limits) {
                self.end.fetch_min(number, Relaxed);
                return Some((number, broken, trace));
            }
        }
    }

    /// One run, if it ends in a violation.
    fn run(&self, number: u64, check_limits: &dyn Fn()) -> Option<(Broken, Trace)> {
        // A run depends only on the seed and its number, and not on the thread that takes it.
        let mut draws = Draws(Draws(self.seed).draw() ^ Draws(!number).draw());
        let initial = &self.initial[draws.below(self.initial.len() as u64) as usize];
        let mut trace = Trace::new(initial.clone());
        let mut weights = StepWeights::new(draws);

        loop {
            self.states.fetch_add(1, Relaxed);
            if let Some(broken) = self.check.broken(&self.model, trace.end()) {
                return Some((broken, trace));
            }

            if trace.steps.len().is_multiple_of(STEPS_PER_CHECK) {
                check_limits();
            }
            if self.stopped.load(Relaxed) {
                return None;
            }

            if trace.steps.len() >= self.steps {
                break;
            }
            let actions = self.enabled(trace.end());
            let Some(step) = weights.step(&self.model, trace.end(), actions) else { break };
            trace.steps.push(step);
        }

        self.finished.fetch_add(1, Relaxed);
        None
    }

    fn enabled(&self, state: &State) -> Vec<Action> {
        let mut actions = Vec::new();
        self.options.actions(state, &mut actions);
        actions
    }

    fn after(&self, state: &State, action: Action) -> Option<State> {
        self.model.after(state, action).map(|next| self.model.without_dead_messages(next))
    }

    /// Leaves out steps while the same claim or invariant still fails: long stretches first, then single
    /// steps, then pairs.
    fn shortened(&self, mut trace: Trace, broken: Broken) -> Trace {
        loop {
            let before = trace.steps.len();
            let lengths =
                std::iter::successors(Some(before.div_ceil(2)), |n| (*n > 1).then_some(n / 2));
            for length in lengths.filter(|length| *length > 0) {
                for from in (0..trace.steps.len()).step_by(length).rev() {
                    let shorter = self.without(&trace, broken, from, &|at| at < from + length);
                    trace = shorter.unwrap_or(trace);
                }
            }
            if trace.steps.len() < before {
                continue;
            }

            if before > PAIRS {
                return trace;
            }
            let mut pairs = (0..before).flat_map(|a| (a + 1..before).map(move |b| (a, b)));
            let without = |(a, b)| self.without(&trace, broken, a, &|at| at == a || at == b);
            match pairs.find_map(without) {
                Some(shorter) => trace = shorter,
                None => return trace,
            }
        }
    }

    /// The trace without some steps from `from` on, if it still ends in the violation. Steps that have
    /// become impossible are left out too.
    fn without(
        &self,
        trace: &Trace,
        broken: Broken,
        from: usize,
        is_left_out: &dyn Fn(usize) -> bool,
    ) -> Option<Trace> {
        if self.deadline.is_some_and(|deadline| Instant::now() > deadline) {
            return None;
        }

        let steps = trace.steps.get(..from)?.to_vec();
        let mut shorter = Trace { initial: trace.initial.clone(), steps };
        for (at, (action, _)) in trace.steps.iter().enumerate().skip(from) {
            if is_left_out(at) || !self.enabled(shorter.end()).contains(action) {
                continue;
            }
            let Some(next) = self.after(shorter.end(), *action) else { continue };

            shorter.steps.push((*action, next));
            if self.check.breaks(&self.model, shorter.end(), broken) {
                return Some(shorter);
            }
        }
        None
    }
}
