//! Gives each distinct value a small number, which is the same in all threads of a search.

use std::collections::HashMap;
use std::hash::Hash;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use foldhash::fast::FixedState;
use prefetch_index::prefetch_index;

use crate::state_space::slots::{CacheMemory, Slots, hash_of};

/// The size of a thread's own table of numbers.
const NEAR_BYTES: usize = 512 << 10;

/// The number of a part.
pub(super) type Id = u32;

/// Stands for a number that is not known yet.
pub(super) const UNKNOWN: Id = Id::MAX;

/// One thread's view of the numbered values, each with what the search asks about it. Its clones
/// share the numbers. Each view copies the list, so that reading it needs no lock.
#[derive(Clone)]
pub(super) struct Numbering<T, P> {
    near: Slots<T, Id>,
    values: Vec<T>,
    parts: Vec<P>,
    shared: Arc<SharedNumbers<T, P>>,
}

struct SharedNumbers<T, P> {
    count: AtomicUsize,
    numbered: Mutex<Numbered<T, P>>,
}

struct Numbered<T, P> {
    ids: HashMap<T, Id, FixedState>,
    list: Vec<(T, P)>,
}

impl<T, P> Default for Numbering<T, P> {
    fn default() -> Self {
        let numbered = Mutex::new(Numbered { ids: HashMap::default(), list: Vec::new() });
        let shared = Arc::new(SharedNumbers { count: AtomicUsize::new(0), numbered });
        Numbering { near: Slots::default(), values: Vec::new(), parts: Vec::new(), shared }
    }
}

impl<T: Clone + Eq + Hash, P: Clone> Numbering<T, P> {
    /// The number of this value. `part` is called if the value seems to be new.
    #[inline]
    pub(super) fn number(
        &mut self,
        value: &T,
        memory: &CacheMemory,
        part: impl FnOnce() -> P,
    ) -> Id {
        let hash = hash_of(value);
        if let Some(id) = self.near.get(hash, value) {
            return *id;
        }

        let lock = || self.shared.numbered.lock().expect("no thread panics here");
        let known = lock().ids.get(value).copied();
        let id = known.unwrap_or_else(|| {
            // `part` runs without the lock, so another thread may number the value first.
            let part = part();
            let Numbered { ids, list } = &mut *lock();
            *ids.entry(value.clone()).or_insert_with(|| {
                list.push((value.clone(), part));
                self.shared.count.store(list.len(), Ordering::Release);
                Id::try_from(list.len() - 1).expect("fewer parts fit into memory")
            })
        });

        self.catch_up();
        *self.near.get_or_insert(hash, value.clone(), id, NEAR_BYTES, memory)
    }

    /// Copies the values that other threads have numbered.
    #[inline]
    pub(super) fn catch_up(&mut self) {
        if self.shared.count.load(Ordering::Acquire) > self.values.len() {
            self.copy_new_values();
        }
    }

    #[cold]
    fn copy_new_values(&mut self) {
        let numbered = self.shared.numbered.lock().expect("no thread panics here");
        for (value, part) in &numbered.list[self.values.len()..] {
            self.values.push(value.clone());
            self.parts.push(part.clone());
        }
    }

    /// Starts to load what the search asks about this value.
    #[inline(always)]
    pub(super) fn prefetch(&self, id: Id) {
        prefetch_index(&self.parts, id as usize);
    }

    /// The value that has this number.
    pub(super) fn value(&self, id: Id) -> &T {
        &self.values[id as usize]
    }

    /// How many values this view has.
    pub(super) fn len(&self) -> usize {
        self.values.len()
    }
}

impl<T, P> std::ops::Index<Id> for Numbering<T, P> {
    type Output = P;
    fn index(&self, id: Id) -> &P {
        &self.parts[id as usize]
    }
}

/// Changes only this view's copy.
impl<T, P> std::ops::IndexMut<Id> for Numbering<T, P> {
    fn index_mut(&mut self, id: Id) -> &mut P {
        &mut self.parts[id as usize]
    }
}
