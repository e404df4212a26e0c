//! The second phase of a round: a worker keeps the new states among its candidates.

use std::path::Path;

use super::batch::{BackPointer, Batch};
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
    /// How each state was first found.
    pub(super) back_pointers: Spool,
    /// The fingerprints in `seen`, if there is a checkpoint.
    pub(super) journal: Option<Spool>,
    /// The packed states of the next level.
    pub(super) next: Spool,
    pub(super) sample: Sample,
    /// The next level's last block, which is not in `next` yet.
    open_block: Vec<u8>,
    states_in_block: usize,
}

impl Store {
    /// An empty store with temporary files in this directory.
    pub(super) fn temporary(directory: &Path) -> Store {
        Store {
            seen: Seen::new(directory),
            back_pointers: Spool::temporary(directory),
            journal: None,
            next: Spool::temporary(directory),
            sample: Sample::default(),
            open_block: Vec::new(),
            states_in_block: 0,
        }
    }

    /// The number of states.
    pub(super) fn len(&self) -> u64 {
        self.back_pointers.len() / BackPointer::BYTES as u64
    }

    /// Adds the new states to the next level. Of equal candidates, the first one wins. All workers
    /// call this together.
    ///
    /// States with the same fingerprint count as one, so a collision would lose a state and could hide
    /// a violation. `SliceResult::collision_estimate` says how unlikely that is.
    /// `no_two_states_of_the_small_slices_have_the_same_hash` (`model/tests/reductions.rs`) compares
    /// this search with one that keeps whole states.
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
            self.back_pointers.append(&state.back_pointer.0.to_le_bytes())?;
            self.open_block.extend_from_slice(state.packed);
            self.states_in_block += 1;
            if self.states_in_block == CHUNK {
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
        if self.states_in_block > 0 {
            self.states_in_block = 0;
            self.next.append_block(&self.open_block)?;
            self.open_block.clear();
        }
        Ok(())
    }

    pub(super) fn back_pointer(&mut self, number: u64) -> Result<BackPointer, SearchError> {
        let mut bytes = [0; BackPointer::BYTES];
        self.back_pointers.read_at(number * BackPointer::BYTES as u64, &mut bytes)?;
        Ok(BackPointer(u64::from_le_bytes(bytes)))
    }
}
