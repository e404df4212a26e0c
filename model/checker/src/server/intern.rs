//! Stores each distinct value once, for the life of the process (interning). References to a value
//! are compared by address and hashed by content.
//!
//! A state of the model consists of a few such references. Equal contents share one address, so
//! comparing two states only compares addresses. The hash of a state combines the hashes of the
//! contents, so it does not depend on the order in which the search found them.

use std::fmt;
use std::hash::{BuildHasher, Hash, Hasher};
use std::ops::Deref;
use std::sync::{OnceLock, RwLock};

use foldhash::quality::FixedState;
use hashbrown::HashTable;
use quorate_testbed::frozen::{self, Frozen};

use crate::server::fingerprint::Fingerprint;

const SHARDS: usize = 64;
/// The highest bits of a hash choose its shard.
const SHARD_SHIFT: u32 = u64::BITS - SHARDS.ilog2();
const SEED: u64 = 0x0051_756f_7261_7465;

/// A reference to a value that is stored once. Copying it is cheap.
pub struct Interned<T: 'static>(&'static InternedValue<T>);

struct InternedValue<T> {
    hash: u64,
    /// The value's [`Internable::sort_key`], or else its hash.
    sort_key: u64,
    /// Only the symmetry reduction needs it, and for seven servers it takes milliseconds.
    signature: OnceLock<u64>,
    fingerprint: OnceLock<Fingerprint>,
    value: T,
}

/// A type that can be interned, with the table for its values.
pub trait Internable: Eq + Hash + Send + Sync + Sized + 'static {
    /// The only table for this type.
    fn table() -> &'static InternTable<Self>;

    /// A hash that does not depend on server names, for the symmetry reduction.
    fn signature(&self) -> u64 {
        0
    }

    /// The value's `frozen_hash`, if the numbers of saved steps depend on the order of such values.
    fn sort_key(&self) -> Option<u64> {
        None
    }
}

/// All distinct values of a type so far.
pub struct InternTable<T: 'static>([RwLock<HashTable<&'static InternedValue<T>>>; SHARDS]);

impl<T> Default for InternTable<T> {
    fn default() -> Self {
        InternTable(std::array::from_fn(|_| RwLock::new(HashTable::new())))
    }
}

/// Makes a type internable. A `frozen` type has the same order in every release.
macro_rules! internable {
    (frozen $type:ty $(, $signature:expr)?) => {
        internable!($type $(, $signature)?; fn sort_key(&self) -> Option<u64> {
            Some($crate::server::intern::frozen_hash(self))
        });
    };
    ($type:ty $(, $signature:expr)? $(; $sort_key:item)?) => {
        impl $crate::server::intern::Internable for $type {
            fn table() -> &'static $crate::server::intern::InternTable<Self> {
                static TABLE: std::sync::LazyLock<$crate::server::intern::InternTable<$type>> =
                    std::sync::LazyLock::new(Default::default);
                &TABLE
            }
            $(fn signature(&self) -> u64 { let of: fn(&$type) -> u64 = $signature; of(self) })?
            $($sort_key)?
        }
    };
}
pub(crate) use internable;

/// The hash function for all contents. It gives the same result in every run of one build.
#[must_use]
pub(crate) fn content_hash(value: &impl Hash) -> u64 {
    FixedState::with_seed(SEED).hash_one(value)
}

/// The hash that orders messages and names servers. Every release computes the same one, so it leaves
/// out newer fields, and never stands for a whole value.
#[inline]
#[must_use]
pub(crate) fn frozen_hash(value: &impl Frozen) -> u64 {
    frozen::hash(SEED, value)
}

impl<T: Internable> Interned<T> {
    /// The reference to this value.
    ///
    /// # Panics
    /// If another thread panicked while it held the table's lock.
    pub fn new(value: T) -> Interned<T> {
        let hash = content_hash(&value);
        let shard = &T::table().0[(hash >> SHARD_SHIFT) as usize];
        let same = |entry: &&'static InternedValue<T>| entry.hash == hash && entry.value == value;
        if let Some(entry) = shard.read().expect("no thread panics here").find(hash, same) {
            return Interned(entry);
        }

        // Another thread may have added the value between the two locks.
        let mut table = shard.write().expect("no thread panics here");
        if let Some(entry) = table.find(hash, same) {
            return Interned(entry);
        }

        let entry = InternedValue {
            hash,
            sort_key: value.sort_key().unwrap_or(hash),
            signature: OnceLock::new(),
            fingerprint: OnceLock::new(),
            value,
        };
        let entry: &'static InternedValue<T> = Box::leak(Box::new(entry));
        table.insert_unique(hash, entry, |entry| entry.hash);
        Interned(entry)
    }
}

impl<T> Interned<T> {
    /// The wide hash of the content.
    pub(crate) fn fingerprint(self) -> Fingerprint
    where
        T: Hash,
    {
        let compute = || Fingerprint::of(std::any::type_name::<T>(), &self.0.value);
        *self.0.fingerprint.get_or_init(compute)
    }

    /// The content's [`Internable::signature`].
    #[must_use]
    pub(crate) fn signature(self) -> u64
    where
        T: Internable,
    {
        *self.0.signature.get_or_init(|| self.0.value.signature())
    }
}

/// A reference that is hashed by its address, so that a look-up need not load the value. Its hash differs
/// from run to run.
pub(crate) struct ByAddress<T: 'static>(pub(crate) Interned<T>);

impl<T> Clone for ByAddress<T> {
    fn clone(&self) -> Self {
        ByAddress(self.0)
    }
}

impl<T> PartialEq for ByAddress<T> {
    fn eq(&self, other: &Self) -> bool {
        self.0 == other.0
    }
}

impl<T> Eq for ByAddress<T> {}

impl<T> Hash for ByAddress<T> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        std::ptr::hash(self.0.0, state);
    }
}

/// The list, stored once. A cache that forgets the list and computes it again needs no more memory.
pub(crate) fn interned_list<T>(list: Vec<T>) -> &'static [T]
where
    Box<[T]>: Internable,
{
    &Interned::new(list.into_boxed_slice()).0.value
}

impl<T> Clone for Interned<T> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<T> Copy for Interned<T> {}

impl<T> Deref for Interned<T> {
    type Target = T;
    fn deref(&self) -> &T {
        &self.0.value
    }
}

impl<T> PartialEq for Interned<T> {
    fn eq(&self, other: &Self) -> bool {
        std::ptr::eq(self.0, other.0)
    }
}

impl<T> Eq for Interned<T> {}

impl<T> Hash for Interned<T> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write_u64(self.0.hash);
    }
}

/// Orders by the sort key, then by content. The order is the same in every run.
impl<T: Ord> Ord for Interned<T> {
    fn cmp(&self, other: &Self) -> std::cmp::Ordering {
        if self == other {
            return std::cmp::Ordering::Equal;
        }
        self.0.sort_key.cmp(&other.0.sort_key).then_with(|| self.0.value.cmp(&other.0.value))
    }
}

impl<T: Ord> PartialOrd for Interned<T> {
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl<T: fmt::Debug> fmt::Debug for Interned<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.value.fmt(f)
    }
}
