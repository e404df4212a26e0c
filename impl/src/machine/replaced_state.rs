//! Saves a founder's own data before another founder's state replaces it. `peers/first_state` chooses that state.
//!
//! The order is: the export, the restore, the commit, and then the note in the register. Until that note, each
//! start ignores the store's data and repeats the rest.

use std::path::PathBuf;

use quorate_spec::EntryId;
use tracing::warn;

use crate::disk::DiskStorage;
use crate::machine::StateMachine;
use crate::machine::export::{self, ExportHead};
use crate::machine::sessions::Sessions;
use crate::peers::Register;
use crate::peers::first_state::ChoiceEvent;
use crate::storage::Storage;

/// The export's name in the data directory.
const REPLACED: &str = "replaced.export";

/// Where a founder that may borrow its first state saves its own.
#[derive(Clone, Debug)]
pub(crate) struct ReplacedState {
    register: Register,
    file: PathBuf,
    last: EntryId,
}

impl ReplacedState {
    pub(crate) fn of(storage: &DiskStorage) -> Option<ReplacedState> {
        let register = storage.register();
        if !register.may_lack_state() {
            return None;
        }

        Some(ReplacedState {
            register,
            file: storage.path().join(REPLACED),
            last: storage.recovered().log.base(),
        })
    }

    /// Whether a restore may have begun.
    pub(super) fn is_saved(&self) -> bool {
        self.file.exists()
    }
}

impl<M: StateMachine> Sessions<M> {
    /// `None` unless the store's data has yet to be replaced.
    pub(crate) fn awaited_replacement(&self) -> Option<&ReplacedState> {
        self.replaced.as_ref().filter(|it| it.register.choice().is_borrowed)
    }

    /// Call this before each restore. `advance` reports progress.
    pub(super) fn save_replaced_state(&self, advance: impl Fn()) -> Result<(), String> {
        let unsaved = self.awaited_replacement().filter(|it| !it.is_saved());
        let Some(ReplacedState { file, last, .. }) = unsaved else { return Ok(()) };

        let head = ExportHead { last: *last, level: *self.level().borrow() };
        let goes_on = || {
            advance();
            true
        };
        export::save(file, head, self.machine.snapshot(), goes_on).map_err(|error| {
            format!(
                "its data cannot be saved to {}: {error}. Another founder's state must replace that \
                 data, so correct this and start the node again",
                file.display()
            )
        })?;

        warn!(
            file = %file.display(),
            "another founder's state replaces the data of this node, which is saved as an export. \
             Keep the file until the cluster serves the right data"
        );
        Ok(())
    }

    /// Commits a restored snapshot.
    pub(super) fn commit_restored(&mut self, last: EntryId) -> Result<(), String> {
        self.commit(last)?;

        let Some(replaced) = self.replaced.take() else { return Ok(()) };
        let noted = replaced.register.choose(ChoiceEvent::Restored);
        noted.map(drop).map_err(|error| format!("the end of its restore cannot be saved: {error}"))
    }
}
