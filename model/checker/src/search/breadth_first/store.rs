//! The second phase of a round: a worker keeps the new states among its candidates.

use std::path::Path;

use super::batch::{Batch, Way};
use super::division::Sample;
use super::seen::Seen;
use super::spool::Spool;
use super::team::Team;
use crate::search::resources::SearchError;
use crate::server::fingerprint::Fingerprint;

/// How many states a thread takes at a time. A level consists of blocks of this many.
pub(super) const CHUNK: usize = 256;

/// What a worker knows about its states.
pub(super) struct Store {
    pub(super) seen: Seen,
    /// The first way to each state.
    pub(super) ways: Spool,
    /// The fingerprints in `seen`, if there is a checkpoint.
    pub(super) journal: Option<Spool>,
    /// The packed states of the next level.
    pub(super) next: Spool,
    pub(super) sample: Sample,
    /// The next level's last block, and the number of states in it.
    open: (Vec<u8>, usize),
}

impl Store {
    /// An empty store with temporary files in this directory.
    pub(super) fn temporary(directory: &Path) -> Store {
        let (ways, next) = (Spool::temporary(directory), Spool::temporary(directory));
        let (sample, open) = Default::default();
        Store { seen: Seen::new(directory), ways, journal: None, next, sample, open }
    }

    /// The number of states.
    pub(super) fn len(&self) -> u64 {
        self.ways.len() / Way::BYTES as u64
    }

    /// Adds the new states to the next level. Of equal candidates, the first one wins. All workers
    /// call this together.
    pub(super) fn admit(
        &mut self,
        batches: &[Batch],
        team: &mut Team,
        threads: usize,
    ) -> Result<(), SearchError> {
        let candidates = || batches.iter().flat_map(Batch::iter);
        let mut fingerprints = Vec::new();
        candidates().for_each(|it| fingerprints.push(it.fingerprint));
        let is_new = team.ask_owners(&fingerprints, |owned| self.insert(owned, threads))?;
        for (state, _) in candidates().zip(is_new).filter(|(_, is_new)| *is_new) {
            self.sample.offer(self.len(), state.packed);
            self.ways.append(&state.way.0.to_le_bytes())?;
            self.open.0.extend_from_slice(state.packed);
            self.open.1 += 1;
            if self.open.1 == CHUNK {
                self.close_block()?;
            }
        }
        Ok(())
    }

    /// Returns for each fingerprint whether it was new.
    fn insert(&mut self, owned: &[Fingerprint], threads: usize) -> Result<Vec<bool>, SearchError> {
        let is_new = self.seen.insert_all(owned, threads)?;
        if let Some(journal) = &mut self.journal {
            let mut new = owned.iter().zip(&is_new).filter(|(_, is_new)| **is_new);
            new.try_for_each(|(fingerprint, _)| journal.append(&fingerprint.to_bytes()))?;
        }
        Ok(is_new)
    }

    /// Ends the next level's last block.
    pub(super) fn close_block(&mut self) -> Result<(), SearchError> {
        if std::mem::take(&mut self.open.1) > 0 {
            self.next.append_block(&self.open.0)?;
            self.open.0.clear();
        }
        Ok(())
    }

    pub(super) fn way(&mut self, number: u64) -> Result<Way, SearchError> {
        let mut bytes = [0; Way::BYTES];
        self.ways.read_at(number * Way::BYTES as u64, &mut bytes)?;
        Ok(Way(u64::from_le_bytes(bytes)))
    }
}
