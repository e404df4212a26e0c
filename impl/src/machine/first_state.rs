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
    let start = hash.as_bytes().first_chunk().expect("a hash has more than eight bytes");
    FirstSnapshot { last: continuing(last), digest: u64::from_le_bytes(*start), bytes }
}

impl<M: StateMachine> Sessions<M> {
    /// Writes the first snapshot for the new directory `own`. `None` if the cluster begins empty.
    pub(crate) fn write_first_state(
        &mut self,
        source: &FirstState,
        own: DirectoryIdentity,
        out: &mut dyn Write,
    ) -> Result<Option<FirstSnapshot>, FirstStateError> {
        // Loading a checkpoint replaces the limits by the stored ones.
        let limits = self.limits();
        let checkpoint = self.load_checkpoint().map_err(FirstStateError::Machine)?;
        self.forget_sessions(limits);

        let refusal = match (source, checkpoint) {
            (FirstState::Export(path), None) => {
                let copied = self.copy_export(path, out);
                return copied
                    .map(Some)
                    .map_err(|error| FirstStateError::Export(path.clone(), error));
            }
            (FirstState::Export(_), Some(_)) => {
                "the state machine's store has a checkpoint, and the export would replace its data. \
                 Keep that store, and check the paths and the mounts. To restore the export, start \
                 with a new, empty store"
            }
            (FirstState::UnownedStore, Some(checkpoint)) if !is_released(checkpoint, own) => {
                "the directory is new, but the state machine's store has a checkpoint. The store \
                 belongs to another node, or this node's directory is missing. Keep the store, and \
                 check the paths and the mounts. Only a new node needs a new, empty store. If no \
                 directory is left, found a new cluster on a copy of the store, with \
                 `Builder::found_from_machine`. That loses the writes since the store's last commit"
            }
            _ => return self.adopt(source, checkpoint, own, out).map_err(FirstStateError::Machine),
        };
        Err(FirstStateError::Machine(refusal.to_owned()))
    }

    fn copy_export(&mut self, path: &Path, out: &mut dyn Write) -> io::Result<FirstSnapshot> {
        let export = ExportReader::open(path)?;
        let ExportHead { last, level } = export.head;
        let bytes = export.length;

        // An export has only the machine's bytes. A snapshot begins with the level and the sessions.
        self.raise(level).map_err(io::Error::other)?;
        self.capture()(out)?;
        let hash = export.copy(out)?;
        Ok(described(last, hash, bytes))
    }

    /// Takes the data that the machine has. A durable machine keeps that data where it is, and its log begins with
    /// a stub.
    fn adopt(
        &mut self,
        source: &FirstState,
        checkpoint: Option<StoreCheckpoint>,
        own: DirectoryIdentity,
        out: &mut dyn Write,
    ) -> Result<Option<FirstSnapshot>, String> {
        let last = checkpoint.map_or(FIRST, |it| continuing(it.last));
        if !self.is_durable() {
            return self.copy_machine(last, out).map(Some).map_err(unreadable);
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

    /// Writes a real snapshot of the machine.
    fn copy_machine(&self, last: EntryId, out: &mut dyn Write) -> io::Result<FirstSnapshot> {
        let head = ExportHead { last, level: *self.level().borrow() };
        self.capture()(out)?;
        let (mut hash, bytes) = HashedState::new(head, out).take(self.machine.snapshot())?;

        // The bytes of a hash map differ from founder to founder.
        if let Some(digest) = self.typed_parts().and_then(|typed| typed.hash_map_digest()) {
            let write = |out: &mut dyn Write| out.write_all(&digest.to_le_bytes());
            (hash, _) = HashedState::new(head, io::sink()).take(write)?;
        }
        Ok(described(last, hash, bytes))
    }

    /// The hash and the length of the machine's snapshot.
    pub(crate) fn measure(&self, last: EntryId) -> io::Result<(Hash, u64)> {
        let head = ExportHead { last, level: *self.level().borrow() };
        let take = || HashedState::new(head, io::sink()).take(self.machine.snapshot());
        catch_unwind(AssertUnwindSafe(take))
            .unwrap_or_else(|_| Err(io::Error::other("the state machine has panicked")))
    }
}

fn unreadable(error: io::Error) -> String {
    format!("its state cannot be saved for the new cluster: {error}")
}

/// Whether no node continues from this checkpoint, so that the founder `own` may take the store.
fn is_released(checkpoint: StoreCheckpoint, own: DirectoryIdentity) -> bool {
    checkpoint.owner.is_some_and(|StoreOwner { directory, stage }| match stage {
        StoreStage::Running => false,
        StoreStage::Founding => (directory.cluster, directory.node) == (own.cluster, own.node),
        StoreStage::Salvaged => true,
    })
}
