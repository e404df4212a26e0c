//! Compares how a node is started with how its directory began.

use std::path::{Path, PathBuf};

use quorate_spec::{Durable, EntryId, Term};
use tracing::warn;

use super::StartError;
use super::builder::Builder;
use crate::disk::DiskStorage;
use crate::disk::first_snapshot::undo_creation;
use crate::disk::origin::{Origin, hash_of};
use crate::machine::StateMachine;
use crate::machine::checkpoint::{StoreOwner, StoreStage};
use crate::machine::export::ExportReader;
use crate::machine::first_state::{FirstState, SKIPPED_INDICES};
use crate::machine::replaced_state::ReplacedState;
use crate::machine::sessions::Sessions;
use crate::peers::Register;
use crate::peers::files::SETTINGS;
use crate::peers::founding::FoundingEvent;
use crate::storage::Storage;
use crate::transport::{Wire, founding};

/// What a starting node knows of its directory.
pub(super) struct OpenedDirectory {
    pub(super) path: PathBuf,
    pub(super) register: Register,
    pub(super) origin: Option<Origin>,
    pub(super) owner: StoreOwner,
    pub(super) replaced: ReplacedState,
    /// The directory has no first state, no vote and no entry, and nobody has asked the machine for a first state.
    pub(super) is_uncreated: bool,
    /// The node is the only founder, and has not elected itself yet.
    pub(super) is_about_to_lead: bool,
}

impl OpenedDirectory {
    pub(super) fn of(disk: &DiskStorage) -> OpenedDirectory {
        let origin = Origin::read(disk.path());
        let register = disk.register();
        let Durable { hard_state, log } = disk.recovered();
        let has_begun = hard_state.current_term > Term(0) || log.last() != EntryId::ZERO;

        OpenedDirectory {
            path: disk.path().to_owned(),
            is_uncreated: !has_begun && origin.is_none() && register.first_state().is_none(),
            is_about_to_lead: register.founds_alone()
                && hard_state.voted_for.is_none()
                && log.last() == log.base(),
            owner: StoreOwner { directory: disk.identity(), stage: StoreStage::Running },
            replaced: ReplacedState::of(disk, origin),
            register,
            origin,
        }
    }

    /// Refuses data on which the founders would not agree, or to which a node that joins would apply the log.
    pub(super) fn refuse_unstored_state(
        &self,
        machine: &mut Sessions<impl StateMachine>,
    ) -> Result<(), StartError> {
        if self.is_uncreated && machine.has_hidden_data() { Err(self.undo()) } else { Ok(()) }
    }

    /// Gives a transport of the program's own what the handshake of the built-in one does.
    pub(super) fn protect(&self, wire: Wire) -> Result<Wire, StartError> {
        let book = wire.transport.address_book();
        if book.is_some_and(|it| it.register().own() == self.register.own()) {
            return Ok(wire);
        }
        if self.is_uncreated {
            return Err(self.undo());
        }

        // Up to release 16, such a node took part without asking the other founders, and wrote no origin.
        let has_state = self.register.first_state().is_some();
        let is_old = self.origin.is_none() && !has_state;
        let is_founding = self.register.is_founding();
        let lacks_letters = wire.letters.is_none();
        if (is_founding && is_old) || (lacks_letters && (is_founding || self.is_about_to_lead)) {
            if has_state && is_founding {
                return Err(StartError::NeedsLetters);
            }
            self.register.step(FoundingEvent::Unasked).map_err(|error| {
                StartError::NotRestored {
                    last: EntryId::ZERO,
                    why: format!("the end of the founding cannot be saved: {error}"),
                }
            })?;
        }
        Ok(founding::checked(wire, self.register.clone()))
    }

    /// Lets `Builder::create_directory` take the directory. The node has promised nothing yet.
    fn undo(&self) -> StartError {
        // If this fails, `create_directory` names the directory that is in its way.
        let _ = std::fs::remove_file(self.path.join(SETTINGS));
        let _ = undo_creation(&self.path);
        StartError::NotCreated(self.path.clone())
    }
}

/// Whether a directory has begun with the first state that the program names.
#[derive(PartialEq, Eq)]
enum SourceMatch {
    Same,
    Other,
    Unknown,
}

impl Builder {
    /// Refuses a directory that has not begun with the program's first state. `founds` says that the program lists
    /// this node as a founder.
    pub(super) fn check_source(&self, disk: &DiskStorage, founds: bool) -> Result<(), StartError> {
        let register = disk.register();
        let log = &disk.recovered().log;
        let is_restored = log.base().index.0 >= SKIPPED_INDICES;
        let has_joined = !register.is_founder(self.id);

        let found = match (&self.first_state, Origin::read(disk.path())) {
            (FirstState::Unowned, _) => SourceMatch::Same,
            _ if has_joined && is_restored => SourceMatch::Same,
            // A node that is about to join has no data that could be the wrong one.
            _ if has_joined && !founds && log.last() == EntryId::ZERO => SourceMatch::Same,
            _ if has_joined && !founds => SourceMatch::Unknown,
            (FirstState::Machine, Some(Origin::Machine)) => SourceMatch::Same,
            (FirstState::Export(path), Some(origin)) => match_export(origin, path),
            // Up to release 16, a directory had no origin.
            (FirstState::Export(_), None) if register.first_state().is_none() => SourceMatch::Other,
            (_, None) => SourceMatch::Unknown,
            _ => SourceMatch::Other,
        };

        if found == SourceMatch::Unknown {
            warn!(
                node = %self.id, directory = %disk.path().display(),
                "the node continues with its directory, and does not load the first state that the \
                 program names. To restore that state, found a new cluster on new directories. \
                 Otherwise remove the call of `found_from_export` or `found_from_machine`"
            );
        }
        if found == SourceMatch::Other {
            return Err(StartError::OtherFirstState(disk.path().to_path_buf()));
        }
        Ok(())
    }
}

fn match_export(origin: Origin, path: &Path) -> SourceMatch {
    let Origin::Export { file, path: first_path, first } = origin else {
        return SourceMatch::Other;
    };
    let has_same_path = first_path == hash_of(path);

    match ExportReader::open(path).and_then(ExportReader::identify) {
        Ok((_, digest)) if digest == file => SourceMatch::Same,
        // The restored cluster may export to the file from which it came.
        Ok((last, _)) if has_same_path && last.index.0 >= first => SourceMatch::Unknown,
        Ok(_) => SourceMatch::Other,
        Err(_) if has_same_path => SourceMatch::Same,
        Err(_) => SourceMatch::Unknown,
    }
}
