//! The first phase of a round: threads check states, and compute their successors.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};

use prefetch_index::prefetch_index;
use quorate_spec::property::{Claim, ClaimSet};

use super::Rejects;
use super::batch::{Batch, StateId, Way};
use super::division::Division;
use super::store::CHUNK;
use super::threads::on_each;
use crate::server::fingerprint::Fingerprint;
use crate::state_space::stepper::{NumberedState, Stepper};

/// How many of its latest successors a thread remembers. Most duplicates are among them.
const RECENT: usize = 1 << 15;

/// What a thread keeps from round to round.
#[derive(Clone)]
pub(super) struct Expander<'a> {
    pub(super) stepper: Stepper<'a>,
    recent: Vec<Fingerprint>,
    /// The present chunk, unpacked. Kept for its memory.
    states: Vec<NumberedState>,
}

/// What to do with each state of a level.
#[derive(Clone, Copy)]
pub(super) struct Task<'a> {
    /// The claims that have not failed yet.
    pub(super) open: ClaimSet,
    pub(super) fatal: ClaimSet,
    pub(super) rejects: Option<Rejects<'a>>,
    /// Whether the search needs the successors.
    pub(super) goes_on: bool,
    /// This worker, and the number of all workers.
    pub(super) position: (usize, usize),
    /// The division of the next level.
    pub(super) division: &'a Division,
}

/// What a thread found in one chunk of states.
pub(super) struct Expanded {
    /// The number of the chunk's first state.
    pub(super) first: u64,
    /// The successors that may be new, for each worker.
    pub(super) batches: Vec<Batch>,
    /// The number of successors of each state.
    pub(super) successors: Vec<u32>,
    /// Each false claim with its state, in the order of the states.
    pub(super) violations: Vec<(Claim, StateId)>,
    /// The first rejected state. The chunk ends there.
    pub(super) rejected: Option<StateId>,
}

/// Expands the chunks, which begin at state `first`. Returns the results in order, and whether `hook`
/// has asked to stop. After that or a rejected state, later chunks may be missing. This thread calls
/// `before` while the others begin.
pub(super) fn expand_all(
    expanders: &mut [Expander<'_>],
    (chunks, first): (&[Vec<u8>], u64),
    task: Task<'_>,
    (before, hook): (impl FnOnce(), &dyn Fn() -> bool),
) -> (Vec<Expanded>, bool) {
    let (next, stopped) = (AtomicUsize::new(0), AtomicBool::new(false));
    // Neighbouring states share parts and successors, so a thread takes many chunks in a row. The runs
    // get shorter, so that all threads end together.
    let threads = expanders.len();
    let end_of_run = |from: usize| from + ((chunks.len() - from) * 2 / (3 * threads)).max(1);
    let take_run = || {
        let taken = |from| (from < chunks.len()).then(|| end_of_run(from));
        next.fetch_update(Relaxed, Relaxed, taken).map(|from| from..end_of_run(from)).ok()
    };
    let work = |expander: &mut Expander<'_>, hook: &dyn Fn() -> bool| {
        let goes_on = || {
            if !hook() {
                stopped.store(true, Relaxed);
            }
            !stopped.load(Relaxed)
        };
        let mut done: Vec<Expanded> = Vec::new();
        expander.stepper.parts.catch_up();
        'runs: while let Some(run) = take_run() {
            // Judging and stepping use other code and other tables, so each takes the whole run in turn.
            let judged =
                run.take_while(|_| goes_on()).map(|at| (at, expander.judge(&chunks[at], task)));
            for (at, verdicts) in judged.collect::<Vec<_>>() {
                let first = first + (at * CHUNK) as u64;
                done.push(expander.expand((&chunks[at], verdicts), first, task));
                if !goes_on() || done.last().is_some_and(|it| it.rejected.is_some()) {
                    break 'runs;
                }
            }
        }
        // After a rejected state, other threads have taken all earlier chunks, and finish them.
        next.store(chunks.len(), Relaxed);
        goes_on();
        done
    };
    let busy = expanders.iter_mut().take(chunks.len().max(1));
    let own = |expander| {
        before();
        work(expander, hook)
    };
    let done = on_each(busy, own, |it| work(it, &|| true));
    let mut done: Vec<Expanded> = done.into_iter().flatten().collect();
    done.sort_unstable_by_key(|it| it.first);
    // A stop leaves gaps. A violation behind a gap may not be the first one.
    let is_in_turn = |(at, it): &(usize, &Expanded)| it.first == first + (at * CHUNK) as u64;
    done.truncate(done.iter().enumerate().take_while(is_in_turn).count());
    (done, stopped.into_inner())
}

impl<'a> Expander<'a> {
    pub(super) fn new(stepper: Stepper<'a>) -> Expander<'a> {
        Expander { stepper, recent: vec![Fingerprint::default(); RECENT], states: Vec::new() }
    }

    /// Unpacks the chunk into `states`, and returns the number of its states.
    fn unpack(&mut self, mut chunk: &[u8]) -> usize {
        self.states.resize_with(CHUNK, NumberedState::default);
        let mut count = 0;
        while !chunk.is_empty() {
            self.stepper.parts.unpack(&mut chunk, &mut self.states[count]);
            count += 1;
        }
        count
    }

    /// The false claims of each state.
    fn judge(&mut self, chunk: &[u8], task: Task<'_>) -> Vec<ClaimSet> {
        let count = self.unpack(chunk);
        match task.open.is_empty() {
            true => vec![ClaimSet::NONE; count],
            false => self.stepper.parts.false_claims(&self.states[..count]),
        }
    }

    fn expand(
        &mut self,
        (chunk, verdicts): (&[u8], Vec<ClaimSet>),
        first: u64,
        task: Task<'_>,
    ) -> Expanded {
        let (worker, workers) = task.position;
        let batches = (0..workers).map(|_| Batch(Vec::with_capacity(8 * chunk.len() / workers)));
        let (successors, violations) = (Vec::with_capacity(CHUNK), Vec::new());
        let mut found =
            Expanded { first, batches: batches.collect(), successors, violations, rejected: None };
        let (count, states) = (self.unpack(chunk), std::mem::take(&mut self.states));
        let mut upcoming = &states[..count];
        for (state, failing) in states.iter().zip(verdicts) {
            upcoming = &upcoming[1..];
            let parts = &self.stepper.parts;
            let id = StateId { number: first + found.successors.len() as u64, worker };
            if task.rejects.is_some_and(|rejects| rejects(&parts.state(state))) {
                found.rejected = Some(id);
                break;
            }
            let broken = failing.intersection(task.open);
            if !broken.is_empty() {
                found.violations.extend(broken.iter().map(|claim| (claim, id)));
            }
            let goes_on = task.goes_on && failing.intersection(task.fatal).is_empty();
            let batches = (&mut found.batches[..], task.division);
            let count = if goes_on { self.step((state, upcoming), id, batches) } else { 0 };
            found.successors.push(count as u32);
        }
        self.states = states;
        found
    }

    /// Adds the state's successors to their workers' batches, and returns their number. A thread takes
    /// chunks in order, so a successor that it leaves out has an earlier way.
    fn step(
        &mut self,
        (state, upcoming): (&NumberedState, &[NumberedState]),
        id: StateId,
        (batches, division): (&mut [Batch], &Division),
    ) -> usize {
        self.stepper.step_from(state);
        for (fingerprint, _) in &self.stepper.found {
            prefetch_index(&self.recent, fingerprint.place(0, RECENT));
        }
        // This hides the wait for `recent`.
        self.stepper.look_ahead(upcoming.get(1..).unwrap_or_default());
        let Stepper { parts, found, .. } = &mut self.stepper;
        for (at, (fingerprint, next)) in found.iter_mut().enumerate() {
            let recent = &mut self.recent[fingerprint.place(0, RECENT)];
            if std::mem::replace(recent, *fingerprint) != *fingerprint {
                parts.sort_net(next);
                let batch = &mut batches[division.worker(parts, next)];
                batch.push(parts, (*fingerprint, Way::new(Some(id), at)), next);
            }
        }
        found.len()
    }
}
