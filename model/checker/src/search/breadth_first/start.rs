//! Starts a worker at the initial states, or where its checkpoint ends.

use std::hash::{BuildHasher, RandomState};

use stateright::Model;

use super::Search;
use super::batch::{BackPointer, Batch};
use super::checkpoint::CheckpointDirectory;
use super::identity::Identity;
use super::run::{Position, Run};
use super::store::Store;
use crate::search::resources::{Resources, SearchError};
use crate::server::fingerprint::Fingerprint;

/// So many fingerprints of a checkpoint are inserted at a time.
const RESTORED: usize = 1 << 17;

impl Run<'_> {
    /// Fills the store with the first level to check.
    pub(super) fn start(&mut self, resources: &Resources) -> Result<Position, SearchError> {
        let me = self.team.worker;
        let workers = self.team.workers;
        if workers == 1 && resources.checkpoint.is_none() {
            return self.admit_initial_states();
        }

        let identity = Identity::of(self.search, self.model, workers)?;
        self.require_same_check(&identity, resources.checkpoint.is_some())?;
        let Some(root) = &resources.checkpoint else { return self.admit_initial_states() };

        let directory = CheckpointDirectory::lock(root, me, identity)?;
        let saved = self.agreed_position(&directory)?;
        // All workers take the first one's random number.
        let run = self.team.gather(RandomState::new().hash_one(me))?[0];

        self.store = Store::temporary(&directory.path);
        let depth = saved.as_ref().map(|it| it.depth);
        let parts = &mut self.expanders[0].stepper.parts;
        self.checkpoint = Some(directory.open(depth, &mut self.store, parts)?);
        let Some(position) = saved else {
            return Ok(Position { run, ..self.admit_initial_states()? });
        };

        self.found.continued = Some((position.depth, position.seconds));
        self.restore_fingerprints()?;
        self.model.coverage().absorb_saved(position.coverage.clone());
        Ok(Position { run, ..position })
    }

    /// The latest position that all workers have saved in one run, if this search can continue from it.
    fn agreed_position(
        &mut self,
        directory: &CheckpointDirectory,
    ) -> Result<Option<Position>, SearchError> {
        let refuse = |why: &str| {
            Err(SearchError::Refused(format!("{why}, or remove the checkpoint to start again")))
        };
        let own = (directory.latest()?, directory.has_other_workers());
        let (latest, others): (Vec<_>, Vec<_>) = self.team.gather(own)?.into_iter().unzip();
        let depth = latest.iter().copied().min().flatten();

        // A worker is at most one level ahead. Otherwise, another one has lost its files.
        let next = depth.map_or(0, |depth| depth + 1);
        if latest.iter().any(|it| *it > Some(next)) {
            let behind = latest.iter().position(|it| *it == depth).unwrap_or_default();
            return refuse(&format!(
                "the share of worker {behind} is missing or outdated: restore it"
            ));
        }
        if latest.iter().all(Option::is_none) && others.contains(&true) {
            return refuse(
                "the checkpoint has only the shares of other workers: use the earlier --index",
            );
        }

        let Some(depth) = depth else { return Ok(None) };
        let position = directory.position(depth)?;
        if self.team.gather(position.run)?.iter().any(|run| *run != position.run) {
            return refuse("the workers' shares are of different runs: restore one run's files");
        }

        if position.depth > self.search.depth {
            return refuse(&format!(
                "the checkpoint is at depth {}: allow so many steps",
                position.depth
            ));
        }
        if self.search.rejects.is_some() && !position.violations.is_empty() {
            return refuse("the checkpoint is past a violation: run the command that wrote it");
        }
        Ok(Some(position))
    }

    /// Refuses workers that would search something else.
    fn require_same_check(&mut self, identity: &Identity, saves: bool) -> Result<(), SearchError> {
        let Search { limit, depth, declared, rejects, .. } = *self.search;
        let options = (limit, depth, declared.iter().count(), rejects.is_some(), saves);
        let all = self.team.gather((identity.clone(), options))?;

        for (worker, (their_identity, their_options)) in all.iter().enumerate() {
            let other = match identity.difference(their_identity) {
                Some(difference) => difference,
                None if *their_options != options => "other limits or --checkpoint".to_owned(),
                None => continue,
            };
            let advice = "give every worker the same program and arguments";
            return Err(SearchError::Refused(format!("worker {worker} has {other}: {advice}")));
        }
        Ok(())
    }

    /// Gives all initial states to the first worker.
    fn admit_initial_states(&mut self) -> Result<Position, SearchError> {
        let parts = &mut self.expanders[0].stepper.parts;
        let mut mine = Batch::default();
        let initial = self.model.init_states();
        if self.team.worker == 0 {
            for (at, state) in initial.iter().enumerate() {
                let state = parts.numbers(state);
                mine.push(parts, parts.fingerprint(&state), BackPointer::new(None, at), &state);
            }
        }

        self.store.admit(&[mine], &mut self.team, 1)?;
        let shares = self.team.gather(self.store.len())?;
        let count = initial.len();
        Ok(Position { shares, generated: count, widths: (0, count), ..Position::default() })
    }

    fn restore_fingerprints(&mut self) -> Result<(), SearchError> {
        let states = self.store.len();
        let Store { seen, journal: Some(journal), .. } = &mut self.store else { return Ok(()) };

        let mut journal = journal.reader();
        while !journal.is_at_end() {
            self.memory.apply(states, seen, &self.model.cache_memory)?;
            let bytes = journal.bytes(RESTORED * Fingerprint::BYTES)?;
            let some: Vec<_> =
                bytes.chunks(Fingerprint::BYTES).map(Fingerprint::from_bytes).collect();
            seen.insert_all(&some, self.expanders.len())?;
        }
        Ok(())
    }
}
