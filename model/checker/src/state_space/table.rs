//! Caches of pure functions, which all threads of a search share.
//!
//! Each slot is written once, so reading needs no lock. A full shard is replaced as a whole: by a larger
//! copy if there is memory, and otherwise by an empty one. Above the limit of memory, shards are halved
//! and emptied. A thread reads the old shard until a key is missing in it.

use std::cell::RefCell;
use std::hash::Hash;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex, OnceLock};

use prefetch_index::prefetch_index;
use thread_local::ThreadLocal;

use crate::state_space::slots::{CacheMemory, SMALL, hash_of};

/// A table has shards, so that replacing one needs little extra memory.
const SHARDS: usize = 16;

/// The slots of a shard at first.
const FEWEST: usize = 8;

/// The part of the caches' memory up to which a table grows.
#[derive(Clone, Copy)]
pub struct Share(usize);

impl Share {
    /// All of it.
    pub const ANY: Share = Share(1);

    /// One of so many equal parts.
    pub const fn one_in(parts: usize) -> Share {
        Share(parts)
    }
}

/// Open addressing with linear probing, up to three quarters full.
struct Shard<K, V> {
    slots: Box<[OnceLock<(K, V)>]>,
    writes: Writes,
    memory: Arc<CacheMemory>,
}

/// What changes in a shard. Readers do not load this cache line.
#[derive(Default)]
#[repr(align(64))]
struct Writes {
    count: AtomicUsize,
    is_replaced: AtomicBool,
}

impl<K: Clone + Eq + Hash, V: Clone> Shard<K, V> {
    fn new(len: usize, memory: &Arc<CacheMemory>) -> Shard<K, V> {
        let slots: Box<[_]> = (0..len).map(|_| OnceLock::new()).collect();
        memory.take(size_of_val(&*slots));
        Shard { slots, writes: Writes::default(), memory: memory.clone() }
    }

    #[inline(always)]
    fn home(&self, hash: u64) -> usize {
        ((u64::from(hash as u32) * self.slots.len() as u64) >> u32::BITS) as usize
    }

    #[inline(always)]
    fn get(&self, hash: u64, key: &K) -> Option<&V> {
        let mut at = self.home(hash);
        loop {
            let (other, value) = self.slots[at].get()?;
            if other == key {
                return Some(value);
            }
            at = if at + 1 == self.slots.len() { 0 } else { at + 1 };
        }
    }

    /// Adds the entry, unless the shard is nearly full: a probe must find a free slot. Returns the
    /// number of earlier entries.
    fn insert(&self, hash: u64, mut entry: (K, V)) -> usize {
        let count = self.writes.count.fetch_add(1, Relaxed);
        let mut at = self.home(hash);
        while count < self.slots.len() * 7 / 8
            && let Err(refused) = self.slots[at].set(entry)
        {
            entry = refused;
            at = (at + 1) % self.slots.len();
        }
        count
    }

    /// The slots of the shard that should replace this one now, if any.
    fn next_len(&self, count: usize, share: Share) -> Option<usize> {
        let len = self.slots.len();
        let bytes = size_of_val(&*self.slots);
        let is_small = bytes <= SMALL / 2 || len < 2 * FEWEST;

        // Look at the limit of memory each time another sixteenth of the slots has filled.
        if !is_small && (count + 1).is_multiple_of(len / 16) && !self.memory.has_room_for(0) {
            return Some(len / 2);
        }

        if count < len * 3 / 4 {
            return None;
        }

        // A full shard grows by half, or starts again empty.
        let most = self.memory.limit() / share.0 / SHARDS;
        let grows = is_small || (bytes / 2 * 3 <= most && self.memory.has_room_for(bytes / 2));
        Some(if grows { len / 2 * 3 } else { len })
    }

    fn replacement(&self, len: usize) -> Shard<K, V> {
        // Another thread keeps this shard until it misses a key. Counting it would make other tables shrink.
        self.memory.give_back(size_of_val(&*self.slots));

        let next = Shard::new(len, &self.memory);
        if len > self.slots.len() {
            for entry in self.slots.iter().filter_map(OnceLock::get) {
                next.insert(hash_of(&entry.0), entry.clone());
            }
        }
        next
    }
}

impl<K, V> Drop for Shard<K, V> {
    fn drop(&mut self) {
        if !self.writes.is_replaced.load(Relaxed) {
            self.memory.give_back(size_of_val(&*self.slots));
        }
    }
}

type Shards<K, V> = [Arc<Shard<K, V>>; SHARDS];
type LatestShards<K, V> = Arc<[Mutex<Arc<Shard<K, V>>>; SHARDS]>;

/// One thread's view of a table. Its clones share the entries.
#[derive(Clone)]
pub(crate) struct SharedTable<K, V> {
    shards: Shards<K, V>,
    latest: LatestShards<K, V>,
    share: Share,
}

impl<K: Clone + Eq + Hash, V: Clone> SharedTable<K, V> {
    /// An empty table, which grows up to its share while the caches have memory left.
    pub(crate) fn new(share: Share, memory: &Arc<CacheMemory>) -> SharedTable<K, V> {
        let shards: Shards<K, V> = std::array::from_fn(|_| Arc::new(Shard::new(FEWEST, memory)));
        SharedTable { latest: Arc::new(shards.clone().map(Mutex::new)), shards, share }
    }

    #[inline(always)]
    fn shard_of(hash: u64) -> usize {
        // `Shard::home` uses the low bits.
        (hash >> 48) as usize % SHARDS
    }

    /// Starts to load the key's slot.
    #[inline(always)]
    pub(crate) fn prefetch(&self, hash: u64) {
        let shard = &self.shards[Self::shard_of(hash)];
        let home = shard.home(hash);
        // A probe often reaches the next cache line.
        let next = home + 64usize.div_ceil(size_of::<OnceLock<(K, V)>>());
        [home, next].into_iter().for_each(|at| prefetch_index(&shard.slots, at));
    }

    #[inline(always)]
    pub(crate) fn get(&mut self, hash: u64, key: &K) -> Option<V> {
        let known = self.shards[Self::shard_of(hash)].get(hash, key).cloned();
        known.or_else(|| self.get_from_latest(hash, key))
    }

    #[cold]
    fn get_from_latest(&mut self, hash: u64, key: &K) -> Option<V> {
        let at = Self::shard_of(hash);
        if !self.shards[at].writes.is_replaced.load(Relaxed) {
            return None;
        }

        self.shards[at] = self.latest[at].lock().expect("no thread panics here").clone();
        self.shards[at].get(hash, key).cloned()
    }

    /// Offers an entry. It is lost if another thread replaces its shard at the same time.
    pub(crate) fn insert(&mut self, hash: u64, entry: (K, V)) {
        let at = Self::shard_of(hash);
        let shard = &mut self.shards[at];
        let count = shard.insert(hash, entry);
        let Some(len) = shard.next_len(count, self.share) else { return };

        let Ok(mut latest) = self.latest[at].try_lock() else { return };
        if Arc::ptr_eq(&latest, shard) {
            *latest = Arc::new(shard.replacement(len));
            shard.writes.is_replaced.store(true, Relaxed);
        }
        *shard = latest.clone();
    }
}

/// A table for code that does not know which thread runs it.
pub struct Cache<K: Send + Sync, V: Send + Sync> {
    views: ThreadLocal<RefCell<SharedTable<K, V>>>,
    latest: LatestShards<K, V>,
    share: Share,
}

impl<K: Clone + Eq + Hash + Send + Sync, V: Clone + Send + Sync> Cache<K, V> {
    /// An empty cache, which grows up to its share while the caches have memory left.
    pub fn new(share: Share, memory: &Arc<CacheMemory>) -> Cache<K, V> {
        let SharedTable { latest, share, .. } = SharedTable::new(share, memory);
        Cache { views: ThreadLocal::new(), latest, share }
    }

    #[inline(always)]
    fn view(&self) -> &RefCell<SharedTable<K, V>> {
        self.views.get().unwrap_or_else(|| self.first_view())
    }

    #[cold]
    fn first_view(&self) -> &RefCell<SharedTable<K, V>> {
        let shards =
            self.latest.each_ref().map(|it| it.lock().expect("no thread panics here").clone());
        let view = SharedTable { shards, latest: self.latest.clone(), share: self.share };
        self.views.get_or(|| RefCell::new(view))
    }

    /// Starts to load the key's slot.
    #[inline]
    pub(crate) fn prefetch(&self, key: &K) {
        self.view().borrow().prefetch(hash_of(key));
    }

    /// The key's value. `compute` may use this cache too.
    #[inline]
    pub fn get_or(&self, key: K, compute: impl FnOnce(&K) -> V) -> V {
        let view = self.view();
        let hash = hash_of(&key);
        if let Some(known) = view.borrow_mut().get(hash, &key) {
            return known;
        }

        let value = compute(&key);
        view.borrow_mut().insert(hash, (key, value.clone()));
        value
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
pub(crate) struct MemoTable<C, K: Send + Sync, V: Send + Sync> {
    compute: fn(&C, K) -> V,
    known: Cache<K, V>,
}

impl<C, K: Clone + Eq + Hash + Send + Sync, V: Clone + Send + Sync> MemoTable<C, K, V> {
    /// An empty table of this function.
    pub(crate) fn new(memory: &Arc<CacheMemory>, compute: fn(&C, K) -> V) -> MemoTable<C, K, V> {
        MemoTable { compute, known: Cache::new(Share::ANY, memory) }
    }

    /// The function's result for this key.
    #[inline]
    pub(crate) fn of(&self, context: &C, key: K) -> V {
        self.known.get_or(key, |key| (self.compute)(context, key.clone()))
    }
}
