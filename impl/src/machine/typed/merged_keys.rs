//! Finds keys that become equal when they are decoded, such as `Zoe` and `zoe` for a type that lowers the case. A map
//! or a set then keeps only one of them.
//!
//! Any key may come back changed, so the keys cannot be paired. But they can be counted.

use std::collections::BTreeMap;

use serde::Serialize;

use super::cbor::items::CborItem;
use super::cbor::writer::{Collection, TokenSink, emit};
use super::cbor::{DEEPEST, DecodeProgress};
use super::difference::{Part, PartKind, PathStep};

/// Each group takes up to two decodings of all bytes.
const MOST_GROUPS: usize = 1_024;

/// The stored maps and lists of which a key or an element has not come back, by their depth and place.
#[derive(Default)]
pub(super) struct ChangedCollections<'a>(BTreeMap<(usize, bool, u64), CollectionGroup<'a>>);

/// Collections that probably have one type, in the stored order.
pub(super) struct CollectionGroup<'a> {
    /// Leads to the first.
    pub(super) path: Vec<PathStep<'a>>,
    pub(super) items: Vec<CborItem<'a>>,
}

impl<'a> ChangedCollections<'a> {
    pub(super) fn add(&mut self, lacking: &Part<'a, '_>) {
        let (item, place, path) = match (lacking.kind, lacking.path) {
            (PartKind::Key { map, map_place, .. }, [path @ .., _]) => (map, map_place, path),
            (PartKind::Length { is_whole: true, .. }, path) => {
                (lacking.item, lacking.scope.place, path)
            }
            _ => return,
        };

        let key = (path.len(), item.is_map(), place);
        if self.0.len() == MOST_GROUPS && !self.0.contains_key(&key) {
            return;
        }
        let new = || CollectionGroup { path: path.to_vec(), items: Vec::new() };
        let items = &mut self.0.entry(key).or_insert_with(new).items;
        if items.last().is_none_or(|last| last.offset != item.offset) {
            items.push(item);
        }
    }

    pub(super) fn groups(&self) -> impl Iterator<Item = &CollectionGroup<'a>> {
        self.0.values()
    }
}

impl CollectionGroup<'_> {
    /// Whether the value, which was decoded from `stored`, holds these collections with fewer keys than they had.
    pub(super) fn has_merged_keys<T: Serialize>(
        &self,
        stored: &[u8],
        value: &T,
        decode: impl Fn(&[u8]) -> Option<T>,
        is_unchanged: impl Fn(&T) -> bool,
        progress: &DecodeProgress<'_>,
    ) -> bool {
        // Only a map or a set ignores a repeat. A struct refuses it.
        let (doubled, keys) = self.repeated(stored, 2, progress);
        if !decode(&doubled).is_some_and(|it| is_unchanged(&it)) {
            return false;
        }
        drop(doubled);

        let Some(emptied) = decode(&self.repeated(stored, 0, progress).0) else { return false };
        let held =
            self.count_keys(value, progress).checked_sub(self.count_keys(&emptied, progress));
        held.is_some_and(|held| 0 < held && held < keys)
    }

    /// The stored bytes, in which each collection has its entries so many times. Also returns the number of entries.
    fn repeated(
        &self,
        stored: &[u8],
        times: usize,
        progress: &DecodeProgress<'_>,
    ) -> (Vec<u8>, usize) {
        let mut bytes = Vec::new();
        let mut copied = 0;
        let mut keys = 0;
        for item in &self.items {
            let entries = item.entries(progress);
            let entries = entries.map(|(key, value)| &stored[key.offset..value.range().end]);
            let parts = Vec::from_iter(entries.chain(item.elements(progress).map(|it| it.bytes)));
            keys += parts.len();

            bytes.extend_from_slice(&stored[copied..item.offset]);
            bytes.extend(item.with_parts(&parts.repeat(times)));
            copied = item.range().end;
        }
        bytes.extend_from_slice(&stored[copied..]);
        (bytes, keys)
    }

    /// Counts the entries of all maps, or of all lists, that the value has at this group's depth.
    fn count_keys(&self, value: &impl Serialize, progress: &DecodeProgress<'_>) -> usize {
        let is_map = self.items[0].is_map();
        let depth = self.path.len();
        let mut counter = PartCounter { depth, is_map, open: Vec::new(), parts: 0, progress };
        let counted = emit(value, &mut counter, DEEPEST).map_or(0, |()| counter.parts);
        if is_map { counted / 2 } else { counted }
    }
}

struct PartCounter<'a, 'b> {
    depth: usize,
    is_map: bool,
    /// Whether the parts of each open collection count.
    open: Vec<bool>,
    parts: usize,
    progress: &'a DecodeProgress<'b>,
}

impl TokenSink for PartCounter<'_, '_> {
    fn scalar(&mut self, _: &[u8], _: &[u8]) {
        self.progress.step();
        self.parts += usize::from(self.open.last() == Some(&true));
    }

    fn open(&mut self, Collection { is_map, has_fields, .. }: Collection) {
        self.parts += usize::from(self.open.last() == Some(&true));
        self.open.push(self.open.len() == self.depth && is_map == self.is_map && !has_fields);
    }

    fn close(&mut self) {
        self.open.pop();
    }
}
