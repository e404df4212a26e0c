//! Caches of pure functions, which all threads of a search share.
//!
//! A cache has two tiers. A thread first reads a small table of its own, without a lock. Then it reads
//! the shared table, and only then computes the result.

use std::cell::RefCell;
use std::hash::Hash;
use std::sync::{Arc, Mutex, MutexGuard};

use thread_local::ThreadLocal;

use crate::state_space::slots::{CacheMemory, Slots, hash_of};

const SHARDS: usize = 64;

/// The size of a thread's own table.
pub(crate) const NEAR_BYTES: usize = 512 << 10;

/// A thread's own table.
pub(crate) type NearTable<K, V> = Slots<K, V, 2>;

/// Each lock has a cache line of its own.
#[repr(align(64))]
struct Shard<K, V>(Mutex<Slots<K, V, 8>>);

/// The table that all threads read and write.
pub(crate) struct SharedTable<K, V>(Box<[Shard<K, V>]>);

impl<K, V> Default for SharedTable<K, V> {
    fn default() -> Self {
        SharedTable((0..SHARDS).map(|_| Shard(Mutex::default())).collect())
    }
}

impl<K: Clone + Eq + Hash, V: Clone> SharedTable<K, V> {
    fn shard(&self, hash: u64) -> MutexGuard<'_, Slots<K, V, 8>> {
        self.0[(hash >> 48) as usize % SHARDS].0.lock().expect("no thread panics here")
    }

    /// The key's value. No lock is held while `compute` runs, so it may use this table too.
    pub(crate) fn get_or(
        &self,
        (hash, key): (u64, &K),
        memory: &CacheMemory,
        compute: impl FnOnce() -> V,
    ) -> V {
        if let Some(known) = self.shard(hash).get(hash, key) {
            return known.clone();
        }
        let entry = (key.clone(), compute());
        self.shard(hash).get_or_insert(hash, entry, (usize::MAX, memory)).clone()
    }
}

/// Both tiers, for code that does not know which thread runs it.
pub(crate) struct Cache<K: Send, V: Send> {
    near: ThreadLocal<RefCell<NearTable<K, V>>>,
    shared: SharedTable<K, V>,
    memory: Arc<CacheMemory>,
}

impl<K: Clone + Eq + Hash + Send, V: Clone + Send> Cache<K, V> {
    pub(crate) fn new(memory: &Arc<CacheMemory>) -> Cache<K, V> {
        Cache { near: ThreadLocal::new(), shared: SharedTable::default(), memory: memory.clone() }
    }

    /// Starts to load the key's slot in this thread's own table.
    #[inline]
    pub(crate) fn prefetch(&self, key: &K) {
        self.near.get_or_default().borrow().prefetch(hash_of(key));
    }

    #[inline]
    pub(crate) fn get_or(&self, key: K, compute: impl FnOnce(&K) -> V) -> V {
        let (near, hash) = (self.near.get_or_default(), hash_of(&key));
        if let Some(known) = near.borrow().get(hash, &key) {
            return known.clone();
        }
        let value = self.shared.get_or((hash, &key), &self.memory, || compute(&key));
        near.borrow_mut().get_or_insert(hash, (key, value), (NEAR_BYTES, &self.memory)).clone()
    }
}

/// The known results of one function.
///
/// The function is a plain function pointer, which captures nothing. So it can read only its key and
/// the slice with its rules, and the compiler refuses a key that omits something:
///
/// ```compile_fail
/// let crashes = 1;
/// let is_over: fn(&(), u8) -> bool = |_, term| term > crashes;
/// ```
pub(crate) struct MemoTable<C, K: Send, V: Send> {
    compute: fn(&C, K) -> V,
    known: Cache<K, V>,
}

impl<C, K: Clone + Eq + Hash + Send, V: Clone + Send> MemoTable<C, K, V> {
    /// An empty table of this function.
    pub(crate) fn new(memory: &Arc<CacheMemory>, compute: fn(&C, K) -> V) -> MemoTable<C, K, V> {
        MemoTable { compute, known: Cache::new(memory) }
    }

    /// The function's result for this key.
    pub(crate) fn of(&self, context: &C, key: K) -> V {
        self.known.get_or(key, |key| (self.compute)(context, key.clone()))
    }
}
