//! Saves a node's own data before the cluster's state replaces it: at a node that joins with a store, and at a
//! founder that an earlier release has let borrow another founder's first state.
//!
//! The order is: the export, the restore, the commit, and then the note in the register. Until that note, each
//! start ignores the store's data and repeats the rest. The note may come before the new snapshot is durable. So a
//! start also compares the log's snapshot with the directory's origin.

use std::path::PathBuf;

use quorate_spec::EntryId;
use tracing::{info, warn};

use crate::disk::DiskStorage;
use crate::disk::origin::{Origin, name_of};
use crate::machine::StateMachine;
use crate::machine::export;
use crate::machine::first_state::FIRST;
use crate::machine::sessions::Sessions;
use crate::peers::Register;
use crate::peers::founding::FoundingEvent;
use crate::storage::Storage;

/// The export's name in the data directory.
const REPLACED: &str = "replaced.export";

/// Where a node whose first state may be replaced saves its own.
#[derive(Clone, Debug)]
pub(crate) struct ReplacedState {
    register: Register,
    file: PathBuf,
    last: EntryId,
    cause: ReplacementCause,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum ReplacementCause {
    /// The register says whether this node has borrowed a state.
    Choice,
    /// The log still begins with the founder's own snapshot, which has this digest.
    OwnSnapshot(u64),
    /// The node has joined, and has no snapshot yet.
    Joined { saves_data: bool },
}

impl ReplacedState {
    pub(crate) fn of(storage: &DiskStorage, origin: Option<Origin>) -> ReplacedState {
        let register = storage.register();
        let last = storage.recovered().log.base();
        let begins_with = |name| {
            storage.state(last).is_some_and(|it| !it.bytes.is_stub() && name_of(&it.bytes) == name)
        };

        let cause = match origin {
            Some(Origin::Joined { saves_data }) if last == EntryId::ZERO => {
                ReplacementCause::Joined { saves_data }
            }
            Some(Origin::Own { digest, snapshot }) if last == FIRST && begins_with(snapshot) => {
                ReplacementCause::OwnSnapshot(digest)
            }
            _ => ReplacementCause::Choice,
        };
        ReplacedState { register, file: storage.path().join(REPLACED), last, cause }
    }

    pub(super) fn has_own_snapshot(&self) -> bool {
        matches!(self.cause, ReplacementCause::OwnSnapshot(_))
    }

    fn is_awaited(&self) -> bool {
        let is_borrowed = self.register.has_borrowed_state();
        match self.cause {
            ReplacementCause::Choice => is_borrowed,
            ReplacementCause::OwnSnapshot(own) => {
                is_borrowed || self.register.first_state() != Some(own)
            }
            ReplacementCause::Joined { .. } => true,
        }
    }

    pub(crate) fn has_joined(&self) -> bool {
        matches!(self.cause, ReplacementCause::Joined { .. })
    }

    /// Whether a restore may have begun.
    pub(super) fn is_saved(&self) -> bool {
        self.file.exists()
    }
}

impl<M: StateMachine> Sessions<M> {
    /// `None` unless the store's data has yet to be replaced.
    pub(crate) fn awaited_replacement(&self) -> Option<&ReplacedState> {
        self.replaced.as_ref().filter(|it| it.is_awaited())
    }

    /// Call this before each restore. `advance` reports progress.
    pub(super) fn save_replaced_state(&self, advance: impl Fn()) -> Result<(), String> {
        let Some(replaced) = self.awaited_replacement().filter(|it| !it.is_saved()) else {
            return Ok(());
        };

        let file = replaced.file.display();
        match replaced.cause {
            ReplacementCause::Joined { saves_data: false } => {}
            // The snapshot of an empty store has bytes too, so this is the usual case.
            ReplacementCause::Joined { saves_data: true } => {
                self.save_to(replaced, advance)?;
                info!(%file, "saved what the store held before this node joined");
            }
            ReplacementCause::Choice | ReplacementCause::OwnSnapshot(_) => {
                self.save_to(replaced, advance)?;
                warn!(
                    %file,
                    "another founder's state replaces the data of this node, which is saved as an \
                     export. Keep the file until the cluster serves the right data"
                );
            }
        }
        Ok(())
    }

    /// Call this before a start restores a snapshot into a store without a checkpoint. Its path may be wrong.
    pub(super) fn save_unowned_store(&mut self) -> Result<(), String> {
        if self.is_durable()
            && let Some(replaced) = self.replaced.as_ref().filter(|it| !it.is_saved())
            && self.measure().is_ok_and(|(_, bytes)| bytes > 0)
        {
            self.save_to(replaced, || ())?;
            info!(file = %replaced.file.display(), "saved what the store held before its first snapshot");
        }
        Ok(())
    }

    fn save_to(&self, replaced: &ReplacedState, advance: impl Fn()) -> Result<(), String> {
        let head = self.export_head(replaced.last);
        let goes_on = || {
            advance();
            true
        };
        export::save(&replaced.file, head, self.machine.snapshot(), goes_on).map_err(|error| {
            format!(
                "its data cannot be saved to {}: {error}. The cluster's state must replace that \
                 data, so correct this and start the node again",
                replaced.file.display()
            )
        })
    }

    /// Commits a restored snapshot.
    pub(super) fn commit_restored(&mut self, last: EntryId) -> Result<(), String> {
        self.commit(last)?;

        let Some(replaced) = self.replaced.take() else { return Ok(()) };
        let noted = replaced.register.step(FoundingEvent::Restored);
        noted.map(drop).map_err(|error| format!("the end of its restore cannot be saved: {error}"))
    }
}
