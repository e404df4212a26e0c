//! The first phase of a round: threads check states, and compute their successors.

use std::ops::Range;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};

use prefetch_index::prefetch_index;
use quorate_spec::property::{Claim, ClaimSet};

use super::Rejects;
use super::batch::{BackPointer, Batch, StateId};
use super::division::Division;
use super::store::CHUNK;
use super::threads::on_each;
use crate::server::fingerprint::Fingerprint;
use crate::state_space::stepper::{NumberedState, Stepper};

/// How many of its latest successors a thread remembers. Most duplicates are among them.
const RECENT: usize = 1 << 15;

/// A chunk's batches begin with room for this many successors of each state.
const RESERVED_SUCCESSORS: usize = 8;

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
    /// A state in which one of these claims fails has no successors.
    pub(super) fatal: ClaimSet,
    pub(super) rejects: Option<Rejects<'a>>,
    /// False in the last level that the limits allow, which is only judged.
    pub(super) needs_successors: bool,
    /// The index of this worker.
    pub(super) worker: usize,
    /// The number of all workers.
    pub(super) workers: usize,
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
    chunks: &[Vec<u8>],
    first: u64,
    task: Task<'_>,
    before: impl FnOnce(),
    hook: &dyn Fn() -> bool,
) -> (Vec<Expanded>, bool) {
    let queue = ChunkQueue {
        chunks,
        first,
        threads: expanders.len(),
        next: AtomicUsize::new(0),
        stopped: AtomicBool::new(false),
    };

    let by_thread = on_each(
        expanders.iter_mut().take(chunks.len().max(1)),
        |expander| {
            before();
            expander.drain(&queue, task, hook)
        },
        |expander| expander.drain(&queue, task, &|| true),
    );
    let mut done: Vec<Expanded> = by_thread.into_iter().flatten().collect();
    done.sort_unstable_by_key(|it| it.first);

    // A stop leaves gaps. A violation behind a gap may not be the first one.
    let gap = (0..done.len()).find(|at| done[*at].first != queue.first_state_of(*at));
    if let Some(gap) = gap {
        done.truncate(gap);
    }
    (done, queue.stopped.into_inner())
}

/// The chunks of a round, which the threads take in order.
struct ChunkQueue<'a> {
    chunks: &'a [Vec<u8>],
    /// The number of the first chunk's first state.
    first: u64,
    threads: usize,
    /// The first chunk that no thread has taken.
    next: AtomicUsize,
    stopped: AtomicBool,
}

impl ChunkQueue<'_> {
    /// The next chunks for one thread, if any are left.
    fn take_range(&self) -> Option<Range<usize>> {
        let taken = self.next.try_update(Relaxed, Relaxed, |start| {
            if start < self.chunks.len() { Some(self.end_of_range(start)) } else { None }
        });
        let start = taken.ok()?;
        Some(start..self.end_of_range(start))
    }

    /// Neighbouring states share parts and successors, so a thread takes many chunks in a row: two
    /// thirds of its share of the rest. The ranges get shorter, so that all threads end together.
    fn end_of_range(&self, start: usize) -> usize {
        let left = self.chunks.len() - start;
        start + (left * 2 / (3 * self.threads)).max(1)
    }

    /// Hands out no further chunks.
    fn close(&self) {
        self.next.store(self.chunks.len(), Relaxed);
    }

    fn first_state_of(&self, chunk: usize) -> u64 {
        self.first + (chunk * CHUNK) as u64
    }

    /// Asks `hook` whether the search goes on. One refusal stops all threads.
    fn goes_on(&self, hook: &dyn Fn() -> bool) -> bool {
        if !hook() {
            self.stopped.store(true, Relaxed);
        }
        !self.stopped.load(Relaxed)
    }
}

impl<'a> Expander<'a> {
    pub(super) fn new(stepper: Stepper<'a>) -> Expander<'a> {
        Expander { stepper, recent: vec![Fingerprint::default(); RECENT], states: Vec::new() }
    }

    /// Judges and expands chunks, until none is left, the search stops, or a state is rejected.
    fn drain(
        &mut self,
        queue: &ChunkQueue<'_>,
        task: Task<'_>,
        hook: &dyn Fn() -> bool,
    ) -> Vec<Expanded> {
        self.stepper.parts.catch_up();

        let mut done = Vec::new();
        'ranges: while let Some(range) = queue.take_range() {
            // Judging and stepping use other code and other tables, so each takes the whole range in turn.
            let judged: Vec<_> = range
                .take_while(|_| queue.goes_on(hook))
                .map(|at| (at, self.judge(&queue.chunks[at], task)))
                .collect();

            for (at, verdicts) in judged {
                let expanded =
                    self.expand(&queue.chunks[at], verdicts, queue.first_state_of(at), task);
                let is_rejected = expanded.rejected.is_some();
                done.push(expanded);
                if !queue.goes_on(hook) || is_rejected {
                    break 'ranges;
                }
            }
        }

        // After a rejected state, other threads have taken all earlier chunks, and finish them.
        queue.close();
        // So the hook runs even if this thread got no chunk.
        queue.goes_on(hook);
        done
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

        // A user's cluster has no open claims. `expand` judges its states, with `task.rejects`.
        if task.open.is_empty() {
            return vec![ClaimSet::NONE; count];
        }
        self.stepper.parts.false_claims(&self.states[..count])
    }

    /// Collects the violations and successors of a chunk. `verdicts` has the false claims of each state.
    fn expand(
        &mut self,
        chunk: &[u8],
        verdicts: Vec<ClaimSet>,
        first: u64,
        task: Task<'_>,
    ) -> Expanded {
        let Task { worker, workers, .. } = task;
        let batch_bytes = RESERVED_SUCCESSORS * chunk.len() / workers;
        let mut found = Expanded {
            first,
            batches: (0..workers).map(|_| Batch(Vec::with_capacity(batch_bytes))).collect(),
            successors: Vec::with_capacity(CHUNK),
            violations: Vec::new(),
            rejected: None,
        };

        let count = self.unpack(chunk);
        let states = std::mem::take(&mut self.states);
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

            let goes_on = task.needs_successors && failing.intersection(task.fatal).is_empty();
            let successors = if goes_on {
                self.add_successors(state, id, upcoming, &mut found.batches, task.division)
            } else {
                0
            };
            found.successors.push(successors as u32);
        }

        self.states = states;
        found
    }

    /// Adds the state's successors to their workers' batches, and returns their number.
    ///
    /// A successor in `recent` is left out. That loses no state, because this thread has already put
    /// the successor into a batch. A thread takes chunks in order, so that copy would win anyway.
    /// `stateright_and_our_search_count_the_same_states` (`model/tests/reductions.rs`) guards this.
    fn add_successors(
        &mut self,
        state: &NumberedState,
        id: StateId,
        upcoming: &[NumberedState],
        batches: &mut [Batch],
        division: &Division,
    ) -> usize {
        self.stepper.step_from(state);

        for (fingerprint, _) in &self.stepper.found {
            prefetch_index(&self.recent, fingerprint.place(Fingerprint::SLOT_WORD, RECENT));
        }
        // This hides the wait for `recent`.
        self.stepper.look_ahead(upcoming.get(1..).unwrap_or_default());

        let Stepper { parts, found, .. } = &mut self.stepper;
        for (at, (fingerprint, next)) in found.iter_mut().enumerate() {
            let recent = &mut self.recent[fingerprint.place(Fingerprint::SLOT_WORD, RECENT)];
            let is_duplicate = std::mem::replace(recent, *fingerprint) == *fingerprint;
            if !is_duplicate {
                parts.sort_net(next);
                let batch = &mut batches[division.worker(parts, next)];
                batch.push(parts, *fingerprint, BackPointer::new(Some(id), at), next);
            }
        }
        found.len()
    }
}
