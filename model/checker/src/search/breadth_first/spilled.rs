//! Sorted fingerprints in a temporary file.
//!
//! A Bloom filter in memory recognises most new fingerprints. Each other one costs one read.
//! `tiny_tables_and_fingerprints_on_disk_change_no_result` (`model/tests/large/memory.rs`) guards this file.

use std::path::Path;

use super::spool::Spool;
use crate::search::resources::SearchError;
use crate::server::fingerprint::Fingerprint;

/// A read fetches this many fingerprints.
const BLOCK: usize = 256;

/// With this many bits for each fingerprint, the filter passes about 1 % of the new ones.
const FILTER_BITS: u64 = 12;

pub(super) struct Spilled {
    file: Spool,
    /// The first fingerprint of each block.
    index: Vec<Fingerprint>,
    filter: Vec<u64>,
}

impl Spilled {
    /// A file with the old fingerprints and these sorted ones.
    pub(super) fn merged(
        old: Option<Spilled>,
        new: Vec<Fingerprint>,
        filter_bytes: usize,
        directory: &Path,
    ) -> Result<Spilled, SearchError> {
        let count = old.as_ref().map_or(0, Spilled::len) + new.len() as u64;
        let mut old = old.map_or_else(|| Spool::temporary(directory), |old| old.file);
        let filter_bytes = (count * FILTER_BITS / 8).min(filter_bytes as u64) as usize;
        let words = filter_bytes / size_of::<u64>() + 1;
        let file = Spool::temporary(directory);
        let mut all = Spilled { file, index: Vec::new(), filter: vec![0; words] };

        let mut old = old.reader();
        let mut new = new.into_iter().peekable();
        while !old.is_at_end() {
            let block = old.bytes(BLOCK * Fingerprint::BYTES)?;
            for next in block.chunks(Fingerprint::BYTES).map(Fingerprint::from_bytes) {
                while let Some(before) = new.next_if(|it| *it < next) {
                    all.push(before)?;
                }
                // A fingerprint may be both in memory and in the old file.
                new.next_if_eq(&next);
                all.push(next)?;
            }
        }
        new.try_for_each(|next| all.push(next))?;

        all.file.flush()?;
        Ok(all)
    }

    fn push(&mut self, fingerprint: Fingerprint) -> Result<(), SearchError> {
        if self.len().is_multiple_of(BLOCK as u64) {
            self.index.push(fingerprint);
        }
        let word = fingerprint.place(Fingerprint::SLOT_WORD, self.filter.len());
        self.filter[word] |= filter_bits(fingerprint);
        self.file.append(&fingerprint.to_bytes())
    }

    pub(super) fn len(&self) -> u64 {
        self.file.len() / Fingerprint::BYTES as u64
    }

    /// The bytes in memory.
    pub(super) fn bytes(&self) -> usize {
        size_of_val(self.index.as_slice()) + size_of_val(self.filter.as_slice())
    }

    pub(super) fn contains(&mut self, fingerprint: Fingerprint) -> Result<bool, SearchError> {
        let bits = filter_bits(fingerprint);
        let word = fingerprint.place(Fingerprint::SLOT_WORD, self.filter.len());
        if self.filter[word] & bits != bits {
            return Ok(false);
        }

        let Some(block) = self.index.partition_point(|first| *first <= fingerprint).checked_sub(1)
        else {
            return Ok(false);
        };

        let mut buffer = [0; BLOCK * Fingerprint::BYTES];
        let start = block as u64 * buffer.len() as u64;
        let length = (self.file.len() - start).min(buffer.len() as u64) as usize;
        self.file.read_at(start, &mut buffer[..length])?;
        let (stored, _) = buffer[..length].as_chunks::<{ Fingerprint::BYTES }>();
        Ok(stored.binary_search_by_key(&fingerprint, |it| Fingerprint::from_bytes(it)).is_ok())
    }
}

/// Four bits of one word of the filter. Six bits of the fingerprint choose each of them.
fn filter_bits(fingerprint: Fingerprint) -> u64 {
    (0..4).fold(0, |bits, nth| bits | 1 << (fingerprint.0[1] >> (6 * nth) & 63))
}
