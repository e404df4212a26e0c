//! Remembers the results of functions of parts.
//!
//! Each function is a function pointer, which captures nothing. So the compiler refuses a key that omits
//! a part of the state.

use std::hash::Hash;

use super::parts::{Id, Parts};
use crate::state_space::flat_map::FlatMap;

/// The known results of a function of several parts.
pub(super) struct Memo<K, V>(pub(super) FlatMap<K, V>);

impl<K, V> Default for Memo<K, V> {
    fn default() -> Self {
        Memo(FlatMap::default())
    }
}

impl<K: Copy + Eq + Hash, V: Copy> Memo<K, V> {
    /// The function's result for this key.
    #[inline(always)]
    pub(super) fn of(&mut self, parts: &mut Parts, key: K, compute: fn(&mut Parts, K) -> V) -> V {
        match self.0.get(&key) {
            Some(known) => *known,
            None => self.add(parts, key, compute),
        }
    }

    #[cold]
    fn add(&mut self, parts: &mut Parts, key: K, compute: fn(&mut Parts, K) -> V) -> V {
        *self.0.get_or_insert(key, compute(parts, key))
    }
}

/// The known results of a function of one part and a small number. Each number has a column, indexed by
/// part. Parts that were found at the same time are close in memory.
pub(super) struct ColumnMemo<V>(Vec<Vec<Option<V>>>);

type ColumnKey = (Id, u32);

impl<V> Default for ColumnMemo<V> {
    fn default() -> Self {
        ColumnMemo(Vec::new())
    }
}

impl<V: Copy> ColumnMemo<V> {
    /// The function's result for this part and number.
    #[inline(always)]
    pub(super) fn of(
        &mut self,
        parts: &mut Parts,
        key: ColumnKey,
        compute: fn(&mut Parts, ColumnKey) -> V,
    ) -> V {
        match self.0.get(key.1 as usize).and_then(|column| column.get(key.0 as usize)) {
            Some(Some(known)) => *known,
            Some(None) | None => self.add(parts, key, compute),
        }
    }

    #[cold]
    fn add(
        &mut self,
        parts: &mut Parts,
        key: ColumnKey,
        compute: fn(&mut Parts, ColumnKey) -> V,
    ) -> V {
        let (row, column) = (key.0 as usize, key.1 as usize);
        self.0.resize_with(self.0.len().max(column + 1), Vec::new);
        let column = &mut self.0[column];
        column.resize(column.len().max(row + 1), None);
        *column[row].insert(compute(parts, key))
    }
}
