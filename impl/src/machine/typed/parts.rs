//! What a node knows of its typed machine, without knowing the type of the value.

use std::any::Any;
use std::fmt;
use std::io::{self, Write};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};

use quorate_spec::EntryId;
use quorate_sync::ValueStage;

use super::cbor::DecodeProgress;
use super::digest::{KnownOrders, same_values};
use super::digest_costs::DigestCosts;
use super::restore::restore_state;
use super::{SharedValue, State, encoding};
use crate::machine::comparison::Summary;
use crate::machine::level::ClusterLevel;
use crate::runtime::host::off_runtime;
use crate::runtime::lock::{PlainFlag, TaskTurn};

/// Writes a captured state.
pub(crate) type SnapshotWriter = Box<dyn FnOnce(&mut dyn Write) -> io::Result<()> + Send>;

/// Hashes a captured value.
pub(crate) type ValueDigest = Box<dyn FnOnce() -> Result<Summary, String> + Send>;

/// Encodes a captured value.
pub(crate) type ValueEncoder = Box<dyn FnOnce() -> Result<Vec<u8>, String> + Send>;

/// The level and the shared value of a typed machine.
#[derive(Clone)]
pub struct TypedParts {
    pub(crate) level: u32,
    pub(super) value: Arc<dyn AnyValue>,
}

/// What a node and its typed machine tell each other.
#[derive(Default)]
pub(super) struct TypedFlags {
    /// The last entry that a salvage has applied to the value.
    salvaged: OnceLock<EntryId>,
    /// Release 5 may have written the next entries. False for a machine outside of a node.
    pub(super) beside_release_5: PlainFlag,
    pub(super) stage: ValueStage,
    /// The value could not be encoded for the node's last snapshot.
    pub(super) snapshot_has_failed: Arc<PlainFlag>,
    pub(super) digest_costs: DigestCosts,
    /// Lets one task at a time propose the first state.
    first_state_turn: TaskTurn,
}

impl TypedParts {
    pub(crate) fn set_salvaged(&self, last: EntryId) {
        self.value.flags().salvaged.get_or_init(|| last);
    }

    pub(crate) fn salvaged(&self) -> Option<EntryId> {
        self.value.flags().salvaged.get().copied()
    }

    /// For a start without a snapshot. The node would serve data that neither its disk nor its peers have.
    pub(crate) fn check_unused(self) -> Result<(), String> {
        let why = "this `TypedMachine` already holds data. Use a new one. To begin a new cluster with \
                   that data, call `Builder::found_from_machine`, with a new directory";
        if self.is_used() { Err(why.to_owned()) } else { Ok(()) }
    }

    /// Whether a first state, a command or a snapshot has reached the value.
    pub(crate) fn is_used(&self) -> bool {
        self.value.flags().stage.is_used()
    }

    /// The bytes of this program's default value.
    pub(crate) fn encode_default(&self) -> Result<Vec<u8>, String> {
        self.value.encode_default()
    }

    /// Waits until no other task of this node proposes the first state.
    pub(crate) async fn first_state_turn(&self) -> tokio::sync::MutexGuard<'_, ()> {
        self.value.flags().first_state_turn.lock().await
    }

    /// Takes a first state from the log. Only the earliest one counts, and only before any command. No bytes stand for
    /// a value that the log cannot hold.
    pub(crate) fn adopt_first_state(&self, bytes: &[u8]) -> Result<(), String> {
        if self.is_used() { Ok(()) } else { self.value.adopt_first_state(bytes) }
    }

    /// Whether only a snapshot can keep a later change of `Default` from altering the replay of the log.
    pub(crate) fn needs_snapshot(&self) -> bool {
        self.value.flags().stage.needs_snapshot()
    }

    /// The level of the entries that the machine gets next.
    pub(crate) fn set_level(&self, level: ClusterLevel) {
        self.value.flags().beside_release_5.store(level.admits_release_5(), Ordering::Release);
    }

    /// Captures the value for the node's own snapshot, whose failure makes the node unhealthy.
    pub(crate) fn snapshot_for_members(self) -> SnapshotWriter {
        self.value.snapshot_for_members()
    }

    /// Captures the value for the comparison of the replicas, or hashes it at once if that is cheaper.
    pub(crate) fn digest(&self) -> ValueDigest {
        if self.is_used() {
            return Arc::clone(&self.value).digest();
        }
        // Each node still has its own default, and no client has seen any of them.
        let why = "the value has no first state yet. The first read or write stores one";
        Box::new(|| Err(why.to_owned()))
    }

    /// Captures the value, so that other members can compare it with their values.
    pub(crate) fn copy(&self) -> ValueEncoder {
        self.value.copy()
    }

    /// See [`same_values`].
    pub(crate) fn same_values(
        &self,
        ours: &[u8],
        theirs: &[u8],
        ignored: &[&str],
    ) -> Result<bool, String> {
        self.value.same_values(ours, theirs, ignored)
    }

    pub(crate) fn dropped_fields(&self) -> &'static [&'static str] {
        self.value.dropped_fields()
    }

    /// Is true while the node's last snapshot has failed.
    pub(crate) fn failure_flag(&self) -> Arc<PlainFlag> {
        Arc::clone(&self.value.flags().snapshot_has_failed)
    }

    /// A hash of the value that ignores the order of its maps and sets.
    pub(crate) fn hash_map_digest(&self) -> Option<u64> {
        // The caller's thread may lack the stack for a deep value.
        off_runtime(|| self.value.first_digest())
    }
}

pub(super) trait AnyValue: Any + Send + Sync {
    fn flags(&self) -> &TypedFlags;
    fn encode_default(&self) -> Result<Vec<u8>, String>;
    fn adopt_first_state(&self, bytes: &[u8]) -> Result<(), String>;
    fn snapshot_for_members(self: Arc<Self>) -> SnapshotWriter;
    fn digest(self: Arc<Self>) -> ValueDigest;
    fn first_digest(&self) -> Option<u64>;
    fn copy(&self) -> ValueEncoder;
    fn same_values(&self, ours: &[u8], theirs: &[u8], ignored: &[&str]) -> Result<bool, String>;
    fn dropped_fields(&self) -> &'static [&'static str];
}

impl<S: State> AnyValue for SharedValue<S> {
    fn flags(&self) -> &TypedFlags {
        &self.flags
    }

    fn encode_default(&self) -> Result<Vec<u8>, String> {
        encoding::encode_state(S::default())
    }

    fn adopt_first_state(&self, bytes: &[u8]) -> Result<(), String> {
        if bytes.is_empty() {
            self.flags.stage.keep_default();
        } else {
            let state = restore_state(bytes, &DecodeProgress::default())?;
            self.flags.stage.replace(|| self.value.write(|value| value.state = state));
        }

        self.value.write(|value| value.has_logged_first_state = true);
        Ok(())
    }

    fn snapshot_for_members(self: Arc<Self>) -> SnapshotWriter {
        let state = self.value.blocking_read(|value| value.state.clone());
        self.flags.stage.captured();

        Box::new(move |out| {
            let bytes = encoding::encode_state(state);
            self.flags.snapshot_has_failed.store(bytes.is_err(), Ordering::Release);
            out.write_all(&bytes.map_err(io::Error::other)?)
        })
    }

    fn digest(self: Arc<Self>) -> ValueDigest {
        let costs = &self.flags.digest_costs;
        if costs.favour_hash_in_place() {
            let hash = || self.value.blocking_read(|value| self.orders.summary(&value.state));
            // A panic must not end the state machine's thread.
            let digest = costs.measure_hash(|| catch_unwind(AssertUnwindSafe(hash)));
            return Box::new(|| digest.unwrap_or_else(|panic| resume_unwind(panic)));
        }

        let state = costs.measure_clone(|| self.value.blocking_read(|value| value.state.clone()));
        Box::new(move || self.flags.digest_costs.measure_hash(|| self.orders.summary(&state)))
    }

    fn first_digest(&self) -> Option<u64> {
        self.value.blocking_read(|value| KnownOrders::first_digest(&value.state))
    }

    fn copy(&self) -> ValueEncoder {
        let state = self.value.blocking_read(|value| value.state.clone());
        Box::new(|| encoding::encode_state(state))
    }

    fn same_values(&self, ours: &[u8], theirs: &[u8], ignored: &[&str]) -> Result<bool, String> {
        same_values::<S>(ours, theirs, ignored)
    }

    fn dropped_fields(&self) -> &'static [&'static str] {
        S::DROPPED_FIELDS
    }
}

impl fmt::Debug for TypedParts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TypedParts").field("level", &self.level).finish_non_exhaustive()
    }
}
