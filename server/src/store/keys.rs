//! The keys with their values and ends. A key that has ended is absent at once, although it stays in
//! memory until a sweep removes it.

use rpds::{RedBlackTreeMapSync, RedBlackTreeSetSync};

use super::entry::ClusterMillis;
use super::record::KeyRecord;

/// All keys. A clone costs nothing and does not change any more.
#[derive(Clone, Default)]
pub(super) struct Keys {
    items: RedBlackTreeMapSync<KeyRecord, ()>,
    /// The ends of the keys that have one, in the order of time.
    ends: RedBlackTreeSetSync<(ClusterMillis, Box<[u8]>)>,
    /// Keys with an end before this moment have ended. It is 0 until the first entry with a time.
    time: ClusterMillis,
    /// The number of such keys.
    ended: usize,
    /// The memory that all keys count as.
    bytes: u64,
    /// No value is longer. It may differ from node to node.
    longest: usize,
}

impl Keys {
    pub(super) fn time(&self) -> ClusterMillis {
        self.time
    }

    /// The number of keys that have not ended.
    pub(super) fn len(&self) -> usize {
        self.items.size() - self.ended
    }

    /// The number of those that have an end.
    pub(super) fn ending(&self) -> usize {
        self.ends.size() - self.ended
    }

    /// The number of keys in memory, ended or not.
    pub(super) fn stored(&self) -> usize {
        self.items.size()
    }

    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }

    pub(super) fn longest(&self) -> usize {
        self.longest
    }

    /// The key, unless it has ended.
    pub(super) fn get(&self, key: &[u8]) -> Option<&KeyRecord> {
        self.find(key).filter(|record| !self.has_ended(record))
    }

    /// All keys in memory, in order.
    pub(super) fn iter(&self) -> impl Iterator<Item = &KeyRecord> {
        self.items.keys()
    }

    pub(super) fn has_ended(&self, record: &KeyRecord) -> bool {
        record.end().is_some_and(|end| end < self.time)
    }

    /// The earliest end in memory.
    pub(super) fn first_end(&self) -> Option<ClusterMillis> {
        self.ends.first().map(|(end, _)| *end)
    }

    /// The ends of the keys that have not ended, in order.
    pub(super) fn coming_ends(&self) -> impl Iterator<Item = ClusterMillis> {
        self.ends.range((self.time, Box::default())..).map(|(end, _)| *end)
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

    pub(super) fn put(&mut self, record: KeyRecord) {
        self.forget(record.key());
        if let Some(end) = record.end() {
            self.ends.insert_mut((end, record.key().into()));
        }
        self.ended += usize::from(self.has_ended(&record));
        self.bytes += record.weight();
        self.longest = self.longest.max(record.value().len());
        self.items.insert_mut(record, ());
    }

    /// Removes the key. Returns whether it existed and had not ended.
    pub(super) fn remove(&mut self, key: &[u8]) -> bool {
        let was_live = self.forget(key);
        if was_live.is_some() {
            self.items.remove_mut(key);
        }
        was_live == Some(true)
    }

    /// Removes at most so many keys whose end is before this moment, the earliest first.
    pub(super) fn sweep(&mut self, before: ClusterMillis, most: usize) {
        for _ in 0..most {
            let first = self.ends.first().filter(|(end, _)| *end < before);
            let Some(key) = first.map(|(_, key)| key.clone()) else { break };
            self.remove(&key);
        }
    }

    /// Adds all keys of `newer`, which replace those with the same name.
    pub(super) fn merge(&mut self, mut newer: Keys) {
        newer.advance(self.time);
        if self.stored() > newer.stored() {
            return newer.iter().for_each(|record| self.put(record.clone()));
        }
        for record in self.iter() {
            if newer.find(record.key()).is_none() {
                newer.put(record.clone());
            }
        }
        *self = newer;
    }

    fn find(&self, key: &[u8]) -> Option<&KeyRecord> {
        self.items.get_key_value(key).map(|(record, ())| record)
    }

    /// Takes the key out of everything but `items`. If it is there, returns whether it had not ended.
    fn forget(&mut self, key: &[u8]) -> Option<bool> {
        let record = self.find(key)?;
        let (end, weight, has_ended) = (record.end(), record.weight(), self.has_ended(record));
        if let Some(end) = end {
            self.ends.remove_mut(&(end, key.into()));
        }
        self.ended -= usize::from(has_ended);
        self.bytes -= weight;
        Some(!has_ended)
    }
}
