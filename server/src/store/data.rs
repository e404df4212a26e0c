//! The replicated state.

use std::sync::Arc;

use super::Nodes;
use super::effects::KeyReservation;
use super::entry::{ClusterMillis, LeaderStamp};
use super::keys::Keys;
use super::operation::{StoreOperation, UnixMillis};
use super::outbox::Outbox;
use super::record::KeyRecord;
use super::restore::StagedRestore;
use super::script_cache::ScriptCache;
use super::trie::{self, RecordSet};

/// The number of databases, as in Redis.
pub(crate) const DATABASES: usize = 16;
/// From level 2 on, the distance between the time of day and the cluster's clock follows only a greater
/// change, in milliseconds. So `PEXPIRETIME` replies exactly what `PEXPIREAT` has set.
const JITTER: u64 = 20;

/// The state of the store. A clone shares its keys, and does not change any more.
#[derive(Clone, Default)]
pub(crate) struct Data {
    pub(super) databases: [Keys; DATABASES],
    /// The leader's time of day at the time of the keys.
    pub(super) wall: UnixMillis,
    /// Where the nodes can be reached.
    pub(super) nodes: Arc<Nodes>,
    pub(super) restore: Option<Box<StagedRestore>>,
    /// Counts the batches since the first entry of level 2. It is 0 until then.
    pub(super) generation: u64,
    pub(super) scripts: ScriptCache,
    pub(super) reservations: Vec<KeyReservation>,
    pub(super) outbox: Outbox,
    /// For `statistics.rs`. No snapshot has it.
    pub(super) expired: u64,
}

impl Data {
    /// The time of the latest entry that had one, or 0.
    pub(crate) fn time(&self) -> ClusterMillis {
        self.databases[0].time()
    }

    /// Whether no entry has changed anything yet.
    pub(crate) fn is_new(&self) -> bool {
        self.time() == 0 && self.nodes.is_empty() && self.len() == 0
    }

    pub(crate) fn generation(&self) -> u64 {
        self.generation
    }

    /// The number of keys in all databases.
    pub(crate) fn len(&self) -> usize {
        self.databases.iter().map(Keys::len).sum()
    }

    /// For each database, the number of its keys, and how many of them have an end.
    pub(crate) fn sizes(&self) -> [(usize, usize); DATABASES] {
        self.databases.each_ref().map(|keys| (keys.len(), keys.ending()))
    }

    /// The memory that counts against `--max-memory`, in bytes.
    pub(crate) fn bytes(&self) -> u64 {
        let staged = self.restore.iter().flat_map(|restore| &restore.databases);
        self.databases.iter().chain(staged).map(Keys::bytes).sum()
    }

    pub(crate) fn scripts(&self) -> &ScriptCache {
        &self.scripts
    }

    pub(crate) fn has(&self, database: u8, key: &[u8]) -> bool {
        self.keys(database).get(key).is_some()
    }

    /// Lets the operations, each in its database, find their keys sooner.
    pub(crate) fn prefetch<'a, 'b: 'a>(
        &'a self,
        operations: impl Iterator<Item = (u8, &'a StoreOperation<'b>)>,
    ) {
        trie::prefetch(operations.flat_map(|(database, operation)| {
            let items = &self.keys(database).items;
            operation.keys().unwrap_or_default().into_iter().map(move |key| (items, &key[..]))
        }));
    }

    /// When the key ends, if it exists and has an end.
    pub(crate) fn end_of(&self, database: u8, key: &[u8]) -> Option<ClusterMillis> {
        self.keys(database).get(key)?.end()
    }

    pub(super) fn keys(&self, database: u8) -> &Keys {
        &self.databases[usize::from(database) % DATABASES]
    }

    pub(super) fn keys_mut(&mut self, database: u8) -> &mut Keys {
        let keys = &mut self.databases[usize::from(database) % DATABASES];
        keys.generation = self.generation;
        keys
    }

    /// The records of a database, without any bookkeeping.
    pub(super) fn items_mut(&mut self, database: u8) -> &mut RecordSet {
        &mut self.databases[usize::from(database) % DATABASES].items
    }

    /// A time of day on the cluster's clock.
    pub(super) fn cluster_time(&self, wall: UnixMillis) -> ClusterMillis {
        shifted(wall, self.wall, self.time())
    }

    /// A moment of the cluster's clock as a time of day.
    pub(super) fn wall_time(&self, moment: ClusterMillis) -> UnixMillis {
        shifted(moment, self.time(), self.wall)
    }

    /// Moves the time forward, never back.
    pub(crate) fn advance(&mut self, to: ClusterMillis) {
        if to > self.time() {
            self.wall = self.wall_time(to);
            self.databases.iter_mut().for_each(|keys| keys.advance(to));
        }
    }

    /// Moves both clocks to the time of an entry, and drops what has waited for too long.
    pub(super) fn begin_entry(&mut self, stamp: LeaderStamp) {
        self.notify_expired(stamp.time);
        let keys = self.len();
        self.advance(stamp.time);
        self.expired += (keys - self.len()) as u64;

        let time = self.time();
        let wall = stamp.wall.saturating_add(time - stamp.time);
        if self.generation == 0 || wall.abs_diff(self.wall) > JITTER {
            self.wall = wall;
        }

        self.restore.take_if(|restore| time > restore.deadline());
        self.reservations.retain(|reservation| time <= reservation.until);
    }

    /// The moment after which the leader has something to sweep.
    pub(super) fn next_sweep(&self) -> Option<ClusterMillis> {
        let restore = self.restore.as_ref().map(|restore| restore.deadline());
        self.databases.iter().filter_map(Keys::first_end).chain(restore).min()
    }

    /// The moment after which the next key expires.
    pub(crate) fn next_expiry(&self) -> Option<ClusterMillis> {
        self.databases.iter().filter_map(|keys| keys.coming_ends().next()).min()
    }

    pub(crate) fn has_ends(&self) -> bool {
        self.databases.iter().any(|keys| keys.ending() > 0)
    }

    /// Whether one of the operations may look at a key that exists here, but ends before `horizon`.
    pub(crate) fn may_have_ended(
        &self,
        reads: &[StoreOperation<'_>],
        horizon: ClusterMillis,
    ) -> bool {
        let is_near = |end: Option<ClusterMillis>| end.is_some_and(|end| end < horizon);
        let meets_near_end = |keys: &Keys, operation: &StoreOperation<'_>| match operation.keys() {
            Some(names) => names.iter().any(|key| is_near(keys.get(key).and_then(KeyRecord::end))),
            None => is_near(keys.coming_ends().next()),
        };

        self.databases
            .iter()
            .filter(|keys| is_near(keys.first_end()))
            .any(|keys| reads.iter().any(|operation| meets_near_end(keys, operation)))
    }
}

/// A moment of one clock on another one, which showed `to` when the first one showed `from`.
fn shifted(moment: u64, from: u64, to: u64) -> u64 {
    let moment = i128::from(moment) - i128::from(from) + i128::from(to);
    u64::try_from(moment.max(0)).unwrap_or(u64::MAX).min(u64::MAX - 1)
}
