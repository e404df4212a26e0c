//! The second phase of a round: a worker keeps the new states among its candidates.

use std::path::Path;

use super::batch::{Batch, Way};
use super::seen::Seen;
use super::spool::Spool;
use crate::search::resources::SearchError;

/// How many states a thread takes at a time. A level consists of blocks of this many.
pub(super) const CHUNK: usize = 256;

/// What a worker knows about its states.
pub(super) struct Store {
    pub(super) seen: Seen,
    /// The first way to each state.
    pub(super) ways: Spool,
    /// The fingerprint of each state, if there is a checkpoint.
    pub(super) journal: Option<Spool>,
    /// The packed states of the next level.
    pub(super) next: Spool,
    /// The next level's last block, and the number of states in it.
    open: (Vec<u8>, usize),
}

impl Store {
    /// An empty store with temporary files in this directory.
    pub(super) fn temporary(directory: &Path) -> Store {
        let (ways, next) = (Spool::temporary(directory), Spool::temporary(directory));
        Store { seen: Seen::new(directory), ways, journal: None, next, open: Default::default() }
    }

    /// The number of states.
    pub(super) fn len(&self) -> u64 {
        self.ways.len() / Way::BYTES as u64
    }

    /// Adds the new states to the next level. Of equal candidates, the first one wins.
    pub(super) fn admit(&mut self, batches: &[Batch], threads: usize) -> Result<(), SearchError> {
        let candidates = || batches.iter().flat_map(Batch::iter);
        let mut fingerprints = Vec::new();
        candidates().for_each(|it| fingerprints.push(it.fingerprint));
        let is_new = self.seen.insert_all(&fingerprints, threads)?;
        for (state, _) in candidates().zip(is_new).filter(|(_, is_new)| *is_new) {
            self.ways.append(&state.way.0.to_le_bytes())?;
            if let Some(journal) = &mut self.journal {
                journal.append(&state.fingerprint.to_bytes())?;
            }
            self.open.0.extend_from_slice(state.packed);
            self.open.1 += 1;
            if self.open.1 == CHUNK {
                self.close_block()?;
            }
        }
        Ok(())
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
