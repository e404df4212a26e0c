//! Compares how a node is started with how its directory began.

use std::path::{Path, PathBuf};

use quorate_spec::{Durable, EntryId, Term};
use tracing::warn;

use super::StartError;
use super::builder::Builder;
use crate::disk::DiskStorage;
use crate::disk::first_snapshot::undo_creation;
use crate::disk::origin::{ORIGIN, Origin, hash_of};
use crate::machine::StateMachine;
use crate::machine::export::ExportReader;
use crate::machine::first_state::{FirstState, SKIPPED_INDICES};
use crate::machine::replaced_state::ReplacedState;
use crate::machine::sessions::Sessions;
use crate::peers::Register;
use crate::peers::files::SETTINGS;
use crate::storage::Storage;
use crate::transport::Wire;

/// What a starting node knows of its directory.
#[derive(Clone)]
pub(super) struct DirectoryPast {
    pub(super) origin: Option<Origin>,
    pub(super) replaced: ReplacedState,
    /// The register of a founder that meets the others through letters.
    pub(super) founders: Option<Register>,
    /// The directory, if it is new and the program has not let the node store a first state in it.
    uncreated: Option<PathBuf>,
}

impl DirectoryPast {
    /// Refuses data on which the founders would not agree, or to which a node that joins would apply the log.
    pub(super) fn refuse_unstored_state(
        &self,
        machine: &mut Sessions<impl StateMachine>,
    ) -> Result<(), StartError> {
        match &self.uncreated {
            Some(directory) if machine.has_hidden_data() => Err(not_created(directory)),
            _ => Ok(()),
        }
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
    /// Refuses a start that would lose a first state or a vote. `disk` is `None` for any other storage.
    pub(super) fn examine(
        &mut self,
        disk: Option<&DiskStorage>,
        wire: &Wire,
    ) -> Result<Option<DirectoryPast>, StartError> {
        let Some(disk) = disk else { return self.refuse_first_state().map(|()| None) };
        let origin = Origin::read(disk.path());

        let book = wire.transport.address_book();
        let has_handshake = book.is_some_and(|it| it.register().own() == disk.register().own());
        let founders = if has_handshake { None } else { without_handshake(disk, origin, wire)? };

        self.check_source(disk, false)?;
        let is_uncreated = !self.has_opened_directory && is_empty(disk, origin);
        Ok(Some(DirectoryPast {
            origin,
            replaced: ReplacedState::of(disk, origin),
            founders,
            uncreated: is_uncreated.then(|| disk.path().to_path_buf()),
        }))
    }

    /// Only a directory can begin with a state, so any other storage would drop that state in silence.
    fn refuse_first_state(&self) -> Result<(), StartError> {
        if self.first_state == FirstState::Unowned {
            return Ok(());
        }

        let why =
            "only `Builder::open` and `Builder::create_directory` found a cluster from a state";
        Err(StartError::NotRestored { last: EntryId::default(), why: why.to_owned() })
    }

    /// Refuses a directory that has not begun with the program's first state, and then forgets that state.
    /// `founds` says that the program lists this node as a founder.
    pub(super) fn check_source(
        &mut self,
        disk: &DiskStorage,
        founds: bool,
    ) -> Result<(), StartError> {
        let source = std::mem::replace(&mut self.first_state, FirstState::Unowned);
        let is_restored = disk.recovered().log.base().index.0 >= SKIPPED_INDICES;
        let has_joined = !disk.register().is_founder(self.id);

        let found = match (&source, Origin::read(disk.path())) {
            (FirstState::Unowned, _) => SourceMatch::Same,
            _ if has_joined && is_restored => SourceMatch::Same,
            _ if has_joined && !founds => SourceMatch::Unknown,
            (FirstState::Machine, Some(Origin::Machine)) => SourceMatch::Same,
            // An earlier release has noted only the digest of the first state.
            (FirstState::Machine, None) if disk.register().choice().digest.is_some() => {
                SourceMatch::Same
            }
            (FirstState::Machine, None) => SourceMatch::Unknown,
            (FirstState::Export(path), origin) => match_export(disk, origin, path),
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

fn match_export(disk: &DiskStorage, origin: Option<Origin>, path: &Path) -> SourceMatch {
    let found = ExportReader::open(path).and_then(ExportReader::identify).ok();
    match (origin, found) {
        (Some(Origin::Export { file, .. }), Some((_, digest))) if digest == file => {
            SourceMatch::Same
        }
        (Some(Origin::Export { path: first_path, .. }), None) if first_path == hash_of(path) => {
            SourceMatch::Same
        }
        (Some(Origin::Export { .. }), None) => SourceMatch::Unknown,
        // The restored cluster may export to the file from which it came.
        (Some(Origin::Export { path: first_path, first, .. }), Some((last, _)))
            if first_path == hash_of(path) && last.index.0 >= first =>
        {
            SourceMatch::Unknown
        }
        (Some(_), _) => SourceMatch::Other,

        // An earlier release has noted only the digest of the first state.
        (None, found) => match (disk.register().choice().digest, found) {
            (None, _) => SourceMatch::Other,
            (Some(first), Some((last, file))) if first == file => {
                let origin = Origin::Export { file, path: hash_of(path), first: last.index.0 };
                // After an error, the next start tries again.
                let _ = disk.register().save(ORIGIN, &origin.print());
                SourceMatch::Same
            }
            (Some(_), _) => SourceMatch::Unknown,
        },
    }
}

/// Whether the directory has no first state, no vote and no entry.
fn is_empty(disk: &DiskStorage, origin: Option<Origin>) -> bool {
    let Durable { hard_state, log } = disk.recovered();
    let has_begun = hard_state.current_term > Term(0) || log.last() != EntryId::ZERO;
    !has_begun && origin.is_none() && disk.register().choice().digest.is_none()
}

fn not_created(directory: &Path) -> StartError {
    // If this fails, `create_directory` names the directory that is in its way. The node has promised nothing yet.
    let _ = std::fs::remove_file(directory.join(SETTINGS));
    let _ = undo_creation(directory);
    StartError::NotCreated(directory.to_path_buf())
}

/// Takes over what the handshake of the built-in transport does. Returns the register, if letters can do the rest.
fn without_handshake(
    disk: &DiskStorage,
    origin: Option<Origin>,
    wire: &Wire,
) -> Result<Option<Register>, StartError> {
    if is_empty(disk, origin) {
        return Err(not_created(disk.path()));
    }

    let register = disk.register();
    let has_state = register.choice().digest.is_some();
    if origin.is_none() && !has_state {
        return Ok(None);
    }

    if wire.letters.is_some() {
        return Ok(Some(register).filter(|it| it.founder_count() > 1));
    }
    if register.may_lack_state() || (has_state && !register.missing_founders().is_empty()) {
        return Err(StartError::NeedsLetters);
    }

    // Otherwise the node would wait for all founders once its transport learns to carry letters.
    register.begin_unconfirmed().map_err(|error| StartError::NotRestored {
        last: EntryId::ZERO,
        why: format!("the end of the founding cannot be saved: {error}"),
    })?;
    Ok(None)
}
