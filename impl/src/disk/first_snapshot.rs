//! Creates the directory of a new node, with its first state.
//!
//! A founder's log begins with a snapshot of that state, as if all founders had applied and compacted the same
//! entries. So the protocol needs no rule for it, and a member that joins later gets the snapshot.

use std::fs;
use std::io::{self, Write};
use std::path::Path;
use std::sync::Arc;

use quorate_spec::{Configuration, Durable, EntryId, HardState, Log, NodeId, Snapshot, Term};

use crate::disk::device::{DiskFolder, Folder};
use crate::disk::directory::{Directory, UNFINISHED};
use crate::disk::format::Format;
use crate::disk::identity::{DRAFT, IDENTITY};
use crate::disk::log_writer::Job;
use crate::disk::origin::{ORIGIN, Origin};
use crate::disk::snapshot_files::SnapshotFiles;
use crate::disk::volume::is_of_volume;
use crate::disk::{
    DirectoryIdentity, DiskOptions, OpenError, identity, log_storage, open_folder, small_files,
};
use crate::peers::Register;
use crate::peers::files::REGISTER;
use crate::peers::founding::FoundingPlan;
use crate::storage::record::MachineState;
use crate::storage::space::Space;
use crate::storage::state::Cutter;

/// Describes with what a directory begins.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Beginning {
    pub(crate) origin: Origin,
    /// `None` if the log begins with entry 1.
    pub(crate) snapshot: Option<FirstSnapshot>,
}

/// Describes the state with which a cluster begins.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FirstSnapshot {
    /// The entry after which the log begins.
    pub(crate) last: EntryId,
    /// The node's first term. Founders need not agree on it.
    pub(crate) term: Term,
    /// A hash of the state, which the founders compare.
    pub(crate) digest: u64,
    /// The founder that has the same state at a later entry. Until that snapshot comes, this node is a learner.
    pub(crate) follows: Option<NodeId>,
}

impl Beginning {
    pub(crate) fn without_state(origin: Origin) -> Beginning {
        Beginning { origin, snapshot: None }
    }
}

/// Creates the directory, unless it is complete already. `write` writes the snapshot, if there is one. After an
/// error or a crash, the next start begins again.
pub(crate) fn create<E: From<OpenError>>(
    path: &Path,
    options: DiskOptions,
    needs_init: bool,
    write: impl FnOnce(DirectoryIdentity, &mut dyn Write) -> Result<Beginning, E>,
) -> Result<(), E> {
    let DiskOptions { cluster, node, configuration, .. } = options;
    let directory = Directory::open(path, cluster, node, None)?;
    if !directory.is_new {
        return Ok(());
    }

    let own = directory.identity;
    let root = directory.root();
    let log = open_folder(&directory.log())?;
    let states = open_folder(&directory.states())?;

    let space = Arc::new(Space::new(Folder::SEGMENT, states.usage()));
    let snapshots = SnapshotFiles::open(states, own.incarnation, EntryId::default(), space)?;
    let mut cutter = Cutter::new(&snapshots.chunks);
    let Beginning { origin, snapshot } = write(own, &mut cutter)?;

    let founders = configuration.members().collect();
    let plan = FoundingPlan { founders, state: snapshot.map(|it| it.digest), needs_init };
    let register = Register::fresh(node, own.incarnation, plan);

    let mut durable = Durable::genesis(configuration.clone());
    if let Some(FirstSnapshot { last, term, follows, .. }) = snapshot {
        let unwritten = || OpenError::io("write the first state to", path);
        let bytes = cutter.finish().map_err(unwritten())?;
        keep(&snapshots, MachineState { last, bytes }).map_err(unwritten())?;

        let configuration = match follows {
            Some(first) => Configuration {
                learners: configuration.members().filter(|id| *id != first).collect(),
                ..Configuration::of([first])
            },
            None => configuration,
        };
        durable = Durable {
            hard_state: HardState { current_term: term, voted_for: None },
            log: Log::from_snapshot(Snapshot::new(last, configuration)),
        };
    }

    log_storage::create_from(&log, Format { seed: own.incarnation }, durable)?;
    // The draft of the identity still marks the directory as incomplete, so this file needs no draft.
    small_files::write_synced(&root, ORIGIN, &origin.print())
        .map_err(OpenError::io("write", &root.path(ORIGIN)))?;
    small_files::replace(&root, REGISTER, &register)?;
    Ok(identity::finish(&root)?)
}

/// Makes the snapshot durable.
fn keep(snapshots: &SnapshotFiles<Folder>, state: MachineState) -> io::Result<()> {
    match snapshots.keep(state) {
        Job::Abandoned(_, error) | Job::Failed(error) => Err(io::Error::other(error)),
        _ => Ok(()),
    }
}

/// Marks a directory without a term and without an entry as incomplete, so that it can be created again. Leaves
/// it alone if it has further files.
pub(crate) fn undo_creation(path: &Path) -> io::Result<()> {
    for file in fs::read_dir(path)? {
        let name = file?.file_name().to_string_lossy().into_owned();
        if name != IDENTITY && !UNFINISHED.contains(&&*name) && !is_of_volume(&name) {
            return Ok(());
        }
    }
    fs::rename(path.join(IDENTITY), path.join(DRAFT))
}
