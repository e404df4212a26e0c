//! Checks the copy of the engine's files before the engine opens it, and cuts off a torn write.
//!
//! The engine drops everything after the first batch that it cannot read, even acknowledged groups. It
//! refuses a batch of which a crash kept only the end. And it may abort over a damaged list of tables.

use std::fs::{self, File};
use std::ops::Range;
use std::path::{Path, PathBuf};

use xxhash_rust::xxh3::{xxh3_64, xxh3_128};

use super::values::{Cursor, OldHead};
use super::{HEAD, damaged_log, read};
use crate::error::UpgradeError;

// A batch in a journal is `START`, a count, its number, each `ITEM`, `END`, a checksum and `MAGIC`.
const START: u8 = 1;
const ITEM: u8 = 2;
const END: u8 = 3;
const MAGIC: [u8; 4] = *b"FJL\x03";

/// The engine numbers its batches, without a checksum. The numbers rise in small steps, and stay below 2⁶³.
const LARGEST_STEP: u64 = 1 << 32;
const NUMBERS: Range<u64> = 0..1 << 63;

pub(super) fn check(folder: &Path, seed: u64) -> Result<(), UpgradeError> {
    // The engine's own tree, and ours. The engine would remove a tree without a list.
    for tree in ["keyspaces/0", "keyspaces/1"] {
        if has_intact_list(&folder.join(tree)) != Some(true) {
            return Err(damaged_log(format!("the list of tables in {tree} is missing or invalid")));
        }
    }

    let journals = journals(folder).map_err(UpgradeError::io("list", folder))?;
    let mut scan = JournalScan { seed, numbers: NUMBERS, group: None };
    for path in &journals {
        let bytes = read(path)?;
        let rest = scan.skip_batches(&bytes);
        if rest.iter().all(|byte| *byte == 0) {
            continue;
        }

        // Groups are synced one after the other, so only the very last one can be torn.
        let end = bytes.len() - rest.len();
        if Some(path) != journals.last() || scan.has_later_group(rest) {
            return Err(damaged_log(format!("the batch at byte {end} of a journal is invalid")));
        }

        let cut = File::options().write(true).open(path).and_then(|it| it.set_len(end as u64));
        cut.map_err(UpgradeError::io("shorten", path))?;
    }
    Ok(())
}

/// The file `current` holds the number and the checksum of the list.
fn has_intact_list(tree: &Path) -> Option<bool> {
    let current = fs::read(tree.join("current")).ok()?;
    let mut current = Cursor(&current);
    let [number] = current.numbers()?;
    let checksum = u128::from_le_bytes(current.array()?);
    if current.0 != [0] {
        return Some(false);
    }

    let list = fs::read(tree.join(format!("v{number}"))).ok()?;
    Some(xxh3_128(&list) == checksum)
}

/// The journals, oldest first.
fn journals(folder: &Path) -> std::io::Result<Vec<PathBuf>> {
    let mut journals = Vec::new();
    for file in fs::read_dir(folder)? {
        let file = file?;
        let number =
            file.file_name().to_str().and_then(|it| it.strip_suffix(".jnl")?.parse::<u64>().ok());
        if let Some(number) = number {
            journals.push((number, file.path()));
        }
    }

    journals.sort();
    Ok(journals.into_iter().map(|(_, path)| path).collect())
}

struct JournalScan {
    seed: u64,
    /// The numbers that the next batch may have.
    numbers: Range<u64>,
    /// The last group of writes that was read.
    group: Option<u64>,
}

struct JournalBatch<'a> {
    number: u64,
    /// `None` if the batch only removes obsolete entries.
    group: Option<u64>,
    after: &'a [u8],
}

impl JournalScan {
    /// Returns the bytes after the last valid batch.
    fn skip_batches<'a>(&mut self, mut bytes: &'a [u8]) -> &'a [u8] {
        while let Some(JournalBatch { number, group, after }) = self.batch(bytes)
            && self.numbers.contains(&number)
            && (group.is_none() || group > self.group)
        {
            self.numbers = number + 1..(number + LARGEST_STEP).min(NUMBERS.end);
            self.group = group.or(self.group);
            bytes = after;
        }
        bytes
    }

    /// Ignores the batch's number, which may be the damaged part.
    fn has_later_group(&self, bytes: &[u8]) -> bool {
        (1..bytes.len()).any(|at| self.batch(&bytes[at..]).is_some_and(|it| it.group > self.group))
    }

    /// The whole batch at the start of these bytes.
    fn batch<'a>(&self, bytes: &'a [u8]) -> Option<JournalBatch<'a>> {
        let mut rest = Cursor(bytes.strip_prefix(&[START])?);
        let count = u32::from_le_bytes(rest.array()?);
        let [number] = rest.numbers()?;

        let items = rest.0;
        let mut group = None;
        for _ in 0..count {
            if let (HEAD, value) = item(&mut rest)? {
                group = Some(OldHead::read(value, self.seed)?.group);
            }
        }

        let checksum = xxh3_64(&items[..items.len() - rest.0.len()]);
        let is_whole =
            rest.array()? == [END] && rest.numbers()? == [checksum] && rest.array()? == MAGIC;
        is_whole.then_some(JournalBatch { number, group, after: rest.0 })
    }
}

/// A key and its value. Format 2 used no compression.
fn item<'a>(rest: &mut Cursor<'a>) -> Option<(&'a [u8], &'a [u8])> {
    let [ITEM, 0..=2, 0] = rest.array()? else { return None };
    let [_keyspace] = rest.numbers()?;
    let key_length = u16::from_le_bytes(rest.array()?);
    let value_length = u32::from_le_bytes(rest.array()?);
    let stored_length = u32::from_le_bytes(rest.array()?);

    let key = rest.bytes(key_length.into())?;
    let value = rest.bytes(value_length.into())?;
    (value_length == stored_length).then_some((key, value))
}
