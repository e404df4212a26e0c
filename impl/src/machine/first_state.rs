//! Turns an export, or the data that a machine already has, into the first snapshot of a new cluster.
//!
//! A cluster begins with the state that all its founders hold. They compare their machines' digests, or else the bytes
//! of their snapshots. If any differ, the cluster does not begin.

use std::io::{self, Write};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

use blake3::Hash;
use quorate_spec::{EntryId, Index, NodeId, Term};
use xxhash_rust::xxh3::xxh3_64;

use crate::disk::DirectoryIdentity;
use crate::disk::first_snapshot::{Beginning, FirstSnapshot};
use crate::disk::origin::{Origin, hash_of};
use crate::machine::StateMachine;
use crate::machine::checkpoint::{StoreCheckpoint, StoreOwner, StoreStage};
use crate::machine::descent::Descent;
use crate::machine::export::{ExportHead, ExportReader, HashedState, digest_of};
use crate::machine::sessions::Sessions;
use crate::storage::state::STUB;

/// Where the founders of a cluster take its first state from.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum FirstState {
    /// From the machine, if it has data that belongs to no node.
    Unowned,
    /// From the machine, whatever it holds.
    Machine,
    Export(PathBuf),
}

/// What a program has said about its first state.
pub(crate) struct FirstStateWish {
    pub(crate) source: FirstState,
    /// The old cluster had at least this entry.
    pub(crate) after: EntryId,
    /// The voter with the lowest id, unless that is this node.
    pub(crate) first_founder: Option<NodeId>,
    /// False if the program has turned snapshots off. Its machine need not be able to write one.
    pub(crate) has_snapshots: bool,
}

/// Why a founder has no first state.
#[derive(Debug)]
pub(crate) enum FirstStateError {
    Machine(String),
    Export(PathBuf, io::Error),
}

/// The entry that stands for a state that no log has made.
pub(super) const FIRST: EntryId = EntryId { term: Term(1), index: Index(1) };

/// A restored cluster skips this many indices and terms. The old one may have gone on after its export, and have
/// handed them out as fencing tokens. At 100,000 writes a second, the indices last for 115 days.
pub(crate) const SKIPPED_INDICES: u64 = 1_000_000_000_000;
const SKIPPED_TERMS: u64 = 1_000_000;

/// Whether a cluster that begins after this entry continues an old one.
fn is_restored(first: EntryId) -> bool {
    first.index.0 >= SKIPPED_INDICES
}

/// The clock's microseconds since 1970.
fn now() -> u64 {
    UNIX_EPOCH.elapsed().ok().and_then(|it| u64::try_from(it.as_micros()).ok()).unwrap_or(0)
}

impl FirstStateWish {
    /// The entry after which a restored cluster begins. `old` is the old cluster's last entry.
    ///
    /// No file shows an earlier restore of the same state, so the index also skips the time on the clock. Only the first
    /// founder reads its clock. The others begin like members that lag, and get its snapshot.
    fn far_after(&self, old: EntryId) -> io::Result<EntryId> {
        let skip = |last: u64, gap: u64| {
            let next = last.checked_add(gap).filter(|next| *next <= u64::MAX / 2);
            next.ok_or_else(|| io::Error::other("the old cluster's last entry is impossibly high"))
        };
        let time = if self.first_founder.is_none() { now() } else { 0 };
        let term = Term(skip(old.term.max(self.after.term).0, SKIPPED_TERMS)?);
        let index = Index(skip(old.index.max(self.after.index).0, SKIPPED_INDICES + time)?);
        Ok(EntryId { term, index })
    }

    /// `state` is a hash of the state after `last`. Each founder of a restored cluster takes its term from its clock.
    fn snapshot(&self, last: EntryId, state: u64) -> FirstSnapshot {
        FirstSnapshot {
            last,
            term: last.term.max(Term(if is_restored(last) { now() } else { 0 })),
            digest: xxh3_64([state, last.term.0].map(u64::to_le_bytes).as_flattened()),
            follows: self.first_founder.filter(|_| is_restored(last)),
        }
    }
}

impl<M: StateMachine> Sessions<M> {
    /// Whether the node has to read the machine's snapshot to know its first state. A typed machine shows its
    /// value to the node.
    pub(crate) fn may_hide_data(&mut self) -> bool {
        self.typed_parts().is_none() && (self.is_durable() || !self.machine.is_blank())
    }

    /// Whether the machine's snapshot has bytes that only a first state can keep.
    pub(crate) fn has_hidden_data(&mut self) -> bool {
        self.may_hide_data() && self.measure().is_ok_and(|(_, bytes)| bytes > 0)
    }

    /// Writes the first snapshot for the new directory `own` of a founder.
    pub(crate) fn write_first_state(
        &mut self,
        wish: &FirstStateWish,
        own: DirectoryIdentity,
        out: &mut dyn Write,
    ) -> Result<Beginning, FirstStateError> {
        // Loading a checkpoint replaces the limits by the stored ones.
        let limits = self.limits();
        let checkpoint = self.load_checkpoint().map_err(FirstStateError::Machine)?;
        self.forget_sessions(limits);

        let refusal = match (&wish.source, &checkpoint) {
            (FirstState::Export(path), None) => {
                let copied = self.copy_export(path, wish, out);
                return copied.map_err(|error| FirstStateError::Export(path.clone(), error));
            }
            (FirstState::Export(_), Some(_)) => {
                "the state machine's store has a checkpoint, and the export would replace its data. \
                 Keep that store, and check the paths and the mounts. To restore the export, start \
                 with a new, empty store"
            }
            (FirstState::Unowned, Some(checkpoint)) if !is_released(checkpoint, own) => {
                "the directory is new, but the state machine's store has a checkpoint. The store \
                 belongs to another node, or this node's directory is missing. Keep the store, and \
                 check the paths and the mounts. Only a new node needs a new, empty store. If no \
                 directory is left, found a new cluster on a copy of the store, with \
                 `Builder::found_from_machine`. That loses the writes since the store's last commit"
            }
            _ => return self.adopt(wish, checkpoint, own, out).map_err(FirstStateError::Machine),
        };
        Err(FirstStateError::Machine(refusal.to_owned()))
    }

    fn copy_export(
        &mut self,
        path: &Path,
        wish: &FirstStateWish,
        out: &mut dyn Write,
    ) -> io::Result<Beginning> {
        let export = ExportReader::open(path)?;
        let ExportHead { last, level, descent } = export.head;
        self.descent = Descent { id: None, parent: (descent.id, last) };

        // An export has only the machine's bytes. A snapshot begins with the level and the sessions.
        self.raise(level).map_err(io::Error::other)?;
        self.capture()(out)?;
        let file = digest_of(export.copy(out)?);

        let last = wish.far_after(last)?;
        Ok(Beginning {
            origin: Origin::Export { file, path: hash_of(path), first: last.index.0 },
            snapshot: Some(wish.snapshot(last, file)),
        })
    }

    /// Takes the data that the machine has.
    fn adopt(
        &mut self,
        wish: &FirstStateWish,
        checkpoint: Option<StoreCheckpoint>,
        own: DirectoryIdentity,
        out: &mut dyn Write,
    ) -> Result<Beginning, String> {
        let is_asked = wish.source == FirstState::Machine;
        let salvaged = self.typed_parts().and_then(|typed| typed.salvaged());
        let is_new = !is_asked && checkpoint.is_none();
        let last = match &checkpoint {
            // The earlier attempt may have had another wish, or another founder that read its clock.
            Some(checkpoint) if checkpoint.stage() == Some(StoreStage::Founding) => {
                if is_asked || is_restored(checkpoint.last) {
                    wish.far_after(self.entry_before_founding(checkpoint.last))
                } else {
                    Ok(FIRST)
                }
            }
            Some(checkpoint) => {
                self.descent = Descent { id: None, parent: (self.descent.id, checkpoint.last) };
                wish.far_after(checkpoint.last)
            }
            None if is_asked => wish.far_after(salvaged.unwrap_or_default()),
            None => Ok(FIRST),
        };
        let last = last.map_err(unreadable)?;
        self.taken_checkpoint = checkpoint.and_then(|it| it.of_node);

        let of_snapshot = if self.is_durable() {
            self.adopt_store(last, is_new, own, out)?
        } else {
            match self.capture()(out).and_then(|()| self.write_machine(out)) {
                Err(_) if !is_asked && !wish.has_snapshots => {
                    return Ok(Beginning::without_state(Origin::Plain));
                }
                copied => Some(copied.map_err(unreadable)?).filter(|it| is_asked || it.1 > 0),
            }
        };
        let Some((of_snapshot, _)) = of_snapshot else {
            return Ok(Beginning::without_state(Origin::Empty));
        };

        let state = self.first_digest().map_err(unreadable)?.unwrap_or(of_snapshot);
        let origin = if is_asked { Origin::Machine } else { Origin::Plain };
        Ok(Beginning { origin, snapshot: Some(wish.snapshot(last, digest_of(state))) })
    }

    /// The old cluster's last entry, in a store with which a founder has meant to begin after `first`.
    fn entry_before_founding(&self, first: EntryId) -> EntryId {
        match self.descent.parent.1 {
            // Release 17 has stored no parent. Only the term must be equal at all founders.
            EntryId::ZERO => {
                EntryId { term: Term(first.term.0.saturating_sub(SKIPPED_TERMS)), ..EntryId::ZERO }
            }
            parent => parent,
        }
    }

    /// A durable machine keeps its data where it is, and its log begins with a stub. `None` if the store `is_new`
    /// and empty.
    fn adopt_store(
        &mut self,
        last: EntryId,
        is_new: bool,
        own: DirectoryIdentity,
        out: &mut dyn Write,
    ) -> Result<Option<(Hash, u64)>, String> {
        self.owner = Some(StoreOwner { directory: own, stage: StoreStage::Founding });
        let measured = match self.measure() {
            Ok((_, 0)) if is_new => return Ok(None),
            // A store may create its tables with its first commit.
            Err(_) if is_new => self.commit(last).map(|()| self.measure())?,
            measured => measured,
        };
        let measured = measured.map_err(unreadable)?;

        out.write_all(&STUB).map_err(unreadable)?;
        self.commit(last)?;
        Ok(Some(measured))
    }

    /// A hash that is equal for equal states, if the machine offers one.
    fn first_digest(&self) -> io::Result<Option<Hash>> {
        let hashed = match self.typed_parts().and_then(|typed| typed.hash_map_digest()) {
            Some(digest) => {
                Some(self.hash(|out| out.write_all(&digest.to_le_bytes()), &mut io::sink()))
            }
            None => self.machine.digest().map(|write| self.hash(write, &mut io::sink())),
        };
        Ok(hashed.transpose()?.map(|(hash, _)| hash))
    }

    /// The hash and the length of the machine's snapshot.
    pub(crate) fn measure(&self) -> io::Result<(Hash, u64)> {
        self.write_machine(&mut io::sink())
    }

    fn write_machine(&self, out: &mut dyn Write) -> io::Result<(Hash, u64)> {
        catch_unwind(AssertUnwindSafe(|| self.hash(self.machine.snapshot(), out)))
            .unwrap_or_else(|_| Err(io::Error::other("the state machine has panicked")))
    }

    /// Passes on what the machine writes. Returns the hash of those bytes and of the level, and their number.
    fn hash(
        &self,
        write: impl FnOnce(&mut dyn Write) -> io::Result<()>,
        out: &mut dyn Write,
    ) -> io::Result<(Hash, u64)> {
        let head = ExportHead { descent: Descent::default(), ..self.export_head(EntryId::ZERO) };
        HashedState::new(head, out).take(write)
    }

    /// With what the directory of a node begins that joins a cluster.
    pub(crate) fn origin_of_joiner(&mut self, has_snapshots: bool) -> Origin {
        // A store may load its data with its checkpoint. The start reports an error later.
        let _ = self.load_checkpoint();
        match self.measure() {
            Ok((_, 0)) => Origin::Empty,
            Err(_) if !has_snapshots => Origin::Plain,
            // A program can fill a machine in memory again, but a store may be the only copy of its data.
            measured => Origin::Joined { saves_data: measured.is_ok() && self.is_durable() },
        }
    }

    /// Gives a machine in memory the state to which a log that begins with entry 1 applies.
    pub(crate) fn settle_first_state(
        &mut self,
        origin: Option<Origin>,
        has_snapshots: bool,
    ) -> io::Result<()> {
        let is_replaced = self.awaited_replacement().is_some();
        if self.is_durable() || is_replaced || !self.may_hide_data() {
            return Ok(());
        }
        if self.measure().is_ok_and(|(_, bytes)| bytes == 0) {
            return Ok(());
        }

        if origin == Some(Origin::Empty) {
            return self.machine.restore(&mut io::empty());
        }
        // An earlier release has not stored the first state, so only this machine has it.
        self.owes_snapshot = has_snapshots;
        Ok(())
    }
}

fn unreadable(error: io::Error) -> String {
    format!(
        "its first state cannot be stored for the new cluster: {error}. Check the machine's \
         `snapshot`, and the room on the disk"
    )
}

/// Whether no node continues from this checkpoint, so that the founder `own` may take the store.
fn is_released(checkpoint: &StoreCheckpoint, own: DirectoryIdentity) -> bool {
    checkpoint.owner.is_some_and(|StoreOwner { directory, stage }| match stage {
        StoreStage::Running => false,
        StoreStage::Founding => (directory.cluster, directory.node) == (own.cluster, own.node),
        StoreStage::Salvaged => true,
    })
}
