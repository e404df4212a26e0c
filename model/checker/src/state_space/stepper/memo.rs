//! Remembers the results of functions of parts.
//!
//! Each function is a function pointer, which captures nothing. So the compiler refuses a key that omits
//! a part of the state.

use std::hash::{BuildHasher, BuildHasherDefault, Hash, Hasher};
use std::sync::Arc;

use foldhash::fast::FixedState;

use super::numbering::Id;
use super::parts::Parts;
use crate::state_space::slots::{Slots, hash_of};
use crate::state_space::table::SharedTable;

/// The size of a thread's own table.
const NEAR_BYTES: usize = 2 << 20;

/// One thread's cache of a function of parts. Its clones share the second tier.
#[derive(Clone)]
pub(super) struct Memo<K, V, H = FixedState> {
    pub(super) near: Slots<K, V, 2, H>,
    shared: Arc<SharedTable<K, V>>,
}

impl<K, V, H> Default for Memo<K, V, H> {
    fn default() -> Self {
        Memo { near: Slots::default(), shared: Arc::default() }
    }
}

impl<K: Copy + Eq + Hash, V: Copy, H: BuildHasher + Default> Memo<K, V, H> {
    /// The function's result for this key.
    #[inline(always)]
    pub(super) fn of(&mut self, parts: &mut Parts, key: K, compute: fn(&mut Parts, K) -> V) -> V {
        match self.near.get(self.near.hash(&key), &key) {
            Some(known) => *known,
            None => self.fetch(parts, key, compute),
        }
    }

    #[inline(always)]
    pub(super) fn prefetch(&self, key: &K) {
        self.near.prefetch(self.near.hash(key));
    }

    /// The result, if this thread's own table has it.
    #[inline(always)]
    pub(super) fn peek(&self, key: &K) -> Option<V> {
        self.near.get(self.near.hash(key), key).copied()
    }

    #[cold]
    fn fetch(&mut self, parts: &mut Parts, key: K, compute: fn(&mut Parts, K) -> V) -> V {
        let (hash, memory) = (hash_of(&key), &*parts.model.cache_memory);
        let value = self.shared.get_or((hash, &key), memory, || compute(parts, key));
        // Another thread may have numbered the parts of this value.
        parts.catch_up();
        *self.near.get_or_insert(self.near.hash(&key), (key, value), (NEAR_BYTES, memory))
    }
}

/// The cache of a function of one part and a small number.
pub(super) type ColumnMemo<V> = Memo<(Id, u32), V, BuildHasherDefault<ColumnHasher>>;

/// Gives parts with adjacent numbers adjacent slots. Parts that were found at the same time are also
/// used at the same time.
#[derive(Default)]
pub(super) struct ColumnHasher {
    sum: u32,
    has_part: bool,
}

impl Hasher for ColumnHasher {
    #[inline(always)]
    fn write_u32(&mut self, number: u32) {
        let factor = if self.has_part { 0x9E37_79B1 } else { 1 };
        (self.sum, self.has_part) = (self.sum.wrapping_add(number.wrapping_mul(factor)), true);
    }

    fn write(&mut self, bytes: &[u8]) {
        bytes.iter().for_each(|byte| self.write_u32(u32::from(*byte)));
    }

    #[inline(always)]
    fn finish(&self) -> u64 {
        u64::from(self.sum)
    }
}
