//! What a node knows of its typed machine, without knowing the type of the value.

use std::any::Any;
use std::fmt;
use std::io::{self, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use super::cbor::DecodeProgress;
use super::fingerprint::Fingerprint;
use super::{SharedValue, State, encoding};
use crate::machine::level::ClusterLevel;
use crate::runtime::host::off_runtime;

/// Writes a captured state.
pub(crate) type SnapshotWriter = Box<dyn FnOnce(&mut dyn Write) -> io::Result<()> + Send>;

/// The level and the shared value of a typed machine.
#[derive(Clone)]
pub struct TypedParts {
    pub(crate) level: u32,
    pub(super) value: Arc<dyn AnyValue>,
    pub(super) is_used: bool,
}

/// What a node and its typed machine tell each other.
#[derive(Default)]
pub(super) struct TypedFlags {
    /// A member may run release 5. False for a machine outside of a node.
    pub(super) beside_release_5: AtomicBool,
    /// The value could not be encoded for the node's last snapshot.
    pub(super) snapshot_has_failed: Arc<AtomicBool>,
    /// That snapshot was limited to the form of release 5.
    snapshot_was_limited: AtomicBool,
}

impl TypedParts {
    /// For a start without a snapshot. The node would serve data that neither its disk nor its peers have.
    pub(crate) fn check_unused(self) -> Result<(), String> {
        let why = "this `TypedMachine` already holds data. Use a new one. To begin a new cluster with \
                   that data, call `Builder::found_from_machine`, with a new directory";
        if self.is_used { Err(why.to_owned()) } else { Ok(()) }
    }

    /// The level of the entries that the machine gets next.
    pub(crate) fn set_level(&self, level: ClusterLevel) {
        self.value.flags().beside_release_5.store(level.admits_release_5(), Ordering::Release);
    }

    /// Captures the value for a snapshot that every member can decode.
    pub(crate) fn snapshot_for_members(self) -> SnapshotWriter {
        self.value.snapshot_for_members()
    }

    /// Whether the last snapshot has failed, and the cluster's level has risen since.
    pub(crate) fn can_repeat_snapshot(&self) -> bool {
        let flags = self.value.flags();
        flags.snapshot_was_limited.load(Ordering::Acquire)
            && !flags.beside_release_5.load(Ordering::Acquire)
    }

    /// Is true while the node's last snapshot has failed.
    pub(crate) fn failure_flag(&self) -> Arc<AtomicBool> {
        Arc::clone(&self.value.flags().snapshot_has_failed)
    }

    /// A hash of the value that ignores the order of its hash maps and hash sets. `None` if it has neither.
    pub(crate) fn hash_map_digest(&self) -> Option<u64> {
        // The caller's thread may lack the stack for a deep value.
        let fingerprint = off_runtime(|| self.value.fingerprint())?;
        if fingerprint.has_hash_order { Some(fingerprint.ordered) } else { None }
    }
}

pub(super) trait AnyValue: Any + Send + Sync {
    fn flags(&self) -> &TypedFlags;
    fn snapshot_for_members(self: Arc<Self>) -> SnapshotWriter;
    fn fingerprint(&self) -> Option<Fingerprint>;
}

impl<S: State> AnyValue for SharedValue<S> {
    fn flags(&self) -> &TypedFlags {
        &self.flags
    }

    fn snapshot_for_members(self: Arc<Self>) -> SnapshotWriter {
        let state = self.value.blocking_read(|value| value.state.clone());
        let is_limited = self.flags.beside_release_5.load(Ordering::Acquire);
        self.flags.snapshot_was_limited.store(false, Ordering::Release);

        Box::new(move |out| {
            let bytes = encoding::encode_snapshot(state, is_limited);
            let has_failed = bytes.is_err();
            self.flags.snapshot_has_failed.store(has_failed, Ordering::Release);
            self.flags.snapshot_was_limited.store(is_limited && has_failed, Ordering::Release);

            out.write_all(&bytes.map_err(io::Error::other)?)
        })
    }

    fn fingerprint(&self) -> Option<Fingerprint> {
        self.value
            .blocking_read(|value| Fingerprint::of(&value.state, &DecodeProgress::default()).ok())
    }
}

impl fmt::Debug for TypedParts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TypedParts").field("level", &self.level).finish_non_exhaustive()
    }
}
