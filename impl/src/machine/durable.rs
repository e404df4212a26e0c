//! Lets a state machine keep its data across restarts, so that a start restores nothing.
//!
//! The machine stores a *checkpoint* together with its data: the last applied entry, and the sessions. The
//! log is then compacted to a *stub*, a snapshot of eight bytes that only says where the state is. A real
//! snapshot is written only for a peer.
//!
//! The machine gets only entries and snapshots that are durable in this node's own log. So after any
//! crash, the log contains the checkpoint's entry, or begins with a real snapshot after it.

use std::io;

use quorate_spec::{EntryId, Index, Log};

use crate::machine::StateMachine;
use crate::machine::checkpoint::{StoreCheckpoint, StoreOwner, StoreStage};
use crate::machine::resume_error::ResumeError;
use crate::machine::sessions::Sessions;
use crate::storage::record::MachineState;
use crate::storage::state::{STUB, StateBytes};

/// The store of a state machine whose data survives a restart. Return it from
/// [`StateMachine::durable_state`]. `impl/examples/sqlite` and `impl/examples/durable.rs` are complete
/// ones. Test yours with `quorate::testing::check_durable`.
///
/// **No effect of `apply` may outlive the process before [`commit`](Self::commit) stores it together with
/// the checkpoint.** The node applies all commands after the checkpoint again, so a store that kept one
/// would have it twice. Leaving out the sync is not enough: in SQLite and RocksDB, an unsynced write
/// survives `kill -9`.
///
/// | store | `apply` writes into | `commit` |
/// |---|---|---|
/// | SQLite | one transaction that stays open | adds the checkpoint, and commits with `synchronous = FULL` |
/// | RocksDB | one indexed write batch or transaction that stays open | adds the checkpoint, and writes it with `sync` |
/// | redb | transactions with `Durability::None`, after a savepoint | writes the checkpoint with `Durability::Immediate` |
///
/// * **Reads see every applied command**, committed or not. So read through the open transaction.
/// * **Closing the store keeps nothing after the last commit.** The node commits when it stops, unless the
///   machine has failed. redb syncs when it is closed, so go back to the savepoint first.
/// * **A snapshot has all data, and no checkpoint.** The node commits before it calls
///   [`StateMachine::snapshot`], so a new read transaction sees every applied command.
/// * **[`StateMachine::restore`] replaces all data, and leaves the checkpoint alone.** It may sync as it
///   goes, because the node repeats an interrupted restore.
///
/// If a founder's store has data and no checkpoint, the new cluster begins with that data. All founders need the same
/// data: see `docs/embed/backups.md`.
pub trait DurableState {
    /// The checkpoint of the last commit, or `None` if there was none. The node calls this only at its
    /// start.
    ///
    /// # Errors
    /// The store cannot be read. The node does not start.
    fn checkpoint(&mut self) -> io::Result<Option<Vec<u8>>>;

    /// Makes all applied commands durable, in one atomic step with this checkpoint. The checkpoint names
    /// the last applied entry, the cluster and the node's directory, and contains the sessions. Once this
    /// returns, the node may delete the commands from its log.
    ///
    /// # Errors
    /// The commit has failed. The node stops.
    fn commit(&mut self, checkpoint: &[u8]) -> io::Result<()>;

    /// Whether the store wants a commit now, for example because its buffers are full. The node asks after
    /// each batch. It also commits whenever another machine would take a snapshot.
    fn wants_commit(&self) -> bool {
        false
    }

    /// Whether the same data always gives the same snapshot bytes, on every node. The nodes then compare their
    /// snapshots while they run, unless the machine has its own [`digest`](StateMachine::digest).
    fn has_canonical_snapshots(&self) -> bool {
        false
    }
}

impl<M: StateMachine> Sessions<M> {
    pub(crate) fn is_durable(&mut self) -> bool {
        self.machine.durable_state().is_some()
    }

    pub(crate) fn wants_commit(&mut self) -> bool {
        self.machine.durable_state().is_some_and(|store| store.wants_commit())
    }

    /// Commits the state after `last`, if the machine is durable.
    pub(crate) fn commit(&mut self, last: EntryId) -> Result<(), String> {
        if !self.is_durable() {
            return Ok(());
        }

        self.founding_entry = None;
        let committed = self.commit_store(last);
        committed.map_err(|error| format!("its store cannot commit entry {}: {error}", last.index))
    }

    /// Call this before the data changes. From then on, no founder and no earlier owner may take the store as it is.
    pub(super) fn end_founding(&mut self) -> Result<(), String> {
        self.founding_entry.map_or(Ok(()), |last| self.commit(last))
    }

    fn commit_store(&mut self, last: EntryId) -> io::Result<()> {
        let checkpoint = self.checkpoint_at(last)?;
        self.machine.durable_state().map_or(Ok(()), |store| store.commit(&checkpoint))
    }

    /// Brings the machine to an entry from which this log continues, and returns that entry. `snapshot` is
    /// the one with which the log begins. A founder that still awaits its first state has no entry.
    pub(crate) fn resume(
        &mut self,
        log: &Log,
        snapshot: Option<StateBytes>,
    ) -> Result<EntryId, ResumeError> {
        let base = log.base();
        let real_snapshot = snapshot.as_ref().filter(|it| !it.is_stub());
        if real_snapshot.is_none()
            && let Some(typed) = self.typed_parts()
        {
            typed.check_unused()?;
        }

        // This restore must not count as the restore of a borrowed state.
        let is_awaited = self.awaited_replacement().is_some();
        if let Some(own) = real_snapshot
            && self.replaced.as_ref().is_some_and(|it| it.has_own_snapshot())
            && (is_awaited || !self.is_durable())
        {
            self.restore(own.reader())?;
            return Ok(if is_awaited { EntryId::ZERO } else { base });
        }

        if let Some(replaced) = self.awaited_replacement() {
            // An interrupted restore may have left a peer's checkpoint.
            if !replaced.is_saved() {
                self.own_checkpoint(None)?;
            }
            return real_snapshot.map_or(Ok(EntryId::ZERO), |it| self.resume_from(base, it));
        }

        let restorable = if real_snapshot.is_some() { Some(base) } else { None };
        let checkpoint = self.own_checkpoint(restorable)?;
        if let Some(checkpoint) = &checkpoint
            && checkpoint.last.index >= base.index
        {
            return Ok(self.resume_from_store(checkpoint, log)?);
        }

        // The machine is behind the log, so only the snapshot can fill the gap.
        match snapshot {
            Some(snapshot) if snapshot.is_stub() && self.is_durable() => {
                Err(ResumeError::Failed(format!(
                    "the state machine's store ends with entry {}, but it had committed entry {}, and the log \
                     was compacted up to there. The store was lost or replaced, or its `commit` does not sync",
                    checkpoint.map_or(Index::ZERO, |it| it.last.index),
                    base.index
                )))
            }
            Some(snapshot) => {
                if checkpoint.is_none() {
                    self.save_unowned_store()?;
                }
                self.resume_from(base, &snapshot)
            }
            None => Ok(base),
        }
    }

    /// Continues with a store that is not behind the log, if the log has the store's last entry.
    fn resume_from_store(
        &mut self,
        checkpoint: &StoreCheckpoint,
        log: &Log,
    ) -> Result<EntryId, String> {
        let StoreCheckpoint { last, owner, .. } = *checkpoint;
        if last == log.base() || log.contains(last) {
            // The new checkpoint names the owner.
            if owner.is_none() && self.owner.is_some() {
                self.commit(last)?;
            }
            return Ok(last);
        }

        let end = log.last().index;
        let is_salvage = self.owner.is_some_and(|it| it.stage == StoreStage::Salvaged);
        // The store has more than the intact part of a damaged log.
        if is_salvage && owner.is_some() && last.index > end {
            return Ok(last);
        }

        Err(format!(
            "the state machine's store has entry {} of term {}, and the log, which ends with entry \
             {end}, does not. The store belongs to another node, or the directory is an old copy",
            last.index, last.term
        ))
    }

    /// Restores the snapshot up to `last`.
    fn resume_from(
        &mut self,
        last: EntryId,
        snapshot: &StateBytes,
    ) -> Result<EntryId, ResumeError> {
        self.end_founding()?;
        self.save_replaced_state(|| ())?;
        self.restore(snapshot.reader())?;
        self.commit_restored(last)?;
        Ok(last)
    }

    /// Loads the store's checkpoint, and refuses another directory's checkpoint. `restorable` is the last entry of
    /// a real snapshot with which the log begins.
    fn own_checkpoint(
        &mut self,
        restorable: Option<EntryId>,
    ) -> Result<Option<StoreCheckpoint>, ResumeError> {
        let Some(mut checkpoint) = self.load_checkpoint()? else { return Ok(None) };
        if checkpoint.stage() == Some(StoreStage::Founding) {
            let directory = |owner: Option<StoreOwner>| owner.map(|it| it.directory);
            let is_foreign =
                self.owner.is_some() && directory(self.owner) != directory(checkpoint.owner);
            // The founder's cluster has not begun, so the store still has the data of its earlier owner.
            if let Some(earlier) = checkpoint.of_node.take_if(|_| is_foreign) {
                checkpoint = self.read_checkpoint(earlier)?;
            }
            self.founding_entry = Some(checkpoint.last);
        }
        let Some((own, found)) = self.owner.zip(checkpoint.owner) else {
            return Ok(Some(checkpoint));
        };

        // A machine whose snapshot is a copy of its file restores the leader's checkpoint too. If it crashes
        // before its own commit, it has to restore again.
        let is_from_snapshot = restorable == Some(checkpoint.last)
            && found.directory.cluster == own.directory.cluster
            && found.stage == StoreStage::Running;
        let checkpoint = match own.admit(found) {
            Ok(()) => Some(checkpoint),
            // This counts as no checkpoint, so the snapshot is restored again.
            Err(_) if is_from_snapshot => None,
            Err(refusal) => return Err(ResumeError::WrongStore(refusal)),
        };
        self.register_founding().map_err(ResumeError::WrongStore)?;
        Ok(checkpoint)
    }
}

/// Stands for a state that the machine has committed up to `last`.
pub(super) fn stub(last: EntryId) -> MachineState {
    MachineState { last, bytes: STUB.into() }
}
