//! Creates the directory of a founder whose cluster begins with a state.
//!
//! The log begins with a snapshot of that state, as if all founders had applied and compacted the same
//! entries. So the protocol needs no rule for it, and a member that joins later gets the snapshot.

use std::io::{self, Write};
use std::path::Path;
use std::sync::Arc;

use quorate_spec::{Durable, EntryId, HardState, Log, Snapshot};

use crate::disk::device::{DiskFolder, Folder};
use crate::disk::directory::Directory;
use crate::disk::format::Format;
use crate::disk::log_writer::Job;
use crate::disk::snapshot_files::SnapshotFiles;
use crate::disk::{
    DirectoryIdentity, DiskOptions, OpenError, identity, log_storage, open_folder, small_files,
};
use crate::peers::Register;
use crate::peers::files::REGISTER;
use crate::storage::record::MachineState;
use crate::storage::space::Space;
use crate::storage::state::Cutter;

/// Describes the state with which a cluster begins.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FirstSnapshot {
    /// The entry after which the log begins.
    pub(crate) last: EntryId,
    /// A hash of the state and of `last`, which the founders compare.
    pub(crate) digest: u64,
    /// The length of what the machine has written.
    pub(crate) bytes: u64,
}

/// Creates the directory, unless it is complete already. `write` writes the snapshot, or returns `None` for
/// a cluster that begins empty. After an error or a crash, the next start begins again.
pub(crate) fn create<E: From<OpenError>>(
    path: &Path,
    options: DiskOptions,
    write: impl FnOnce(DirectoryIdentity, &mut dyn Write) -> Result<Option<FirstSnapshot>, E>,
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
    let Some(FirstSnapshot { last, digest, .. }) = write(own, &mut cutter)? else {
        return Ok(own.complete(&root, &log, configuration)?);
    };
    let kept = cutter.finish().and_then(|bytes| keep(&snapshots, MachineState { last, bytes }));
    kept.map_err(OpenError::io("write the first state to", path))?;

    let founders = configuration.members().collect();
    let register = Register::fresh_with_state(node, own.incarnation, founders, digest);
    let durable = Durable {
        hard_state: HardState { current_term: last.term, voted_for: None },
        log: Log::from_snapshot(Snapshot::new(last, configuration)),
    };

    log_storage::create_from(&log, Format { seed: own.incarnation }, durable)?;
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
