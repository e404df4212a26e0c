//! Divides the memory between fingerprints and caches, so that the process stays below its limit.
//!
//! The distinct servers and messages cannot be counted in bytes, and an allocator keeps some freed
//! memory. So the plan follows what the system reports for the whole process.

use super::seen::Seen;
use crate::search::progress::resident_memory;
use crate::search::resources::{Resources, SearchError};
use crate::state_space::slots::CacheMemory;

/// Caches may have this many bytes, and [`CACHE_BYTES_A_STATE`] for each state.
const CACHE_BYTES: u64 = 256 << 20;
const CACHE_BYTES_A_STATE: u64 = 4;

/// A search has at most one thread for so many bytes of its limit. Each thread has buffers of its own.
const BYTES_A_THREAD: u64 = 64 << 20;

/// How many chunks a round has for each thread. Longer rounds wait less, and need more memory.
const ROUND: usize = 64;

pub(super) struct MemoryPlan {
    limit: Option<u64>,
    table_bytes: Option<usize>,
    /// The bytes for fingerprints and caches together, before the process entered the last fifth of its limit.
    whole_share: u64,
    /// The most that the process has had since then.
    highest: u64,
}

impl MemoryPlan {
    pub(super) fn new(resources: &Resources) -> MemoryPlan {
        let limit = resources.memory_limit();
        // Where the system reports no memory, the share stays at half of the limit.
        let whole_share = limit.map_or(u64::MAX, |limit| limit / 2);
        MemoryPlan { limit, table_bytes: resources.table_bytes, whole_share, highest: 0 }
    }

    /// How many of the wanted threads the limit affords.
    pub(super) fn threads(&self, wanted: usize) -> usize {
        let Some(limit) = self.limit else { return wanted };
        (wanted as u64).min(limit / BYTES_A_THREAD).max(1) as usize
    }

    /// How many chunks a round has for each thread.
    pub(super) fn round(&self) -> usize {
        if self.table_bytes.is_some() { 1 } else { ROUND }
    }

    /// Sets the limits of the tables for the next round, in a worker with this many states.
    pub(super) fn apply(
        &mut self,
        states: u64,
        seen: &mut Seen,
        caches: &CacheMemory,
    ) -> Result<(), SearchError> {
        if let Some(bytes) = self.table_bytes {
            caches.set_limit(bytes);
            return seen.set_limit(bytes);
        }

        let share = match self.limit.zip(resident_memory()) {
            Some((limit, resident)) if resident > limit => return Err(SearchError::Memory(limit)),
            Some((limit, resident)) => {
                self.share(limit, resident, (seen.bytes() + caches.used()) as u64)
            }
            None => self.whole_share,
        };

        let for_caches = (CACHE_BYTES + CACHE_BYTES_A_STATE * states).min(share / 2);
        let bytes = |bytes: u64| usize::try_from(bytes).unwrap_or(usize::MAX);
        caches.set_limit(bytes(for_caches));
        seen.set_limit(bytes(share - for_caches))
    }

    /// The tables may grow until the process has four fifths of its limit. Then they shrink as it grows, and are gone
    /// only at the limit. Tiny tables are slow, because each spill writes a whole file again.
    fn share(&mut self, limit: u64, resident: u64, tables: u64) -> u64 {
        let target = limit / 5 * 4;
        if resident < target {
            self.whole_share = tables + (target - resident);
            self.highest = target;
        }
        self.highest = self.highest.max(resident);

        let room_left = (limit - self.highest) as f64 / (limit - target) as f64;
        (self.whole_share as f64 * room_left) as u64
    }
}
