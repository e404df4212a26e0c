//! A set of records in the order of their places. A clone costs nothing and does not change any more.
//!
//! Places are hashes, so a trie over their digits is balanced by itself. A write copies four or five nodes. In
//! the ordered map of `rpds` it copied twenty, and the hash map of `rpds` cannot continue at a cursor.

use std::hint::black_box;
use std::sync::Arc;

use smallvec::SmallVec;

use super::record::{KeyRecord, PLACE_BITS, PLACES, place};

/// A branch chooses its child by so many bits of the place.
const DIGIT_BITS: u32 = 4;
const CHILDREN: usize = 1 << DIGIT_BITS;
/// A longer leaf becomes a branch, unless all bits of the place are used. With fewer records, the new
/// branch and its tiny leaves would take more memory than a short key does.
const LEAF_RECORDS: usize = 24;
/// [`prefetch`] follows so many keys at a time, and at most so many in all. More would leave the cache again.
const WALKS: usize = 32;
const MOST_PREFETCHED: usize = 16_384;
/// A smaller set is probably in the cache.
const LARGE_SET: usize = 4_096;

/// Records with different keys.
#[derive(Clone, Default)]
pub(super) struct RecordSet {
    root: TrieNode,
}

#[derive(Clone, Default)]
enum TrieNode {
    #[default]
    Empty,
    /// In the order of places, and then of keys.
    Leaf(Arc<[(u64, KeyRecord)]>),
    /// The children, and the number of all records below them.
    Branch(Arc<[TrieNode; CHILDREN]>, usize),
}

impl RecordSet {
    pub(super) fn len(&self) -> usize {
        self.root.len()
    }

    pub(super) fn get(&self, key: &[u8]) -> Option<&KeyRecord> {
        let place = place(key);
        let mut node = &self.root;
        let mut bits = PLACE_BITS;
        while let TrieNode::Branch(children, _) = node {
            bits -= DIGIT_BITS;
            node = &children[digit(place, bits)];
        }

        let records = node.records();
        let at = search(records, place, key).ok()?;
        Some(&records[at].1)
    }

    /// Copies the path to the record, as far as a clone shares it. The record must keep its key.
    pub(super) fn get_mut(&mut self, key: &[u8]) -> Option<&mut KeyRecord> {
        let place = place(key);
        let mut node = &mut self.root;
        let mut bits = PLACE_BITS;

        loop {
            match node {
                TrieNode::Empty => return None,
                TrieNode::Leaf(records) => {
                    let at = search(records, place, key).ok()?;
                    return Some(&mut Arc::make_mut(records)[at].1);
                }
                TrieNode::Branch(children, _) => {
                    bits -= DIGIT_BITS;
                    node = &mut Arc::make_mut(children)[digit(place, bits)];
                }
            }
        }
    }

    pub(super) fn insert(&mut self, record: KeyRecord) {
        self.root.insert(PLACE_BITS, record.place(), record);
    }

    pub(super) fn remove(&mut self, key: &[u8]) {
        self.root.remove(PLACE_BITS, place(key), key);
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &KeyRecord> {
        self.from(0).map(|(_, record)| record)
    }

    /// The record that a random number chooses, each with the same probability. `None` if there is none.
    /// The choice depends only on the records, not on the shape of the trie, which differs from node to node.
    pub(super) fn draw(&self, random: u64) -> Option<&KeyRecord> {
        let mut position = random.checked_rem(self.len() as u64)? as usize;
        let mut node = &self.root;

        while let TrieNode::Branch(children, _) = node {
            for child in children.iter() {
                node = child;
                let Some(beyond) = position.checked_sub(child.len()) else { break };
                position = beyond;
            }
        }
        Some(&node.records()[position].1)
    }

    /// The records from this place on, and then all records.
    pub(super) fn around(&self, place: u64) -> impl Iterator<Item = &KeyRecord> {
        self.from(place).map(|(_, record)| record).chain(self.iter())
    }

    /// About `count` records from the place `cursor` on, and the next cursor. That is 0 after the last one.
    /// From level 3 on, a cursor is a multiple of ten, because Lua prints only 14 digits of a number.
    pub(super) fn page(&self, cursor: u64, count: usize, level: u32) -> (Vec<&KeyRecord>, u64) {
        if cursor >= PLACES {
            return (Vec::new(), 0);
        }

        let mut page = Vec::new();
        let mut last_place = None;
        for (place, record) in self.from(cursor) {
            let next_cursor = if level >= 3 { place - place % 10 } else { *place };
            // A page may end only where the next cursor lies beyond all of its records.
            let may_end = last_place.is_some_and(|last| last < next_cursor);
            if page.len() >= count && may_end {
                return (page, next_cursor);
            }

            last_place = Some(*place);
            page.push(record);
        }
        (page, 0)
    }

    /// The records from this place on.
    fn from(&self, cursor: u64) -> impl Iterator<Item = &(u64, KeyRecord)> {
        // For each level, the nodes that are still to come.
        let mut later = Vec::new();
        let mut node = &self.root;
        let mut bits = PLACE_BITS;
        while let TrieNode::Branch(children, _) = node {
            bits -= DIGIT_BITS;
            later.push(children[digit(cursor, bits) + 1..].iter());
            node = &children[digit(cursor, bits)];
        }

        let leaves = std::iter::from_fn(move || {
            loop {
                match later.last_mut()?.next() {
                    Some(TrieNode::Branch(children, _)) => later.push(children.iter()),
                    Some(leaf) => return Some(leaf.records()),
                    None => drop(later.pop()),
                }
            }
        });

        let first_leaf = node.records().iter().filter(move |(place, _)| *place >= cursor);
        first_leaf.chain(leaves.flatten())
    }
}

/// In these functions, `bits` of the place are not yet used.
impl TrieNode {
    fn records(&self) -> &[(u64, KeyRecord)] {
        if let TrieNode::Leaf(records) = self { records } else { &[] }
    }

    fn len(&self) -> usize {
        if let TrieNode::Branch(_, len) = self { *len } else { self.records().len() }
    }

    fn leaf(records: Vec<(u64, KeyRecord)>) -> TrieNode {
        if records.is_empty() { TrieNode::Empty } else { TrieNode::Leaf(records.into()) }
    }

    /// Empties a leaf. Its records move unless the leaf is shared, because a clone of a record has to count
    /// its holders in memory that is rarely in the cache.
    fn take_records(&mut self) -> Vec<(u64, KeyRecord)> {
        let mut records = Vec::with_capacity(self.len() + 1);
        if let TrieNode::Leaf(mut leaf) = std::mem::take(self) {
            match Arc::get_mut(&mut leaf) {
                Some(own) => records.extend(own.iter_mut().map(std::mem::take)),
                None => records.extend_from_slice(&leaf),
            }
        }
        records
    }

    /// Returns whether the key is new.
    fn insert(&mut self, bits: u32, place: u64, record: KeyRecord) -> bool {
        if let TrieNode::Branch(children, len) = self {
            let bits = bits - DIGIT_BITS;
            let is_new = Arc::make_mut(children)[digit(place, bits)].insert(bits, place, record);
            *len += usize::from(is_new);
            return is_new;
        }

        let at = match (search(self.records(), place, record.key()), &mut *self) {
            (Ok(at), TrieNode::Leaf(records)) => {
                Arc::make_mut(records)[at].1 = record;
                return false;
            }
            (Ok(at) | Err(at), _) => at,
        };

        let mut records = self.take_records();
        records.insert(at, (place, record));
        if records.len() <= LEAF_RECORDS || bits == 0 {
            *self = TrieNode::leaf(records);
        } else {
            let mut branch = TrieNode::Branch(Arc::default(), 0);
            for (place, record) in records {
                branch.insert(bits, place, record);
            }
            *self = branch;
        }
        true
    }

    /// Returns whether the key was there.
    fn remove(&mut self, bits: u32, place: u64, key: &[u8]) -> bool {
        let TrieNode::Branch(children, len) = self else {
            let Ok(at) = search(self.records(), place, key) else { return false };
            let mut records = self.take_records();
            records.remove(at);
            *self = TrieNode::leaf(records);
            return true;
        };

        let children = Arc::make_mut(children);
        let bits = bits - DIGIT_BITS;
        let was_there = children[digit(place, bits)].remove(bits, place, key);
        *len -= usize::from(was_there);

        // A branch with few records becomes a leaf again. By then, its children are leaves too.
        if *len <= LEAF_RECORDS / 2 {
            *self = TrieNode::leaf(children.iter_mut().flat_map(TrieNode::take_records).collect());
        }
        was_there
    }
}

/// Brings the records of these keys into the processor's cache, and has no other effect.
///
/// A look-up in a large set waits for the memory at each level. This function takes one step for many keys at a
/// time, so that those waits overlap.
pub(super) fn prefetch<'a>(keys: impl Iterator<Item = (&'a RecordSet, &'a [u8])>) {
    let wanted = keys.take(MOST_PREFETCHED).filter(|(set, _)| set.len() >= LARGE_SET);
    let mut starts = wanted.map(|(set, key)| (place(key), &set.root)).fuse();

    loop {
        let mut walks: SmallVec<_, WALKS> = starts.by_ref().take(WALKS).collect();
        if walks.len() < 2 {
            return;
        }

        let mut bits = PLACE_BITS;
        while walks.iter().any(|(_, node)| matches!(node, TrieNode::Branch(..))) {
            bits -= DIGIT_BITS;
            for (place, node) in &mut walks {
                if let TrieNode::Branch(children, _) = *node {
                    *node = &children[digit(*place, bits)];
                }
            }
        }

        // A line of the cache holds at least two places.
        for (_, leaf) in &walks {
            for (place, _) in leaf.records().iter().take(LEAF_RECORDS).step_by(2) {
                black_box(*place);
            }
        }

        let found: SmallVec<_, WALKS> = walks
            .iter()
            .filter_map(|(place, leaf)| {
                leaf.records().iter().take(LEAF_RECORDS).find(|(other, _)| other == place)
            })
            .collect();
        for (_, record) in found {
            black_box(record.key());
        }
    }
}

/// The digit of the place above its lowest `bits`.
fn digit(place: u64, bits: u32) -> usize {
    (place >> bits) as usize % CHILDREN
}

fn search(records: &[(u64, KeyRecord)], place: u64, key: &[u8]) -> Result<usize, usize> {
    records
        .binary_search_by(|(other, record)| other.cmp(&place).then_with(|| record.key().cmp(key)))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;
    use quorate_test_seed::chosen_seed_or;

    use super::*;

    fn pairs<'a>(records: impl IntoIterator<Item = &'a KeyRecord>) -> Vec<(Vec<u8>, Vec<u8>)> {
        records
            .into_iter()
            .map(|record| (record.key().to_vec(), record.field_value().to_vec()))
            .collect()
    }

    proptest! {
        #![proptest_config(ProptestConfig {
            cases: 24,
            rng_seed: proptest::test_runner::RngSeed::Fixed(chosen_seed_or(1)),
            failure_persistence: None,
            ..ProptestConfig::default()
        })]

        #[test]
        fn prop_a_set_behaves_like_an_ordered_map_and_its_clones_stay(
            changes in prop::collection::vec((0..600_u16, prop::option::weighted(0.7, any::<u8>())), 0..1_500),
            count in 1..40_usize,
        ) {
            let (mut set, mut model) = (RecordSet::default(), BTreeMap::new());
            for (key, value) in changes {
                let key = key.to_le_bytes();
                if let Some(value) = value {
                    set.insert(KeyRecord::new(&key, &[value], None));
                    model.insert((place(&key), key), (key.to_vec(), vec![value]));
                } else {
                    set.remove(&key);
                    model.remove(&(place(&key), key));
                }
                prop_assert_eq!(set.get(&key).map(|record| record.field_value()[0]), value);
            }
            let (before, expected) = (set.clone(), model.into_values().collect::<Vec<_>>());
            let drawn = (0..set.len() as u64).filter_map(|random| set.draw(random));
            prop_assert_eq!(&pairs(drawn), &expected);
            let (mut scanned, mut cursor) = (Vec::new(), Some(0));
            while let Some(from) = cursor {
                let (page, next) = set.page(from, count, 3);
                let page = pairs(page);
                page.iter().for_each(|(key, _)| set.remove(key));
                scanned.extend(page);
                cursor = Some(next).filter(|next| *next > 0);
            }
            prop_assert!(set.len() == 0 && matches!(set.root, TrieNode::Empty));
            prop_assert_eq!((before.len(), &pairs(before.iter()), &scanned), (expected.len(), &expected, &expected));
        }
    }

    #[test]
    fn a_prefetch_ends_for_present_and_absent_keys_at_any_depth() {
        let names: Vec<_> = (0..2 * LARGE_SET).map(usize::to_le_bytes).collect();
        let mut set = RecordSet::default();
        for name in &names[..LARGE_SET] {
            set.insert(KeyRecord::new(name, b"", None));
        }
        // These share all bits of a place, so their leaf is as deep as a leaf can be.
        for key in 0..40 {
            set.root.insert(PLACE_BITS, place(&names[0]), KeyRecord::new(&[key], b"", None));
        }

        let mut asked = 0;
        prefetch(names.iter().inspect(|_| asked += 1).map(|name| (&set, &name[..])));
        assert_eq!(asked, names.len());
    }

    #[test]
    fn keys_with_one_place_share_a_leaf_and_a_page() {
        let mut set = RecordSet::default();
        for key in 0..40 {
            assert!(set.root.insert(
                PLACE_BITS,
                7 + u64::from(key / 30),
                KeyRecord::new(&[key], b"", None)
            ));
        }
        let (page, next) = set.page(0, 1, 2);
        assert_eq!((page.len(), next, set.page(8, 1, 2).0.len()), (30, 8, 10));
    }
}
