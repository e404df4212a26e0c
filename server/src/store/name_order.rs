//! Sorts keys by their names, for snapshots and backups.
//!
//! The names are scattered in memory, so a comparison of two names mostly waits for the cache. The sort therefore
//! copies eight bytes of each name, and reads the next eight only among names that are equal so far.

use super::record::KeyRecord;
use super::trie::RecordSet;

const DIGIT_BYTES: usize = size_of::<u64>();
/// So few names stay in the cache while the sort compares them directly.
const FEW: usize = 32;
/// The sort also compares names directly if they share so many bytes. That bounds its recursion.
const LONGEST_PREFIX: usize = 256;

pub(super) fn sorted(set: &RecordSet) -> Vec<&KeyRecord> {
    let mut records = Vec::with_capacity(set.len());
    records.extend(set.iter().map(|record| (0, record)));
    sort_from(0, &mut records);

    let mut sorted: Vec<_> = records.into_iter().map(|(_, record)| record).collect();
    sorted.shrink_to_fit();
    sorted
}

/// Sorts records whose names have the same digits before `offset`. Each has room for one digit.
fn sort_from(offset: usize, records: &mut [(u64, &KeyRecord)]) {
    if records.len() <= FEW || offset >= LONGEST_PREFIX {
        return records.sort_unstable_by_key(|&(_, record)| record.key());
    }

    for (digit, record) in records.iter_mut() {
        *digit = digit_at(offset, record.key());
    }
    records.sort_unstable_by_key(|(digit, _)| *digit);

    for alike in records.chunk_by_mut(|(one, _), (other, _)| one == other) {
        sort_from(offset + DIGIT_BYTES, alike);
    }
}

/// The bytes from `offset` on, as a number with the same order. Zeros follow the end of the name.
fn digit_at(offset: usize, name: &[u8]) -> u64 {
    let rest = name.get(offset..).unwrap_or_default();
    let length = rest.len().min(DIGIT_BYTES);

    let mut bytes = [0; DIGIT_BYTES];
    bytes[..length].copy_from_slice(&rest[..length]);
    u64::from_be_bytes(bytes)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn the_order_is_that_of_the_bytes_whatever_the_names_share() {
        let mut names = BTreeSet::new();
        for shared in [0, 1, 7, 8, 9, 40, LONGEST_PREFIX - 1, LONGEST_PREFIX + 50] {
            for number in 0..4 * FEW {
                let prefix = vec![b'k'; shared];
                names.insert([&prefix[..], (number * 37).to_string().as_bytes()].concat());
                names.insert([&prefix[..], &vec![0; number]].concat());
                names.insert([&prefix[..], &[255 - number as u8]].concat());
            }
        }

        let mut set = RecordSet::default();
        for name in &names {
            set.insert(KeyRecord::new(name, b"", None));
        }
        let found = sorted(&set).into_iter().map(KeyRecord::key);
        assert!(found.eq(names.iter().map(Vec::as_slice)));
    }
}
