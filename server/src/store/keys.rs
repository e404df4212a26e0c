//! The keys of one database, with their values and ends. A key that has ended is absent at once, although it
//! stays in memory until a sweep removes it.

use std::ops::Range;

use rpds::RedBlackTreeSetSync;

use super::entry::ClusterMillis;
use super::hashes::Fields;
use super::keyspace_events::{KeyChange, KeyJournal};
use super::name_order;
use super::record::{KeyRecord, place};
use super::removals::RemovedVersions;
use super::trie::RecordSet;

/// From level 3 on, a flush visits at most so many keys. The number must be the same in all versions.
const MOST_VISITED: usize = 4_096;

/// All keys of a database. A clone costs nothing and does not change any more.
#[derive(Clone, Default)]
pub(super) struct Keys {
    pub(super) items: RecordSet,
    /// The ends of the keys that have one, in the order of time.
    ends: RedBlackTreeSetSync<(ClusterMillis, Box<[u8]>)>,
    /// Keys with an end before this moment have ended. It is 0 until the first entry with a time.
    time: ClusterMillis,
    /// The number of such keys.
    ended: usize,
    /// The memory that all keys count as.
    bytes: u64,
    /// The memory of all keys that were removed or replaced, modulo 2^64. It may differ from node to node.
    pub(super) discarded: u64,
    /// No content is longer. It may differ from node to node.
    longest: usize,
    /// The same for the names.
    longest_name: usize,
    /// The version of the keys that are written next.
    pub(super) generation: u64,
    /// While a script's effects are applied: its time. The script sees its own keys as of then.
    pub(super) script_time: Option<ClusterMillis>,
    pub(super) removed: RemovedVersions,
    /// The generation of the last restore or large flush, which counts as a change of all keys.
    pub(super) restored: u64,
    /// While an operation runs whose events a subscriber may wait for: its changes.
    pub(super) journal: Option<KeyJournal>,
}

/// A key that is being replaced or removed.
struct OldKey {
    was_visible: bool,
    version: u64,
    end: Option<ClusterMillis>,
}

/// The keys that expire in a span of time. They share their memory with the database.
pub(super) struct ExpiringKeys {
    ends: RedBlackTreeSetSync<(ClusterMillis, Box<[u8]>)>,
    span: Range<ClusterMillis>,
}

impl ExpiringKeys {
    pub(super) fn iter(&self) -> impl Iterator<Item = &[u8]> {
        let start = (self.span.start, Box::default());
        let end = (self.span.end, Box::default());
        self.ends.range(start..end).map(|(_, key)| &key[..])
    }
}

impl Keys {
    pub(super) fn time(&self) -> ClusterMillis {
        self.time
    }

    /// The number of keys that have not ended.
    pub(super) fn len(&self) -> usize {
        self.items.len() - self.ended
    }

    /// How many of these keys have an end.
    pub(super) fn ending(&self) -> usize {
        self.ends.size() - self.ended
    }

    /// The number of keys in memory, ended or not.
    pub(super) fn stored(&self) -> usize {
        self.items.len()
    }

    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }

    pub(super) fn longest(&self) -> usize {
        self.longest
    }

    pub(super) fn longest_name(&self) -> usize {
        self.longest_name
    }

    /// Exchanges the fields of a stored hash, and changes nothing else about its key.
    pub(super) fn swap_fields(&mut self, key: &[u8], fields: &mut Fields) {
        if let Some(stored) = self.items.get_mut(key).and_then(KeyRecord::fields_mut) {
            self.bytes = self.bytes - stored.bytes() + fields.bytes();
            std::mem::swap(stored, fields);
        }
    }

    /// The key, unless it has ended.
    pub(super) fn get(&self, key: &[u8]) -> Option<&KeyRecord> {
        self.items.get(key).filter(|record| self.is_visible(record))
    }

    /// All keys in memory, by their names. Neighbours in a snapshot then tend to change together.
    pub(super) fn sorted(&self) -> Vec<&KeyRecord> {
        name_order::sorted(&self.items)
    }

    pub(super) fn is_visible(&self, record: &KeyRecord) -> bool {
        let is_own = |time| record.version() == self.generation && record.end() >= Some(time);
        !self.has_ended(record) || self.script_time.is_some_and(is_own)
    }

    fn has_ended(&self, record: &KeyRecord) -> bool {
        record.end().is_some_and(|end| end < self.time)
    }

    /// Whether the key was written, removed or has ended after the generation `since`.
    pub(super) fn has_changed(&self, key: &[u8], since: u64, existed: bool) -> bool {
        if self.restored > since {
            return true;
        }

        match self.items.get(key) {
            Some(record) => record.version() > since || (existed && self.has_ended(record)),
            None if existed => true,
            None => self.removed.get(place(key)) > since,
        }
    }

    /// The earliest end in memory.
    pub(super) fn first_end(&self) -> Option<ClusterMillis> {
        self.ends.first().map(|(end, _)| *end)
    }

    /// The ends of the keys that have not ended, in order.
    pub(super) fn coming_ends(&self) -> impl Iterator<Item = ClusterMillis> {
        self.ends.range((self.time, Box::default())..).map(|(end, _)| *end)
    }

    /// The keys in memory whose ends lie in this span, in the order of time.
    pub(super) fn ending_in(&self, span: Range<ClusterMillis>) -> impl Iterator<Item = &[u8]> {
        let coming = self.ends.range((span.start, Box::default())..);
        coming.take_while(move |(end, _)| *end < span.end).map(|(_, key)| &key[..])
    }

    /// The keys that expire when the time moves on to this moment, for later use. `None` if no key expires.
    pub(super) fn expiring(&self, until: ClusterMillis) -> Option<ExpiringKeys> {
        self.ending_in(self.time..until).next()?;
        Some(ExpiringKeys { ends: self.ends.clone(), span: self.time..until })
    }

    /// Moves the time forward, never back.
    pub(super) fn advance(&mut self, to: ClusterMillis) {
        if to > self.time {
            if self.first_end().is_some_and(|end| end < to) {
                self.ended += self.coming_ends().take_while(|end| *end < to).count();
            }
            self.time = to;
        }
    }

    /// Moves the time back, so the keys that have ended since and are still in memory exist again.
    pub(super) fn rewind(&mut self, to: ClusterMillis) {
        let before = std::mem::replace(&mut self.time, to);
        self.ended -= self.coming_ends().take_while(|end| *end < before).count();
    }

    pub(super) fn put(&mut self, record: KeyRecord) {
        if self.journal.is_some() && self.get(record.key()).is_none() {
            self.note(record.key(), KeyChange::Created);
        }
        self.note(record.key(), KeyChange::Written);
        self.load(record.with_version(self.generation));
    }

    /// A key that another one replaces counts as new.
    pub(super) fn note_replacement(&mut self, key: &[u8]) {
        if self.journal.is_some() && self.get(key).is_some() {
            self.note(key, KeyChange::Created);
        }
    }

    fn note(&mut self, key: &[u8], change: KeyChange) {
        if let Some(journal) = &mut self.journal {
            journal.push((key.into(), change));
        }
    }

    /// Like [`Keys::put`], but the record keeps its version.
    pub(super) fn load(&mut self, record: KeyRecord) {
        let old = self.forget(record.key());
        self.move_end(record.key(), old.and_then(|old| old.end), record.end());

        self.ended += usize::from(self.has_ended(&record));
        self.bytes += record.weight();
        self.longest = self.longest.max(record.content_bytes());
        self.longest_name = self.longest_name.max(record.key().len());

        self.items.insert(record);
    }

    /// Removes the key. Returns whether it existed and had not ended.
    pub(super) fn remove(&mut self, key: &[u8]) -> bool {
        let Some(OldKey { was_visible, version, end }) = self.forget(key) else { return false };
        self.move_end(key, end, None);
        self.items.remove(key);
        self.removed.raise(place(key), version);
        if was_visible {
            self.note(key, KeyChange::Removed);
        }
        was_visible
    }

    /// Removes all keys, for an entry of this level.
    pub(super) fn clear(&mut self, level: u32) {
        let items = std::mem::take(&mut self.items);
        if level >= 3 && items.len() > MOST_VISITED {
            self.restored = self.generation;
        } else {
            for record in items.iter() {
                self.removed.raise(record.place(), record.version());
            }
        }

        self.discarded = self.discarded.wrapping_add(self.bytes);
        self.ends = RedBlackTreeSetSync::default();
        self.ended = 0;
        self.bytes = 0;
        self.longest = 0;
        self.longest_name = 0;
    }

    /// Removes at most so many keys whose end is before this moment, the earliest first. Returns their number.
    pub(super) fn sweep(&mut self, before: ClusterMillis, most: usize) -> usize {
        for count in 0..most {
            let first = self.ends.first().filter(|(end, _)| *end < before);
            let Some(key) = first.map(|(_, key)| key.clone()) else { return count };
            self.remove(&key);
        }
        most
    }

    /// Adds all keys of `newer`, which replace the keys with the same names.
    pub(super) fn merge(&mut self, mut newer: Keys) {
        if newer.stored() == 0 {
            return;
        }
        self.restored = self.generation;
        newer.advance(self.time);

        // The smaller set is loaded into the larger one.
        if self.stored() > newer.stored() {
            for record in newer.items.iter() {
                self.load(record.clone());
            }
            return;
        }

        for record in self.items.iter() {
            if newer.items.get(record.key()).is_none() {
                newer.load(record.clone());
            }
        }
        *self = Keys { generation: self.generation, restored: self.restored, ..newer };
    }

    fn move_end(&mut self, key: &[u8], from: Option<ClusterMillis>, to: Option<ClusterMillis>) {
        if from == to {
            return;
        }

        if let Some(end) = from {
            self.ends.remove_mut(&(end, key.into()));
        }
        if let Some(end) = to {
            self.ends.insert_mut((end, key.into()));
        }
    }

    /// Takes the key out of everything but `items` and `ends`.
    fn forget(&mut self, key: &[u8]) -> Option<OldKey> {
        let record = self.items.get(key)?;
        let weight = record.weight();
        let was_visible = self.is_visible(record);

        self.ended -= usize::from(self.has_ended(record));
        self.bytes -= weight;
        self.discarded = self.discarded.wrapping_add(weight);

        Some(OldKey { was_visible, version: record.version(), end: record.end() })
    }
}
