//! The fingerprints that a worker owns.
//!
//! They are split into shards. Each shard grows by itself, so growing needs little extra memory, and
//! threads insert into different shards without locks. A shard that may not grow moves to the disk.

use std::path::{Path, PathBuf};

use prefetch_index::prefetch_index;

use super::spilled::Spilled;
use super::threads::on_each;
use crate::search::resources::SearchError;
use crate::server::fingerprint::Fingerprint;

const SHARDS: usize = 64;

/// Each inserting thread reads all fingerprints of a round, so more threads would gain nothing.
const MOST_THREADS: usize = 16;

/// Fewer fingerprints than this are not worth another thread.
const FOR_A_THREAD: usize = 2048;

/// So many slots are loaded at the same time.
const AHEAD: usize = 16;

/// A lower limit does not spill a shard of at most this many bytes.
const SMALL_SHARD: usize = 1 << 16;

/// So many whole slots fit into a cache line of 64 bytes.
const SLOTS_PER_LINE: usize = 64 / Fingerprint::BYTES;

/// Marks a free slot.
const FREE: Fingerprint = Fingerprint([0; 3]);

/// Stands for a real fingerprint that equals [`FREE`].
const FREE_SUBSTITUTE: Fingerprint = Fingerprint([1, 0, 0]);

pub(super) struct Seen {
    shards: Vec<Shard>,
    /// The bytes that each shard may have in memory.
    most: usize,
    directory: PathBuf,
}

/// Open addressing with linear probing, between 60 and 80 % full.
struct Shard {
    slots: Vec<Fingerprint>,
    len: usize,
    spilled: Option<Spilled>,
}

impl Seen {
    /// An empty set, which spills into this directory.
    pub(super) fn new(directory: &Path) -> Seen {
        // The sizes differ, so that the shards do not all grow at the same time.
        let shard = |at| Shard { slots: vec![FREE; 24 + at / 8], len: 0, spilled: None };
        Seen {
            shards: (0..SHARDS).map(shard).collect(),
            most: usize::MAX,
            directory: directory.into(),
        }
    }

    /// The bytes in memory.
    pub(super) fn bytes(&self) -> usize {
        self.shards.iter().map(Shard::bytes).sum()
    }

    /// How many fingerprints are on the disk.
    pub(super) fn spilled(&self) -> u64 {
        self.shards.iter().filter_map(|shard| shard.spilled.as_ref()).map(Spilled::len).sum()
    }

    /// Limits the memory, and spills the shards that have more.
    pub(super) fn set_limit(&mut self, bytes: usize) -> Result<(), SearchError> {
        self.most = bytes / SHARDS;
        for shard in &mut self.shards {
            if shard.bytes() > self.most.max(SMALL_SHARD) {
                shard.spill(self.most, &self.directory)?;
            }
        }
        Ok(())
    }

    /// Inserts the fingerprints in their order. Returns for each one whether it was new.
    pub(super) fn insert_all(
        &mut self,
        fingerprints: &[Fingerprint],
        threads: usize,
    ) -> Result<Vec<bool>, SearchError> {
        let threads = threads.min(MOST_THREADS).min(fingerprints.len() / FOR_A_THREAD).max(1);
        let per_thread = SHARDS.div_ceil(threads);
        let insert = |(thread, shards): (usize, &mut [Shard])| {
            insert_into(shards, thread * per_thread, fingerprints, self.most, &self.directory)
        };

        let mut is_new = vec![false; fingerprints.len()];
        for new in on_each(self.shards.chunks_mut(per_thread).enumerate(), insert, insert) {
            for at in new? {
                is_new[at as usize] = true;
            }
        }
        Ok(is_new)
    }
}

/// Inserts the fingerprints that belong to these shards, which begin at `first_shard`. Returns the
/// positions of the new ones.
fn insert_into(
    shards: &mut [Shard],
    first_shard: usize,
    fingerprints: &[Fingerprint],
    most: usize,
    directory: &Path,
) -> Result<Vec<u32>, SearchError> {
    // An earlier shard wraps around, so it is out of range like a later one.
    let shard_of = |at: usize| {
        fingerprints[at].place(Fingerprint::SHARD_WORD, SHARDS).wrapping_sub(first_shard)
    };

    // A filter without a branch: the next position overwrites one that belongs to another thread.
    let mut mine = vec![0; fingerprints.len() + 1];
    let mut count = 0;
    for at in 0..fingerprints.len() {
        mine[count] = at as u32;
        count += usize::from(shard_of(at) < shards.len());
    }
    let mine = mine[..count].iter().map(|at| *at as usize);

    let mut new = Vec::new();
    let mut later = mine.clone().skip(AHEAD);
    for at in mine {
        if let Some(later) = later.next() {
            shards[shard_of(later)].prefetch(fingerprints[later]);
        }
        if shards[shard_of(at)].insert(fingerprints[at], most, directory)? {
            new.push(at as u32);
        }
    }
    Ok(new)
}

impl Shard {
    fn bytes(&self) -> usize {
        size_of_val(self.slots.as_slice()) + self.spilled.as_ref().map_or(0, Spilled::bytes)
    }

    #[inline]
    fn prefetch(&self, fingerprint: Fingerprint) {
        let home = fingerprint.place(Fingerprint::SLOT_WORD, self.slots.len());
        prefetch_index(&self.slots, home);
        // A probe often reaches the next cache line.
        prefetch_index(&self.slots, home + SLOTS_PER_LINE);
    }

    /// The slot that holds the fingerprint, or the free slot in which it belongs.
    #[inline]
    fn slot(&mut self, fingerprint: Fingerprint) -> &mut Fingerprint {
        let mut at = fingerprint.place(Fingerprint::SLOT_WORD, self.slots.len());
        while self.slots[at] != FREE && self.slots[at] != fingerprint {
            at = if at + 1 == self.slots.len() { 0 } else { at + 1 };
        }
        &mut self.slots[at]
    }

    /// Returns whether the fingerprint was new. The shard may have `most` bytes in memory.
    #[inline]
    fn insert(
        &mut self,
        new: Fingerprint,
        most: usize,
        directory: &Path,
    ) -> Result<bool, SearchError> {
        let is_full = 5 * self.len >= 4 * self.slots.len();
        if is_full {
            self.make_room(most, directory)?;
        }

        let new = if new == FREE { FREE_SUBSTITUTE } else { new };
        if std::mem::replace(self.slot(new), new) == new {
            return Ok(false);
        }

        // A fingerprint from the disk also stays in memory, because it is likely to come again.
        self.len += 1;
        match &mut self.spilled {
            Some(spilled) => Ok(!spilled.contains(new)?),
            None => Ok(true),
        }
    }

    #[cold]
    fn make_room(&mut self, most: usize, directory: &Path) -> Result<(), SearchError> {
        let more = self.slots.len() / 3;
        if self.bytes() + more * Fingerprint::BYTES > most {
            return self.spill(most, directory);
        }

        let slots = vec![FREE; self.slots.len() + more];
        for old in std::mem::replace(&mut self.slots, slots).into_iter().filter(|it| *it != FREE) {
            *self.slot(old) = old;
        }
        Ok(())
    }

    /// Merges the table into the shard's file. The filter may use half of the memory, and the new
    /// table starts with a quarter.
    fn spill(&mut self, most: usize, directory: &Path) -> Result<(), SearchError> {
        let mut sorted = std::mem::take(&mut self.slots);
        sorted.retain(|it| *it != FREE);
        sorted.sort_unstable();
        self.spilled = Some(Spilled::merged(self.spilled.take(), sorted, most / 2, directory)?);

        self.slots = vec![FREE; (most / 4 / Fingerprint::BYTES).max(64)];
        self.len = 0;
        Ok(())
    }
}
