//! One thread's hash table that may forget, and the memory that all caches of a model may use.
//!
//! A search mostly waits for memory. A look-up here reads one place, and can load it ahead of time. The
//! tables hold results of pure functions, so forgetting costs time and changes no result.

use std::hash::{BuildHasher, Hash};
use std::marker::PhantomData;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use foldhash::fast::FixedState;
use prefetch_index::prefetch_index;

/// A table or shard of half this size never shrinks, and always gets its memory.
pub(super) const SMALL: usize = 2 << 10;

/// A key may be in one of so many adjacent slots.
const WAYS: usize = 2;

/// The limit while no search of ours sets one, as under Stateright.
const DEFAULT_LIMIT: usize = 1 << 30;

/// The bytes that the caches of a model have, and may have.
pub struct CacheMemory {
    used: AtomicUsize,
    limit: AtomicUsize,
}

impl Default for CacheMemory {
    fn default() -> Self {
        CacheMemory { used: AtomicUsize::new(0), limit: AtomicUsize::new(DEFAULT_LIMIT) }
    }
}

impl CacheMemory {
    /// The bytes that the tables have.
    pub fn used(&self) -> usize {
        self.used.load(Relaxed)
    }

    pub(super) fn limit(&self) -> usize {
        self.limit.load(Relaxed)
    }

    /// Above the limit, tables shrink as they are written to.
    pub fn set_limit(&self, bytes: usize) {
        self.limit.store(bytes, Relaxed);
    }

    pub(super) fn take(&self, bytes: usize) {
        self.used.fetch_add(bytes, Relaxed);
    }

    pub(super) fn give_back(&self, bytes: usize) {
        self.used.fetch_sub(bytes, Relaxed);
    }

    pub(super) fn has_room_for(&self, bytes: usize) -> bool {
        self.used() + bytes <= self.limit()
    }
}

#[inline(always)]
pub(crate) fn hash_of(key: &impl Hash) -> u64 {
    FixedState::default().hash_one(key)
}

/// If a key's slots are all taken, a new key replaces an old one.
#[derive(Clone)]
pub(crate) struct Slots<K, V, H = FixedState> {
    slots: Vec<Option<(K, V)>>,
    hasher: PhantomData<H>,
    /// Counts insertions. At half of the slots, the table reconsiders its size.
    added: usize,
}

impl<K, V, H> Default for Slots<K, V, H> {
    fn default() -> Self {
        Slots { slots: Vec::new(), hasher: PhantomData, added: 0 }
    }
}

impl<K: Eq + Hash, V, H: BuildHasher + Default> Slots<K, V, H> {
    #[inline(always)]
    pub(crate) fn hash(&self, key: &K) -> u64 {
        H::default().hash_one(key)
    }

    #[inline(always)]
    fn place(&self, hash: u64, way: usize) -> usize {
        (hash as usize).wrapping_add(way) & self.slots.len().wrapping_sub(1)
    }

    #[inline(always)]
    pub(crate) fn get(&self, hash: u64, key: &K) -> Option<&V> {
        for way in 0..WAYS {
            let (other, value) = self.slots.get(self.place(hash, way))?.as_ref()?;
            if other == key {
                return Some(value);
            }
        }
        None
    }

    /// Starts to load the key's slot. The processor waits for several such loads at the same time.
    #[inline(always)]
    pub(crate) fn prefetch(&self, hash: u64) {
        prefetch_index(&self.slots, self.place(hash, 0));
    }

    /// The key's value. A new key gets the given value. The table grows up to `most` bytes.
    pub(crate) fn get_or_insert(
        &mut self,
        hash: u64,
        key: K,
        value: V,
        most: usize,
        memory: &CacheMemory,
    ) -> &mut V {
        if self.added >= self.slots.len() / 2 {
            self.fit(most, memory);
        }

        let at = self.slot_for(hash, &key);
        if self.slots[at].as_ref().is_none_or(|(other, _)| *other != key) {
            self.slots[at] = None;
            self.added += 1;
        }
        &mut self.slots[at].get_or_insert((key, value)).1
    }

    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = (&K, &mut V)> {
        self.slots.iter_mut().flatten().map(|(key, value)| (&*key, value))
    }

    #[inline]
    fn slot_for(&self, hash: u64, key: &K) -> usize {
        let fits = |at: &usize| self.slots[*at].as_ref().is_none_or(|(other, _)| other == key);
        let free = (0..WAYS).map(|way| self.place(hash, way)).find(fits);
        free.unwrap_or_else(|| self.place(hash, self.added % WAYS))
    }

    /// Doubles the table if there is memory for that, or halves it if the caches exceed their limit.
    #[cold]
    fn fit(&mut self, most: usize, memory: &CacheMemory) {
        let len = self.slots.len();
        let bytes = size_of_val(self.slots.as_slice());
        let grows = bytes <= SMALL / 2 || (2 * bytes <= most && memory.has_room_for(bytes));
        let wanted = if grows {
            (2 * len).max(WAYS)
        } else if bytes > SMALL && !memory.has_room_for(0) {
            len / 2
        } else {
            len
        };

        if wanted <= len {
            // Reconsider the size after insertions into another sixteenth of the slots.
            self.added = wanted / 2 - wanted / 16 - 1;
        }
        if wanted == len {
            return;
        }

        let old = std::mem::take(&mut self.slots);
        self.slots.resize_with(wanted, || None);
        memory.take(size_of_val(self.slots.as_slice()));
        memory.give_back(bytes);
        for (key, value) in old.into_iter().flatten() {
            let at = self.slot_for(self.hash(&key), &key);
            self.slots[at] = Some((key, value));
        }
    }
}
