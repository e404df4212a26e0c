//! The project's own search: breadth-first, on all cores, with the shortest trace to each violation.
//!
//! A *level* has the states at one depth, packed into bytes. A *worker*, which is one process, takes its
//! part of a level in *rounds* of some thousand states for each thread:
//!
//! ```text
//!  level ──▶ expand ──▶ batches ──▶ team ──▶ store ──▶ next level
//!            threads check          to their   keeps the states whose
//!            and step               workers    fingerprints are not `seen`
//! ```
//!
//! Begin to read at `Run::search_from` in `run`. A thread takes the states of a round in *chunks*. A
//! *candidate* is a successor that may be new, and a *batch* has the candidates of one chunk for one worker.
//! `division` chooses the worker of a state. That worker asks the *owner* of the state's fingerprint whether it is new.
//!
//! Candidates keep the order of their predecessors, and the first of equal ones wins. So one process
//! numbers states as a single thread would, and its counts and traces are the same in every run. Several
//! processes find the same levels in another order.

mod batch;
mod checkpoint;
mod division;
mod expand;
mod identity;
mod memory;
mod run;
mod seen;
mod spilled;
mod spool;
mod start;
mod store;
mod team;
mod threads;

use quorate_spec::property::{Claim, ClaimSet};

pub use self::identity::build_hash;
use self::run::Run;
use crate::search::resources::{Resources, SearchError};
use crate::state_space::model::SliceModel;
use crate::state_space::state::State;

/// A test that threads apply to each state.
pub type Rejects<'a> = &'a (dyn Fn(&State) -> bool + Sync);

/// What a search looks for, and how far it goes.
#[derive(Clone, Copy)]
pub struct Search<'a> {
    /// The number of threads.
    pub threads: usize,
    /// The claims to check. The search ends early if all of them have failed.
    pub wanted: ClaimSet,
    /// The claims that are expected to fail. If another one fails, the search ends soon after.
    pub declared: ClaimSet,
    /// A state in which one of these claims fails has no successors.
    pub fatal: ClaimSet,
    /// The search ends at the first state for which this function is true.
    pub rejects: Option<Rejects<'a>>,
    /// How many states the search may keep.
    pub limit: usize,
    /// How many steps the search may go.
    pub depth: usize,
    /// Receives the progress from time to time. Returning `false` stops the search.
    pub hook: Option<&'a dyn Fn(&SearchResult) -> bool>,
}

/// The result of a search.
#[derive(Clone, Default)]
pub struct SearchResult {
    /// The number of unique states.
    pub unique: usize,
    /// The number of generated states, including duplicates.
    pub generated: usize,
    /// The number of steps to the farthest state.
    pub depth: usize,
    /// Every state within this many steps was checked. `None` before the initial states are.
    pub checked: Option<usize>,
    /// The number of states at the depth before the last one, and at the last one.
    pub widths: (usize, usize),
    /// The shortest path to a rejected state, as stored states.
    pub rejected: Option<Vec<State>>,
    /// Each claim that fails, with the shortest path to a violation, as stored states.
    pub violations: Vec<(Claim, Vec<State>)>,
    /// The claims that fail.
    pub false_claims: ClaimSet,
    /// Whether states beyond the limit of steps were left out.
    pub cut_short: bool,
    /// Whether the search stopped at its limit of states, because the hook said so, or after an error.
    pub stopped: bool,
    /// Why the search could not go on.
    pub error: Option<SearchError>,
    /// The number of each worker's states.
    pub shares: Vec<u64>,
    /// How many of this worker's fingerprints are on the disk.
    pub spilled: u64,
    /// Before each level: the number of states, and the peak memory of the process so far.
    pub levels: Vec<(u64, Option<u64>)>,
    /// The depth from which the search has continued, and the seconds that it had taken until then.
    pub continued: Option<(usize, f64)>,
}

impl SearchResult {
    /// The factor by which the last step has multiplied the new states.
    #[must_use]
    pub(crate) fn growth(&self) -> Option<f64> {
        let (before, last) = self.widths;
        if before > 0 { Some(last as f64 / before as f64) } else { None }
    }
}

impl Default for Search<'_> {
    fn default() -> Self {
        Search {
            threads: 1,
            wanted: ClaimSet::NONE,
            declared: ClaimSet::NONE,
            fatal: ClaimSet::NONE,
            rejects: None,
            limit: usize::MAX,
            depth: usize::MAX,
            hook: None,
        }
    }
}

impl Search<'_> {
    /// Searches the states of a slice, in this process and with the default memory.
    #[must_use]
    pub fn run(&self, model: &SliceModel) -> SearchResult {
        self.run_with(model, &Resources::default())
    }

    /// Searches the states of a slice. All workers get the same result.
    #[must_use]
    pub fn run_with(&self, model: &SliceModel, resources: &Resources) -> SearchResult {
        let mut run = Run::new(self, model, resources);
        if let Err(error) = run.start(resources).and_then(|position| run.search_from(position)) {
            run.team.abandon(&error);
            run.found.stopped = true;
            run.found.error = Some(error);
        }
        run.found
    }
}
