//! What the scrub and the repairs need of a storage that has files.

use std::io;
use std::sync::Arc;

use quorate_spec::{EntryId, Index};

use crate::storage::chunks::ChunkName;
use crate::storage::record::MachineState;
use crate::storage::space::Space;

/// The files that a restart would need. All methods but [`space`](Self::space) may wait for the disk.
pub(crate) trait StoredFiles: Send + Sync {
    fn space(&self) -> Arc<Space>;

    /// Asks the disk for its free space.
    fn measure(&self);

    /// All files, or only those that are quick to check: the small ones, and the missing ones.
    fn list(&self, only_quick: bool) -> Vec<StoredFile>;

    /// Reads and checks about one chunk's worth of a file, from this offset on. A file that the node no
    /// longer needs counts as whole.
    fn check(&self, file: &StoredFile, from: u32) -> Result<CheckedPiece, FileDamage>;

    /// Repairs a damaged file as far as the storage can. Returns what the node has to do.
    fn repair(&self, file: &StoredFile) -> Option<Remedy>;

    /// Replaces the durable or abandoned snapshot with the same last entry by this one.
    fn rewrite(&self, state: MachineState) -> io::Result<()>;
}

/// A file that a restart would need.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum StoredFile {
    /// One of the small files beside the log.
    Text(String),
    Mark,
    Segment(u32),
    /// The list of a snapshot's chunks.
    List(EntryId),
    Chunk(ChunkName),
}

/// A piece of a file that is whole.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct CheckedPiece {
    pub(crate) bytes: u64,
    /// Where the next piece begins.
    pub(crate) next: Option<u32>,
}

/// Why a file is not whole.
#[derive(Debug)]
pub(crate) struct FileDamage {
    pub(crate) path: std::path::PathBuf,
    pub(crate) error: io::Error,
}

/// A repair that needs the state machine.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Remedy {
    /// Replace the snapshot up to this entry.
    Snapshot(Index),
    /// Compact all entries that the log has now.
    Compaction,
}

/// Whether an error of a read says something about the file. A lack of memory or of file descriptors does not.
pub(crate) fn is_damage(error: &io::Error) -> bool {
    const ENFILE: i32 = 23;
    const EMFILE: i32 = 24;
    let lacks_memory = error.kind() == io::ErrorKind::OutOfMemory;
    let lacks_descriptors = cfg!(unix) && matches!(error.raw_os_error(), Some(ENFILE | EMFILE));
    !lacks_memory && !lacks_descriptors
}
