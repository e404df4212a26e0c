//! A hash map whose look-ups read one place in memory.
//!
//! A search mostly waits for memory. The standard library's map reads two places, one after the other,
//! and cannot load them ahead of time.

use std::hash::{BuildHasher, Hash};

use foldhash::quality::FixedState;

/// A map with open addressing and linear probing. It never removes an entry.
pub(crate) struct FlatMap<K, V> {
    slots: Vec<Option<(K, V)>>,
    len: usize,
}

impl<K, V> Default for FlatMap<K, V> {
    fn default() -> Self {
        FlatMap { slots: vec![None, None], len: 0 }
    }
}

impl<K: Eq + Hash, V> FlatMap<K, V> {
    /// The first slot that may hold the key. The high bits decide, so growing keeps the order of slots.
    #[inline(always)]
    fn home(&self, key: &K) -> usize {
        let hash = FixedState::default().hash_one(key);
        ((u128::from(hash) * self.slots.len() as u128) >> u64::BITS) as usize
    }

    /// The slot that holds the key, or the free slot in which it belongs.
    #[inline(always)]
    fn slot(&self, key: &K) -> usize {
        let mut at = self.home(key);
        while self.slots[at].as_ref().is_some_and(|(other, _)| other != key) {
            at = (at + 1) & (self.slots.len() - 1);
        }
        at
    }

    #[inline(always)]
    pub(crate) fn get(&self, key: &K) -> Option<&V> {
        self.slots[self.slot(key)].as_ref().map(|(_, value)| value)
    }

    /// Starts to load the key's slot. The processor waits for several such loads at the same time.
    #[inline(always)]
    pub(crate) fn prefetch(&self, key: &K) {
        std::hint::black_box(self.slots[self.home(key)].is_some());
    }

    /// The key's value. A new key gets the given value.
    pub(crate) fn get_or_insert(&mut self, key: K, value: V) -> &mut V {
        if self.len >= self.slots.len() / 2 {
            self.grow();
        }
        let at = self.slot(&key);
        self.len += usize::from(self.slots[at].is_none());
        &mut self.slots[at].get_or_insert((key, value)).1
    }

    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = (&K, &mut V)> {
        self.slots.iter_mut().flatten().map(|(key, value)| (&*key, value))
    }

    #[cold]
    fn grow(&mut self) {
        let old = std::mem::take(&mut self.slots);
        self.slots.resize_with(2 * old.len(), || None);
        for (key, value) in old.into_iter().flatten() {
            let at = self.slot(&key);
            self.slots[at] = Some((key, value));
        }
    }
}
