//! Remembers the results of functions of parts.
//!
//! Each function is a function pointer, which captures nothing. So the compiler refuses a key that omits
//! a part of the state.

use std::hash::{BuildHasher, BuildHasherDefault, Hash, Hasher};

use foldhash::fast::FixedState;

use super::numbering::{Id, UNKNOWN};
use super::parts::Parts;
use crate::state_space::model::SliceModel;
use crate::state_space::slots::{Slots, hash_of};
use crate::state_space::table::{Share, SharedTable};

/// The size of a thread's own table.
const NEAR_BYTES: usize = 2 << 20;

/// One thread's cache of a function of parts. Its clones share the second tier.
#[derive(Clone)]
pub(super) struct Memo<K, V, H = FixedState> {
    pub(super) near: Slots<K, V, H>,
    shared: SharedTable<K, V>,
}

impl<K: Copy + Eq + Hash, V: Copy, H: BuildHasher + Default> Memo<K, V, H> {
    pub(super) fn new(model: &SliceModel) -> Self {
        Memo { near: Slots::default(), shared: SharedTable::new(Share::ANY, &model.cache_memory) }
    }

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
        let value = self.fetch_shared(parts, key, compute);
        let memory = &parts.model.cache_memory;
        *self.near.get_or_insert(self.near.hash(&key), key, value, NEAR_BYTES, memory)
    }

    #[cold]
    fn fetch_shared(&mut self, parts: &mut Parts, key: K, compute: fn(&mut Parts, K) -> V) -> V {
        let hash = hash_of(&key);
        let value = self.shared.get(hash, &key).unwrap_or_else(|| {
            let value = compute(parts, key);
            self.shared.insert(hash, (key, value));
            value
        });

        // Another thread may have numbered the parts of this value.
        parts.catch_up();
        value
    }
}

/// The cache of a function of one part and a small number.
pub(super) type ColumnMemo<V> = Memo<(Id, u32), V, BuildHasherDefault<ColumnHasher>>;

impl ColumnMemo<Id> {
    /// Like [`Memo::of`], but keeps the result beside the key's part if `place` finds room there. That
    /// cache line is loaded anyway.
    #[inline(always)]
    pub(super) fn beside(
        &mut self,
        parts: &mut Parts,
        key: (Id, u32),
        place: impl for<'p> Fn(&'p mut Parts, Id) -> Option<&'p mut Id>,
        compute: fn(&mut Parts, (Id, u32)) -> Id,
    ) -> Id {
        match place(parts, key.0).copied() {
            None => self.of(parts, key, compute),
            Some(UNKNOWN) => {
                let value = self.fetch_shared(parts, key, compute);
                if let Some(slot) = place(parts, key.0) {
                    *slot = value;
                }
                value
            }
            Some(known) => known,
        }
    }
}

/// About 2³² divided by the golden ratio. Its multiples lie far apart.
const COLUMN_SPREAD: u32 = 0x9E37_79B1;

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
        let factor = if self.has_part { COLUMN_SPREAD } else { 1 };
        self.sum = self.sum.wrapping_add(number.wrapping_mul(factor));
        self.has_part = true;
    }

    fn write(&mut self, bytes: &[u8]) {
        bytes.iter().for_each(|byte| self.write_u32(u32::from(*byte)));
    }

    #[inline(always)]
    fn finish(&self) -> u64 {
        u64::from(self.sum)
    }
}
