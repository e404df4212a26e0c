//! Stores a node's log on a real disk: a write-ahead log, and snapshots in chunks beside it.
//!
//! ```text
//!  owner ── submit ──▶ RecentEntries ─▶ queue ─▶ LogWriter ──▶ LogEnd: one write, one sync
//!    │                                    ▲          ├───────▶ DurableMarker: that group is durable
//!    ├───── keep ────▶ SnapshotFiles ─▶ synced files ├───────▶ RecordPlaces: where the entries are
//!    ├───── read ────▶ RecentEntries, or away        └───────▶ WriteProgress
//!    └──── fetch ────▶ a thread that may wait ─▶ RecordPlaces ─▶ the log
//! ```
//!
//! `docs/internals/log-format.md` describes the files, and which damage is detected.
//!
//! **Undetected damage.** After a power failure, the mark may be an older one. If the very end of
//! the log has rotted since, it looks like a part that the crash tore, although it was
//! acknowledged. Only peers detect an [old copy](crate::Handle::old_copies) of a directory.
//! Never restore a directory from a backup: the copy has forgotten votes.

pub(crate) mod background_reads;
pub(crate) mod device;
mod direct_writes;
mod directory;
mod durable_marker;
mod error;
pub(crate) mod first_snapshot;
pub(crate) mod format;
mod identity;
pub(crate) mod log_storage;
pub(crate) mod log_writer;
pub(crate) mod origin;
#[cfg(test)]
mod panics;
pub(crate) mod partial_file;
mod read_only;
mod recent_entries;
mod recovery;
#[cfg(test)]
mod register_tests;
pub(crate) mod remains;
#[cfg(unix)]
mod removed_files;
mod scrubbed_files;
mod segments;
pub(crate) mod small_files;
pub(crate) mod snapshot_files;
mod volume;
mod zeroed_spare;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread;

use quorate_spec::{Configuration, Durable, EntryId, Index, NodeId, Persist};
use tokio::sync::watch;
use tracing::{info, info_span};

pub use self::error::OpenError;
pub use self::identity::DirectoryIdentity;
pub use self::remains::has_member;
pub use self::small_files::forget;
pub use crate::peers::{DirectoryId, Register};

use self::device::Folder;
use self::directory::Directory;
use self::format::Format;
use self::log_storage::LogStorage;
use crate::peers::files::SETTINGS;
use crate::peers::register::OnDisk;
use crate::peers::settings::Settings;
use crate::storage::chunks::ChunkStore;
use crate::storage::record::{MachineState, Record};
use crate::storage::{FetchFuture, Lookup, Storage, Stretch, WriteProgress};
use crate::telemetry::syncs::Syncs;

/// The owner of a directory, and how much of it is kept in memory.
#[derive(Clone, Debug)]
pub struct DiskOptions {
    /// The cluster, as a number that its operator chose once.
    pub cluster: u64,
    /// The node.
    pub node: NodeId,
    /// The first configuration of a new directory: the first members of the cluster, or nobody if
    /// the node joins later.
    ///
    /// Give the [`register`](DiskStorage::register) to the node's
    /// [`TcpTransport`](crate::tcp::TcpTransport). The transport then lets the node take part once
    /// all first members have confirmed each other. With any other transport, create the directory with
    /// [`Builder::create_directory`](crate::Builder::create_directory).
    pub configuration: Configuration,
    /// The latest entries stay in memory up to this many bytes, while a peer or the state machine lacks them.
    /// Entries that are not durable yet always stay.
    pub recent_bytes: usize,
}

impl DiskOptions {
    /// The options for this node's directory, with memory limits that suit most machines.
    #[must_use]
    pub fn new(cluster: u64, node: NodeId, configuration: Configuration) -> DiskOptions {
        DiskOptions { cluster, node, configuration, recent_bytes: 64 << 20 }
    }
}

/// A storage on a real disk, with its directory open.
pub struct DiskStorage {
    path: PathBuf,
    identity: DirectoryIdentity,
    register: Register,
    log: LogStorage<Folder>,
}

/// Keeps other processes out of the directory. The order of the fields is the order in which they are
/// dropped: another process may open the directory once it is unlocked.
struct OpenDirectory {
    _register: OnDisk,
    _directory: Directory,
}

impl DiskStorage {
    /// Opens the directory of a node, or creates it. Reads the whole log.
    ///
    /// # Errors
    /// [`OpenError`] says what is wrong with the directory, and what to do next.
    pub fn open(path: impl AsRef<Path>, options: DiskOptions) -> Result<DiskStorage, OpenError> {
        DiskStorage::open_as(path, options, None)
    }

    /// Like [`open`](Self::open), but also accepts a directory that has lost files of its snapshot. A node that
    /// starts on it asks its peers for a snapshot. [`TcpNode::open`](crate::TcpNode::open) uses this.
    ///
    /// # Errors
    /// [`OpenError`] says what else is wrong with the directory, and what to do next.
    pub fn open_repairable(
        path: impl AsRef<Path>,
        options: DiskOptions,
    ) -> Result<DiskStorage, OpenError> {
        DiskStorage::open_with(path, options, None, false)
    }

    /// Like [`open`](Self::open), but a new directory gets this id. It is for `quorate-upgrade`, which
    /// then copies the votes and the log. Any other use lets a node vote twice.
    #[doc(hidden)]
    pub fn open_as(
        path: impl AsRef<Path>,
        options: DiskOptions,
        id: Option<DirectoryId>,
    ) -> Result<DiskStorage, OpenError> {
        DiskStorage::open_with(path, options, id, true)
    }

    fn open_with(
        path: impl AsRef<Path>,
        options: DiskOptions,
        id: Option<DirectoryId>,
        needs_snapshot: bool,
    ) -> Result<DiskStorage, OpenError> {
        let DiskOptions { cluster, node, configuration, recent_bytes } = options;
        let path = path.as_ref();
        let _within = info_span!("open", %node, directory = %path.display()).entered();

        let directory = Directory::open(path, cluster, node, id)?;
        let Directory { identity, is_new, .. } = directory;
        if !is_new && !directory.log().is_dir() {
            directory::refuse_inaccessible(&directory.log())?;
            return Err(OpenError::damaged(&directory.log(), "it is missing"));
        }

        let log_folder = open_folder(&directory.log())?;
        let states_folder = open_folder(&directory.states())?;
        if is_new {
            identity.complete(&directory.root(), &log_folder, configuration)?;
        }

        let texts = small_files::TextFiles::new(directory.root(), &identity);
        let register = texts.open_register(&identity)?;

        let format = Format { seed: identity.incarnation };
        let opened =
            log_storage::read(&log_folder, states_folder, format, recent_bytes)?.with(texts);
        if needs_snapshot {
            opened.require_snapshot()?;
        }

        let held = OpenDirectory { _register: OnDisk(register.clone()), _directory: directory };
        let (log, (log_writer, state_writer)) = opened.start(Arc::new(held));
        report_opened(&log.recovered);
        register.follow_log(&log.recovered.log);

        spawn("quorate-log", move || log_writer.run())
            .and_then(|()| spawn("quorate-states", move || state_writer.run()))
            .map_err(OpenError::io("start a thread for", path))?;
        Ok(DiskStorage { path: path.to_path_buf(), identity, register, log })
    }

    /// Whether there is a complete directory of any node at this path. If its creation was
    /// interrupted, the next start creates it again. The answer is also `false` if this process may
    /// not look into the directory, so it is no reason to delete anything.
    #[must_use]
    pub fn is_at(path: impl AsRef<Path>) -> bool {
        directory::exists(path.as_ref())
    }

    /// Whether the creation of a directory at this path was interrupted.
    pub(crate) fn is_unfinished_at(path: impl AsRef<Path>) -> bool {
        directory::is_unfinished(path.as_ref())
    }

    /// Fails if there are the files of a node at this path, but its identity is gone or out of reach.
    pub(crate) fn refuse_lost_identity(path: &Path) -> Result<(), OpenError> {
        directory::refuse_lost_identity(path)
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// The owner of the directory.
    #[must_use]
    pub fn identity(&self) -> DirectoryIdentity {
        self.identity
    }

    /// The directories of the nodes that this node has met. Give this register to the node's
    /// transport, which adds new ones.
    #[must_use]
    pub fn register(&self) -> Register {
        self.register.clone()
    }
}

/// Opens a folder of the directory, or creates it.
fn open_folder(path: &Path) -> Result<Folder, OpenError> {
    Folder::open(path).map_err(OpenError::io("create", path))
}

fn report_opened(Durable { hard_state, log }: &Durable) {
    let first = log.base().index.next().0;
    let last = log.last().index.0;
    info!(term = hard_state.current_term.0, first, last, "opened the log");
}

fn spawn(name: &str, work: impl FnOnce() + Send + 'static) -> io::Result<()> {
    thread::Builder::new().name(name.to_owned()).spawn(work).map(drop)
}

impl Storage for DiskStorage {
    fn recovered(&self) -> Durable {
        self.log.recovered()
    }

    fn chunks(&self) -> ChunkStore {
        self.log.chunks()
    }

    fn progress(&self) -> watch::Receiver<WriteProgress> {
        self.log.progress()
    }

    fn submit(&mut self, persist: Persist, records: Vec<Record>) {
        self.log.submit(persist, records);
    }

    fn keep(&mut self, state: MachineState) {
        self.log.keep(state);
    }

    fn state(&self, last: EntryId) -> Option<MachineState> {
        self.log.state(last)
    }

    fn read(&self, id: EntryId) -> Lookup<Record> {
        self.log.read(id)
    }

    fn fetch(&self, stretch: Stretch) -> FetchFuture {
        self.log.fetch(stretch)
    }

    fn passed_on(&mut self, last: Index) {
        self.log.passed_on(last);
    }

    fn syncs(&self) -> Syncs {
        self.log.syncs()
    }

    fn saved_settings(&self) -> Option<String> {
        self.register().saved_settings().map(Settings::print)
    }

    fn save_settings(&self, settings: &str) -> io::Result<()> {
        self.register().save(SETTINGS, settings).map_err(io::Error::other)
    }

    async fn close(self) {
        self.log.close().await;
    }
}
