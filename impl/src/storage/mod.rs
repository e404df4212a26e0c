//! The interface between a node and its disk: a FIFO queue of numbered, atomic writes.

pub(crate) mod chunks;
pub mod conformance;
pub(crate) mod fetches;
pub(crate) mod record;
pub(crate) mod space;
pub(crate) mod state;
pub(crate) mod stored_files;

use std::io;
use std::pin::Pin;

use quorate_spec::{Durable, EntryId, Index, Persist, WriteId};
use thiserror::Error;
use tokio::sync::watch;

pub use self::chunks::ChunkStore;
pub use self::record::{Content, MachineState, Payload, Record};
pub use self::state::StateBytes;
pub use crate::telemetry::syncs::Syncs;

/// The disk of one running node. A restarted node opens it again. After that, no write that an
/// earlier opening left in its queue may reach the disk.
///
/// Each write is durable as a whole or not at all, and writes become durable in the order in which
/// they were submitted. A crash keeps a prefix of the writes that includes every write reported
/// durable.
pub trait Storage: Send + 'static {
    /// What the disk held when it was opened. The node starts from this state.
    fn recovered(&self) -> Durable;

    /// Where the node writes its snapshots, and stores those that it receives. The default keeps them in
    /// memory, so each snapshot must fit there. A storage that wraps another one returns the store of
    /// that one.
    fn chunks(&self) -> ChunkStore {
        ChunkStore::default()
    }

    /// Reports on the writes. They are cumulative, so a reader may skip some.
    fn progress(&self) -> watch::Receiver<WriteProgress>;

    /// Queues a write and returns at once. `records` holds the contents of the appended entries, in
    /// order and one for each entry. They become durable together with the write.
    fn submit(&mut self, persist: Persist, records: Vec<Record>);

    /// Queues a snapshot of the state machine and returns at once.
    ///
    /// A snapshot is large and must not delay other writes: writes submitted after it may become
    /// durable before it. The exception is the write that makes the log begin with this snapshot.
    /// That write, and all writes after it, wait until the snapshot is durable.
    ///
    /// A durable snapshot stays on the disk beside the one that the log begins with, until a write
    /// makes the log begin with it or with a later one. So a crash after any write leaves a
    /// snapshot that fits the log (rule S5).
    ///
    /// A node submits the next snapshot of its own machine only after [`WriteProgress::kept`] or
    /// [`WriteProgress::abandoned`] has reached the previous one. If the storage reports neither, the node
    /// submits no more. A leader's snapshot can come at any time.
    fn keep(&mut self, state: MachineState);

    /// The snapshot whose last entry is exactly `last`, durable or not. None if it was never
    /// submitted, or if a later one has replaced it. Must return at once, like [`Storage::read`]; the
    /// bytes are read later, by another thread. A started node first asks for the snapshot that the
    /// recovered log begins with.
    fn state(&self, last: EntryId) -> Option<MachineState>;

    /// The record of exactly this entry, durable or not. [`Lookup::Gone`] if the log does not
    /// contain the entry, or has an entry of another term at its index.
    ///
    /// Must return at once: the task that owns the node calls it and never waits for a disk. A
    /// record that is not durable yet must be in memory, because it cannot be fetched from
    /// anywhere.
    fn read(&self, id: EntryId) -> Lookup<Record>;

    /// Fetches consecutive durable records, whether or not they are in memory: at least the first
    /// one, then as many as exist and the stretch allows. The future runs in a task of its own.
    /// Dropping it cancels the fetch.
    ///
    /// The log may change while the fetch runs. Overwritten entries may be returned under their own
    /// ids, or omitted; compacted ones are omitted.
    ///
    /// # Errors
    /// Why the first record cannot be read. The storage need not check whether the log has lost
    /// that entry meanwhile, which would be harmless. The node checks it: it calls
    /// [`Storage::read`] again, and stops only if the answer is still [`Lookup::Away`]. Then
    /// durable data is unreadable.
    fn fetch(&self, stretch: Stretch) -> FetchFuture;

    /// A hint: the state machine has the entries up to `last`, and at a leader so have all peers. So they need not
    /// stay in memory once they are durable. The node may still [fetch](Storage::fetch) them. The default does nothing.
    fn passed_on(&mut self, last: Index) {
        let _ = last;
    }

    /// How often the log is synced and how long that takes, for the metrics. The default suits a
    /// storage that does not measure it.
    fn syncs(&self) -> Syncs {
        Syncs::default()
    }

    /// The text that [`Storage::save_settings`] had saved when the disk was opened, if any.
    fn saved_settings(&self) -> Option<String> {
        None
    }

    /// Replaces a short text as a whole, and returns once the new text is durable. A node with leases calls this
    /// method while it starts. The text lets a later run with a shorter election timeout keep this run's promise
    /// not to vote.
    ///
    /// # Errors
    /// The default returns [`io::ErrorKind::Unsupported`]. The node then runs without leases, and says so.
    /// After any other error, the node does not start.
    fn save_settings(&self, settings: &str) -> io::Result<()> {
        let _ = settings;
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Finishes every submitted write, unless one fails, then releases the disk.
    fn close(self) -> impl Future<Output = ()> + Send
    where
        Self: Sized;
}

/// The result of [`Storage::fetch`]. Create it with [`Box::pin`].
pub type FetchFuture = Pin<Box<dyn Future<Output = Result<Vec<Record>, StorageError>> + Send>>;

/// A storage that can be closed although its type is unknown. The driver holds one, so it is compiled
/// once, in this crate, and not again in every program that starts a node.
pub(crate) trait AnyStorage: Storage {
    fn close_boxed(self: Box<Self>) -> Pin<Box<dyn Future<Output = ()> + Send>>;
}

impl<S: Storage> AnyStorage for S {
    fn close_boxed(self: Box<Self>) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        Box::pin((*self).close())
    }
}

/// The immediate answer of a storage to a lookup.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Lookup<T> {
    /// The data is in memory.
    Here(T),
    /// The data is durable but not in memory: fetch it.
    Away,
    /// The storage does not have the data, or no longer has it.
    Gone,
}

impl<T> Lookup<T> {
    /// The data, if it is in memory.
    #[must_use]
    pub fn here(self) -> Option<T> {
        match self {
            Lookup::Here(it) => Some(it),
            Lookup::Away | Lookup::Gone => None,
        }
    }
}

/// A range of consecutive log entries to fetch.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Stretch {
    /// The first entry.
    pub first: EntryId,
    /// The maximum number of entries, at least 1.
    pub entries: usize,
    /// The maximum number of command bytes. The first entry is returned even if it is longer.
    pub bytes: usize,
}

impl Stretch {
    /// Takes as many of these consecutive records as the stretch allows.
    pub(crate) fn of(self, records: impl Iterator<Item = Record>) -> Vec<Record> {
        let mut taken = Vec::new();
        let mut bytes = 0_usize;
        for record in records.take(self.entries) {
            bytes = bytes.saturating_add(record.len());
            if bytes > self.bytes && !taken.is_empty() {
                break;
            }
            taken.push(record);
        }
        taken
    }
}

/// How far the storage has come with its writes.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct WriteProgress {
    /// Every write up to this one is durable.
    pub persisted: WriteId,
    /// The last entry covered by the latest durable snapshot.
    pub kept: Index,
    /// The last entry covered by the latest snapshot for which the disk had no room. The node goes on
    /// without compacting its log, and never submits this snapshot again. A write that needs the snapshot
    /// must fail.
    pub abandoned: Index,
    /// Why the storage will never write again. A failed write is not retried: after a failed sync
    /// the contents of the disk are unknown (rule P6), so the node has to stop.
    pub failed: Option<StorageError>,
}

/// Why a node's storage failed.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
pub enum StorageError {
    /// The disk is full or faulty.
    #[error(
        "writing {what} failed: {reason}. Nothing after it was acknowledged: make room or check the \
         disk, then start the node again"
    )]
    Disk {
        /// What was being written.
        what: String,
        /// The operating system's error.
        reason: String,
    },
    /// Durable data cannot be read any more.
    #[error(
        "{what} cannot be read: {reason}. The disk is damaged: check it, then start the node \
         again, which checks every entry"
    )]
    Unreadable {
        /// What was being read.
        what: String,
        /// What is wrong with it.
        reason: String,
    },
    /// The writer thread ended without reporting an error: it panicked, or the storage was opened
    /// again.
    #[error("the writer thread has ended: is another node running on this storage?")]
    WriterGone,
}

impl StorageError {
    /// The error for an entry that cannot be read.
    pub(crate) fn entry(index: Index, reason: &str) -> StorageError {
        StorageError::Unreadable { what: format!("entry {index}"), reason: reason.to_owned() }
    }
}

/// The reason given when the storage does not have what was requested.
pub(crate) const NOT_THERE: &str = "the storage does not have it";
