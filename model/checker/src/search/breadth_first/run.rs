//! The main loop of the search: one worker checks level after level, and each level in rounds.

use std::path::PathBuf;
use std::time::Instant;

use quorate_spec::property::{Claim, ClaimSet};
use quorate_testbed::rules::coverage::SavedCoverage;
use serde::{Deserialize, Serialize};
use stateright::Model;

use super::batch::{BackPointer, Batch, StateId};
use super::checkpoint::Checkpoint;
use super::division::{Division, Sample};
use super::expand::{Expanded, Expander, Task, expand_all};
use super::memory::MemoryPlan;
use super::spool::Spool;
use super::store::{CHUNK, Store};
use super::team::Team;
use super::{Search, SearchResult};
use crate::search::progress::peak_memory;
use crate::search::resources::{Resources, SearchError};
use crate::state_space::model::SliceModel;
use crate::state_space::state::State;
use crate::state_space::stepper::Stepper;

/// A search that found an undeclared violation goes on until it has this many states. So it also
/// names other claims that fail, and still ends soon.
const STATES_AFTER_VIOLATION: usize = 20_000;

/// One thread admits states as fast as this many expand them, unless it waits for the disk.
const EXPANDERS_PER_ADMITTER: usize = 8;

/// How far a search is before a level.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Position {
    pub(super) depth: usize,
    /// The number of each worker's states, with this level.
    pub(super) shares: Vec<u64>,
    /// The number of this worker's first state in the level.
    pub(super) first: u64,
    pub(super) generated: usize,
    /// The number of states in the previous level, and in this one.
    pub(super) widths: (usize, usize),
    /// The division of the level after this one.
    pub(super) division: Division,
    /// The first state in which each claim is false.
    pub(super) violations: Vec<(Claim, StateId)>,
    pub(super) coverage: SavedCoverage,
    pub(super) seconds: f64,
    /// A random number that the workers of one run share. Two runs may number the same states differently.
    pub(super) run: u64,
}

impl Position {
    /// The number of states of all workers.
    fn unique(&self) -> usize {
        self.shares.iter().sum::<u64>() as usize
    }
}

/// What a worker found in a level.
#[derive(Default, Serialize, Deserialize)]
struct Tally {
    states: u64,
    generated: usize,
    violations: Vec<(Claim, StateId)>,
    rejected: Option<StateId>,
    stopped: bool,
    coverage: SavedCoverage,
    /// The keys of a sample of the next level.
    keys: Vec<u64>,
}

/// What a worker tells the others after a round.
#[derive(Serialize, Deserialize)]
struct RoundStatus {
    /// Whether the worker has unchecked states left in this level.
    has_more: bool,
    /// Whether the worker was stopped, has rejected a state, or has seen every open claim fail.
    ends_search: bool,
}

/// One worker's search in progress.
pub(super) struct Run<'a> {
    pub(super) search: &'a Search<'a>,
    pub(super) model: &'a SliceModel,
    pub(super) expanders: Vec<Expander<'a>>,
    pub(super) team: Team,
    pub(super) store: Store,
    pub(super) memory: MemoryPlan,
    pub(super) checkpoint: Option<Checkpoint>,
    pub(super) found: SearchResult,
    temporary: PathBuf,
    begun: Instant,
}

impl<'a> Run<'a> {
    pub(super) fn new(
        search: &'a Search<'a>,
        model: &'a SliceModel,
        resources: &Resources,
    ) -> Run<'a> {
        let temporary = std::env::temp_dir();
        let memory = MemoryPlan::new(resources);
        Run {
            search,
            model,
            expanders: vec![Expander::new(Stepper::new(model)); memory.threads(search.threads)],
            team: Team::new(resources.workers.clone()),
            store: Store::temporary(&temporary),
            memory,
            checkpoint: None,
            found: SearchResult::default(),
            temporary,
            begun: Instant::now(),
        }
    }

    /// Checks level after level, and keeps `found` up to date.
    pub(super) fn search_from(&mut self, mut at: Position) -> Result<(), SearchError> {
        let Search { wanted, fatal, rejects, .. } = *self.search;
        let Team { worker, workers, .. } = self.team;
        loop {
            self.report(&at);
            let first_of_next_level = self.store.len();
            let mut level = self.begin_level(&mut at)?;
            self.store.sample = Sample::new(at.widths.1, workers);

            self.found.stopped = self.found.unique > self.state_limit();
            let open = self.found.false_claims.iter().fold(wanted, ClaimSet::without);
            let needs_successors = at.depth < self.search.depth && !self.found.stopped;
            let division = &at.division;
            let task = Task { open, fatal, rejects, needs_successors, worker, workers, division };
            let tally = self.check_level(&mut level, at.first, task)?;

            // Every worker gets the same tallies, so all of them leave this loop together.
            let tallies = self.team.gather(tally)?;
            if let Some(state) = tallies.iter().filter_map(|it| it.rejected).min() {
                self.found.rejected = Some(self.path_to(state)?);
                break;
            }
            self.merge_tallies(&mut at, tallies);

            let found = &mut self.found;
            let next_width = at.unique() - found.unique;
            if last_failure(open, &at.violations).is_some() {
                // Every claim has its verdict, so the result is complete even if a limit was reached.
                found.stopped = false;
                found.unique += next_width;
                break;
            }
            if next_width == 0 || found.stopped || !needs_successors {
                found.cut_short = !needs_successors && !found.stopped;
                break;
            }

            at.depth += 1;
            at.first = first_of_next_level;
            at.widths = (at.widths.1, next_width);
        }

        for (claim, state) in at.violations {
            let path = self.path_to(state)?;
            self.found.violations.push((claim, path));
        }
        Ok(())
    }

    /// How many states the search may keep.
    fn state_limit(&self) -> usize {
        let Search { declared, limit, .. } = *self.search;
        let has_undeclared = self.found.false_claims.iter().any(|claim| !declared.contains(claim));
        if has_undeclared { limit.min(STATES_AFTER_VIOLATION) } else { limit }
    }

    /// Adds what all workers found in a level to the position and to the result.
    fn merge_tallies(&mut self, at: &mut Position, mut tallies: Vec<Tally>) {
        for tally in &mut tallies {
            add_first_violations(&mut at.violations, &tally.violations);
            at.generated += tally.generated;
            self.model.coverage().absorb_saved(std::mem::take(&mut tally.coverage));
        }

        let keys = tallies.iter().flat_map(|it| &it.keys);
        at.division = Division::of(keys.copied().collect(), self.team.workers);
        at.shares = tallies.iter().map(|it| it.states).collect();

        self.found.generated = at.generated;
        self.found.false_claims = claims(&at.violations);
        if tallies.iter().any(|it| it.stopped) {
            self.found.stopped = true;
        } else {
            self.found.checked = Some(at.depth);
        }
    }

    /// Copies the position before a level into the result.
    fn report(&mut self, at: &Position) {
        let found = &mut self.found;
        found.depth = at.depth;
        found.checked = at.depth.checked_sub(1);
        found.widths = at.widths;
        found.unique = at.unique();
        found.generated = at.generated;
        found.shares = at.shares.clone();
        found.false_claims = claims(&at.violations);
        found.spilled = self.store.seen.spilled();
        found.levels.push((found.unique as u64, peak_memory()));
    }

    /// Takes the store's next level, and saves the search if it has a checkpoint.
    fn begin_level(&mut self, at: &mut Position) -> Result<Spool, SearchError> {
        self.store.close_block()?;

        let next = match &mut self.checkpoint {
            None => Spool::temporary(&self.temporary),
            Some(checkpoint) => {
                at.coverage = self.model.coverage().saved();
                let earlier = self.found.continued.map_or(0.0, |(_, seconds)| seconds);
                at.seconds = earlier + self.begun.elapsed().as_secs_f64();

                // A restored level keeps its manifest, whose run is the same for all workers.
                if self.found.continued.is_none_or(|(depth, _)| depth < at.depth) {
                    checkpoint.save(at, &mut self.store, &mut self.expanders[0].stepper.parts)?;
                }
                checkpoint.level(at.depth + 1)?
            }
        };
        Ok(std::mem::replace(&mut self.store.next, next))
    }

    /// Checks a level in rounds, until every worker has checked its part, or one has a reason to end.
    fn check_level(
        &mut self,
        level: &mut Spool,
        mut first: u64,
        task: Task<'_>,
    ) -> Result<Tally, SearchError> {
        let mut blocks = level.reader();
        let mut tally = Tally::default();
        let states_before = self.store.len();
        let mut progress = self.found.clone();
        let mut candidates = Vec::new();

        loop {
            self.memory.apply(self.store.len(), &mut self.store.seen, &self.model.cache_memory)?;
            let chunks = blocks.blocks(self.memory.round() * self.expanders.len())?;

            // An estimate: the counts of the other workers arrive only after the level.
            let new_states = (self.store.len() - states_before) as usize;
            progress.unique = self.found.unique + new_states * task.workers;
            let hook = || self.search.hook.is_none_or(|hook| hook(&progress));

            // Other threads begin this round, while the first one admits the states of the last round.
            let admitting_threads = self.admitting_threads();
            let mut admitted = Ok(());
            let admit = || {
                let candidates = std::mem::take(&mut candidates);
                admitted = self.store.admit(&candidates, &mut self.team, admitting_threads);
            };
            let (expanded, stopped) =
                expand_all(&mut self.expanders, &chunks, first, task, admit, &hook);
            admitted?;
            first += (chunks.len() * CHUNK) as u64;

            tally.stopped = stopped;
            let batches = tally.add_round(expanded, task);

            let status = RoundStatus {
                has_more: !blocks.is_at_end(),
                ends_search: tally.ends_search(task.open),
            };
            let parts = &mut self.expanders[0].stepper.parts;
            let (statuses, received) = self.team.deliver(status, batches, parts)?;
            candidates = received;
            if statuses.iter().any(|it| it.ends_search) || statuses.iter().all(|it| !it.has_more) {
                break;
            }
        }

        self.store.admit(&candidates, &mut self.team, self.expanders.len())?;
        Ok(Tally {
            states: self.store.len(),
            coverage: self.model.coverage().saved(),
            keys: self.store.sample.keys(&self.expanders[0].stepper.parts),
            ..tally
        })
    }

    /// How many threads admit states beside a round.
    fn admitting_threads(&self) -> usize {
        let threads = self.expanders.len();
        let reads_disk = self.store.seen.spilled() > 0;
        if reads_disk { threads } else { threads.div_ceil(EXPANDERS_PER_ADMITTER) }
    }

    /// The states on the shortest path to this one. They are generated again, because the search keeps
    /// only their back pointers.
    fn path_to(&mut self, state: StateId) -> Result<Vec<State>, SearchError> {
        let mut choices = Vec::new();
        let mut at = Some(state);
        while let Some(StateId { number, worker }) = at {
            let is_mine = worker == self.team.worker;
            let own = if is_mine { Some(self.store.back_pointer(number)?) } else { None };
            let pointer: BackPointer =
                self.team.gather(own)?[worker].expect("its worker knows the way");
            choices.push(pointer.successor());
            at = pointer.predecessor();
        }

        let mut path = Vec::new();
        let mut options = self.model.init_states();
        while let Some(choice) = choices.pop() {
            let state = options.swap_remove(choice);
            if !choices.is_empty() {
                options = self.expanders[0].stepper.successors(&state);
            }
            path.push(state);
        }
        Ok(path)
    }
}

impl Tally {
    /// Counts what the threads found in a round. Returns the batches for each worker.
    fn add_round(&mut self, mut expanded: Vec<Expanded>, task: Task<'_>) -> Vec<Vec<Batch>> {
        for chunk in &expanded {
            add_first_violations(&mut self.violations, &chunk.violations);
        }
        self.rejected = expanded.iter().find_map(|chunk| chunk.rejected);

        if let Some(end) = last_failure(task.open, &self.violations) {
            for chunk in &mut expanded {
                drop_from(end, chunk);
            }
        }

        let mut batches = vec![Vec::new(); task.workers];
        for chunk in expanded {
            self.generated += chunk.successors.iter().sum::<u32>() as usize;
            for (of_worker, batch) in batches.iter_mut().zip(chunk.batches) {
                of_worker.push(batch);
            }
        }
        batches
    }

    fn ends_search(&self, open: ClaimSet) -> bool {
        self.stopped || self.rejected.is_some() || last_failure(open, &self.violations).is_some()
    }
}

fn claims(violations: &[(Claim, StateId)]) -> ClaimSet {
    ClaimSet::of(&violations.iter().map(|(claim, _)| *claim).collect::<Vec<_>>())
}

/// Adds the first state in which each claim is false.
fn add_first_violations(known: &mut Vec<(Claim, StateId)>, new: &[(Claim, StateId)]) {
    for (claim, state) in new {
        if known.iter().all(|(other, _)| other != claim) {
            known.push((*claim, *state));
        }
    }
}

/// The state in which the last of the open claims fails, if all of them have failed. The search ends there.
/// `None` if no claim is open.
fn last_failure(open: ClaimSet, violations: &[(Claim, StateId)]) -> Option<StateId> {
    let all_fail = open.intersection(claims(violations)) == open;
    if !all_fail {
        return None;
    }

    let failures = violations.iter().filter(|(claim, _)| open.contains(*claim));
    failures.map(|(_, state)| *state).max()
}

/// Drops the successors of `end` and of later states. So the counts do not depend on the size of a round.
///
/// This loses no verdict, because every open claim has failed by `end`.
/// `any_number_of_threads_finds_the_same_trace_and_counts` (`model/tests/large/memory.rs`) guards this.
fn drop_from(end: StateId, chunk: &mut Expanded) {
    chunk.successors.truncate(end.number.saturating_sub(chunk.first) as usize);
    for batch in &mut chunk.batches {
        batch.truncate_at(|back_pointer| back_pointer.predecessor() >= Some(end));
    }
}
