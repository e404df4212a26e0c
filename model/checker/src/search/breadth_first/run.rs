//! One worker's way through the levels of a search.

use std::path::PathBuf;
use std::time::Instant;

use quorate_spec::property::{Claim, ClaimSet};
use quorate_testbed::rules::coverage::SavedCoverage;
use serde::{Deserialize, Serialize};
use stateright::Model;

use super::batch::{StateId, Way};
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
const ENOUGH: usize = 20_000;

/// How far a search is before a level.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Position {
    pub(super) depth: usize,
    /// The number of each worker's states, with this level.
    pub(super) shares: Vec<u64>,
    /// The number of this worker's first state in the level.
    pub(super) first: u64,
    pub(super) generated: usize,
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
        let (temporary, memory) = (std::env::temp_dir(), MemoryPlan::new(resources));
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
        let Search { wanted, declared, fatal, rejects, .. } = *self.search;
        loop {
            self.report(&at);
            let (first, mut level) = (self.store.len(), self.begin_level(&mut at)?);
            let found = &mut self.found;
            let undeclared = found.false_claims.iter().any(|claim| !declared.contains(claim));
            let limit = if undeclared { self.search.limit.min(ENOUGH) } else { self.search.limit };
            found.stopped = found.unique > limit;
            let open = found.false_claims.iter().fold(wanted, ClaimSet::without);
            let goes_on = at.depth < self.search.depth && !found.stopped;
            let position = self.team.position;
            let task = Task { open, fatal, rejects, goes_on, position, division: &at.division };
            self.store.sample = Sample::new(at.widths.1, position.1);
            let tally = self.check_level(&mut level, at.first, task)?;
            let mut tallies = self.team.gather(tally)?;
            if let Some(state) = tallies.iter().filter_map(|it| it.rejected).min() {
                self.found.rejected = Some(self.path_to(state)?);
                break;
            }
            for tally in &mut tallies {
                note(&mut at.violations, &tally.violations);
                at.generated += tally.generated;
                self.model.coverage().absorb_saved(std::mem::take(&mut tally.coverage));
            }
            let keys = tallies.iter().flat_map(|it| &it.keys);
            at.division = Division::of(keys.copied().collect(), position.1);
            let (found, stopped) = (&mut self.found, tallies.iter().any(|it| it.stopped));
            at.shares = tallies.iter().map(|it| it.states).collect();
            let width = at.shares.iter().sum::<u64>() as usize - found.unique;
            (found.generated, found.false_claims) = (at.generated, claims(&at.violations));
            found.stopped |= stopped;
            found.checked = if stopped { found.checked } else { Some(at.depth) };
            if last_failure(open, &at.violations).is_some() {
                (found.stopped, found.unique) = (false, found.unique + width);
                break;
            }
            if width == 0 || found.stopped || !goes_on {
                found.cut_short = !goes_on && !found.stopped;
                break;
            }
            (at.depth, at.first, at.widths) = (at.depth + 1, first, (at.widths.1, width));
        }
        for (claim, state) in at.violations {
            let path = self.path_to(state)?;
            self.found.violations.push((claim, path));
        }
        Ok(())
    }

    fn report(&mut self, at: &Position) {
        let found = &mut self.found;
        (found.depth, found.checked, found.widths) = (at.depth, at.depth.checked_sub(1), at.widths);
        (found.unique, found.generated) = (at.shares.iter().sum::<u64>() as usize, at.generated);
        (found.shares, found.false_claims) = (at.shares.clone(), claims(&at.violations));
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
        let (mut blocks, mut tally) = (level.reader(), Tally::default());
        let (before, workers) = (self.store.len(), task.position.1);
        let (mut progress, mut candidates) = (self.found.clone(), Vec::new());
        loop {
            self.memory.apply(self.store.len(), &mut self.store.seen, &self.model.cache_memory)?;
            progress.unique = self.found.unique + (self.store.len() - before) as usize * workers;
            let chunks = std::iter::from_fn(|| blocks.block().transpose());
            let chunks = chunks
                .take(self.memory.round() * self.expanders.len())
                .collect::<Result<Vec<_>, _>>()?;
            let hook = || self.search.hook.is_none_or(|hook| hook(&progress));
            // Other threads begin this round, while the first one admits the states of the last round.
            let (mut admitted, helpers) = (Ok(()), self.admitting_threads());
            let admit = || {
                let candidates = std::mem::take(&mut candidates);
                admitted = self.store.admit(&candidates, &mut self.team, helpers);
            };
            let (mut expanded, stopped) =
                expand_all(&mut self.expanders, (&chunks, first), task, (admit, &hook));
            admitted?;
            first += (chunks.len() * CHUNK) as u64;
            expanded.iter().for_each(|it| note(&mut tally.violations, &it.violations));
            (tally.stopped, tally.rejected) = (stopped, expanded.iter().find_map(|it| it.rejected));
            let end = last_failure(task.open, &tally.violations);
            if let Some(end) = end {
                expanded.iter_mut().for_each(|it| drop_from(end, it));
            }
            let mut batches = vec![Vec::new(); workers];
            for chunk in expanded {
                tally.generated += chunk.successors.iter().sum::<u32>() as usize;
                batches.iter_mut().zip(chunk.batches).for_each(|(all, batch)| all.push(batch));
            }
            let own = (!blocks.is_at_end(), stopped || tally.rejected.or(end).is_some());
            let (all, mine) =
                self.team.deliver(own, batches, &mut self.expanders[0].stepper.parts)?;
            candidates = mine;
            if all.iter().any(|(_, ends)| *ends) || all.iter().all(|(has_more, _)| !has_more) {
                self.store.admit(&candidates, &mut self.team, self.expanders.len())?;
                return Ok(Tally {
                    states: self.store.len(),
                    coverage: self.model.coverage().saved(),
                    keys: self.store.sample.keys(&self.expanders[0].stepper.parts),
                    ..tally
                });
            }
        }
    }

    /// How many threads admit states beside a round. One keeps up with eight, unless it waits for the disk.
    fn admitting_threads(&self) -> usize {
        self.expanders.len().div_ceil(if self.store.seen.spilled() > 0 { 1 } else { 8 })
    }

    /// The states on the first way to this one. They are generated again, because the search does not
    /// keep them.
    fn path_to(&mut self, state: StateId) -> Result<Vec<State>, SearchError> {
        let (mut choices, mut at) = (Vec::new(), Some(state));
        while let Some(StateId { number, worker }) = at {
            let own =
                (worker == self.team.position.0).then(|| self.store.way(number)).transpose()?;
            let way: Way = self.team.gather(own)?[worker].expect("its worker knows the way");
            choices.push(way.successor());
            at = way.predecessor();
        }
        let (mut path, mut options) = (Vec::new(), self.model.init_states());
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

fn claims(violations: &[(Claim, StateId)]) -> ClaimSet {
    ClaimSet::of(&violations.iter().map(|(claim, _)| *claim).collect::<Vec<_>>())
}

/// Adds the first state in which each claim is false.
fn note(known: &mut Vec<(Claim, StateId)>, new: &[(Claim, StateId)]) {
    for (claim, state) in new {
        if known.iter().all(|(other, _)| other != claim) {
            known.push((*claim, *state));
        }
    }
}

/// The state in which the last of the open claims fails, if all of them have failed. The search ends there.
fn last_failure(open: ClaimSet, violations: &[(Claim, StateId)]) -> Option<StateId> {
    let failures = violations.iter().filter(|(claim, _)| open.contains(*claim));
    let all_fail = open.intersection(claims(violations)) == open;
    failures.map(|(_, state)| *state).max().filter(|_| all_fail)
}

/// Drops the successors of `end` and of later states. So the counts do not depend on the size of a round.
fn drop_from(end: StateId, chunk: &mut Expanded) {
    chunk.successors.truncate(end.number.saturating_sub(chunk.first) as usize);
    chunk
        .batches
        .iter_mut()
        .for_each(|batch| batch.truncate_at(|way| way.predecessor() >= Some(end)));
}
