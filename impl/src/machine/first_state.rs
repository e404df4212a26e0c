//! Turns an export, or the data that a machine already has, into the first snapshot of a new cluster.

use std::io::{self, Write};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};

use blake3::Hash;
use quorate_spec::{EntryId, Index, Term};
use tracing::warn;

use crate::disk::DirectoryIdentity;
use crate::disk::first_snapshot::FirstSnapshot;
use crate::machine::StateMachine;
use crate::machine::checkpoint::{StoreCheckpoint, StoreOwner, StoreStage};
use crate::machine::export::{ExportHead, ExportReader, HashedState};
use crate::machine::sessions::Sessions;
use crate::storage::state::STUB;

/// Where the founders of a cluster take its first state from.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum FirstState {
    /// From a durable machine's store, if it has data that belongs to no node.
    UnownedStore,
    /// From the machine, whatever it holds.
    Machine,
    Export(PathBuf),
}

/// Why a founder has no first state.
#[derive(Debug)]
pub(crate) enum FirstStateError {
    Machine(String),
    Export(PathBuf, io::Error),
}

/// The entry that stands for a state that no log has made.
const FIRST: EntryId = EntryId { term: Term(1), index: Index(1) };

/// The new log continues the numbers of the old one, because a machine may have stored them.
fn continuing(last: EntryId) -> EntryId {
    if last.index == Index::ZERO { FIRST } else { last }
}

fn described(last: EntryId, hash: Hash, bytes: u64) -> FirstSnapshot {
    let [a, b, c, d, e, f, g, h, ..] = *hash.as_bytes();
    FirstSnapshot {
        last: continuing(last),
        digest: u64::from_le_bytes([a, b, c, d, e, f, g, h]),
        bytes,
    }
}

impl<M: StateMachine> Sessions<M> {
    /// Writes the first snapshot for the new directory `own`. `None` if the cluster begins empty.
    pub(crate) fn write_first_state(
        &mut self,
        source: &FirstState,
        own: DirectoryIdentity,
        out: &mut dyn Write,
    ) -> Result<Option<FirstSnapshot>, FirstStateError> {
        let limits = self.limits();
        let checkpoint = self.load_checkpoint().map_err(FirstStateError::Machine)?;
        self.forget_sessions(limits);
        let refusal = match (source, checkpoint) {
            (FirstState::Export(path), None) => return self.copy_export(path, out).map(Some),
            (FirstState::Export(_), Some(_)) => {
                "the state machine's store has a checkpoint, and the export would replace its data. \
                 Start with an empty store"
            }
            (FirstState::UnownedStore, Some(checkpoint)) if !is_released(checkpoint, own) => {
                "the directory is new, but the state machine's store has a checkpoint. The store \
                 belongs to another node, or this node's directory is missing. Start with the right \
                 directory, or with an empty store. To found a new cluster on this data, use \
                 `Builder::found_from_machine`"
            }
            _ => return self.adopt(source, checkpoint, own, out).map_err(FirstStateError::Machine),
        };
        Err(FirstStateError::Machine(refusal.to_owned()))
    }

    fn copy_export(
        &mut self,
        path: &Path,
        out: &mut dyn Write,
    ) -> Result<FirstSnapshot, FirstStateError> {
        let mut copy = || {
            let export = ExportReader::open(path)?;
            let ExportHead { last, level } = export.head;
            self.raise(level).map_err(io::Error::other)?;
            self.capture()(out)?;
            let bytes = export.length;
            Ok(described(last, export.copy(out)?, bytes))
        };
        copy().map_err(|error| FirstStateError::Export(path.to_path_buf(), error))
    }

    /// A durable machine keeps its data where it is, and its log begins with a stub.
    fn adopt(
        &mut self,
        source: &FirstState,
        checkpoint: Option<StoreCheckpoint>,
        own: DirectoryIdentity,
        out: &mut dyn Write,
    ) -> Result<Option<FirstSnapshot>, String> {
        let unreadable = |error| format!("its state cannot be saved for the new cluster: {error}");
        let last = checkpoint.map_or(FIRST, |it| continuing(it.last));
        let head = ExportHead { last, level: *self.level().borrow() };
        if !self.is_durable() {
            self.capture()(out).map_err(unreadable)?;
            let taken = HashedState::new(head, out).take(self.machine.snapshot());
            let (mut hash, bytes) = taken.map_err(unreadable)?;
            // The bytes of a hash map differ from founder to founder.
            if let Some(digest) = self.typed_parts().and_then(|typed| typed.hash_map_digest()) {
                let write = |out: &mut dyn Write| out.write_all(&digest.to_le_bytes());
                hash = HashedState::new(head, io::sink()).take(write).map_err(unreadable)?.0;
            }
            return Ok(Some(described(last, hash, bytes)));
        }
        // Release 3 took no snapshot before the first commit, so a store need not be able to write one.
        let may_fail = *source == FirstState::UnownedStore
            && checkpoint.is_none()
            && self.has_varying_snapshots();
        let (hash, bytes) = match self.measure(last) {
            Err(error) if may_fail => {
                warn!(
                    node = %own.node, %error,
                    "the new store cannot write a snapshot, so it counts as empty. If it has data, the \
                     other nodes will lack that data"
                );
                return Ok(None);
            }
            measured => measured.map_err(unreadable)?,
        };
        if bytes == 0 && checkpoint.is_none() {
            return Ok(None);
        }
        out.write_all(&STUB).map_err(unreadable)?;
        self.owner = Some(StoreOwner { directory: own, stage: StoreStage::Founding });
        self.commit(last)?;
        Ok(Some(described(last, hash, bytes)))
    }

    /// The hash and the length of the machine's snapshot.
    pub(crate) fn measure(&self, last: EntryId) -> io::Result<(Hash, u64)> {
        let head = ExportHead { last, level: *self.level().borrow() };
        let take = || HashedState::new(head, io::sink()).take(self.machine.snapshot());
        catch_unwind(AssertUnwindSafe(take))
            .unwrap_or_else(|_| Err(io::Error::other("the state machine has panicked")))
    }
}

/// Whether no node continues from this checkpoint, so that the founder `own` may take the store.
fn is_released(checkpoint: StoreCheckpoint, own: DirectoryIdentity) -> bool {
    checkpoint.owner.is_some_and(|StoreOwner { directory, stage }| match stage {
        StoreStage::Running => false,
        StoreStage::Founding => (directory.cluster, directory.node) == (own.cluster, own.node),
        StoreStage::Salvaged => true,
    })
}
