//! Remembers the results of functions of parts.
//!
//! Each function is a function pointer, which captures nothing. So the compiler refuses a key that omits
//! a part of the state.

use std::hash::Hash;
use std::sync::Arc;

use super::parts::Parts;
use crate::state_space::slots::hash_of;
use crate::state_space::table::{NEAR_BYTES, NearTable, SharedTable};

/// One thread's cache of a function of parts. Its clones share the second tier.
#[derive(Clone)]
pub(super) struct Memo<K, V> {
    pub(super) near: NearTable<K, V>,
    shared: Arc<SharedTable<K, V>>,
}

impl<K, V> Default for Memo<K, V> {
    fn default() -> Self {
        Memo { near: NearTable::default(), shared: Arc::default() }
    }
}

impl<K: Copy + Eq + Hash, V: Copy> Memo<K, V> {
    /// The function's result for this key.
    #[inline(always)]
    pub(super) fn of(&mut self, parts: &mut Parts, key: K, compute: fn(&mut Parts, K) -> V) -> V {
        match self.near.get(hash_of(&key), &key) {
            Some(known) => *known,
            None => self.fetch(parts, key, compute),
        }
    }

    #[inline(always)]
    pub(super) fn prefetch(&self, key: &K) {
        self.near.prefetch(hash_of(key));
    }

    #[cold]
    fn fetch(&mut self, parts: &mut Parts, key: K, compute: fn(&mut Parts, K) -> V) -> V {
        let (hash, memory) = (hash_of(&key), &*parts.model.cache_memory);
        let value = self.shared.get_or((hash, &key), memory, || compute(parts, key));
        // Another thread may have numbered the parts of this value.
        parts.catch_up();
        *self.near.get_or_insert(hash, (key, value), (NEAR_BYTES, memory))
    }
}
