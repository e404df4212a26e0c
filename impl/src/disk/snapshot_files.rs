//! Stores the snapshots of the state machine: each chunk in a file of its own, and for each snapshot
//! a list of its chunks.
//!
//! The list is written last, when all chunks are durable. So a snapshot exists as a whole or not at
//! all, and snapshots share the chunks that they have in common.

use std::any::Any;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::mem::DropGuard;
use std::path::PathBuf;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, MutexGuard, mpsc};
use std::thread;

use quorate_spec::{EntryId, Index, Term};
use quorate_sync::FileIndex;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::disk::device::{DiskFile, DiskFolder};
use crate::disk::error::OpenError;
use crate::disk::format::{put, put_id};
use crate::disk::log_writer::Job;
use crate::runtime::background::{BYTES_PER_PAUSE, is_slow, pause};
use crate::storage::StorageError;
use crate::storage::chunks::{ChunkFiles, ChunkName, ChunkStore, SnapshotChunk};
use crate::storage::record::MachineState;
use crate::storage::space::Space;
use crate::storage::state::StateBytes;

/// The names of files that are still being written.
const UNFINISHED: &str = "list.part";
const UNFINISHED_CHUNK: &str = "chunk.part";

/// The snapshots of a node.
pub(crate) struct SnapshotFiles<D> {
    pub(super) disk: D,
    seed: u64,
    pub(super) space: Arc<Space>,
    /// Why the snapshot with which the log begins was not found.
    pub(super) loss: Option<(PathBuf, String)>,
    pub(crate) chunks: ChunkStore,
    states: FileIndex<SnapshotIndex>,
}

#[derive(Debug, Default)]
struct SnapshotIndex {
    /// The snapshots that the node has submitted, and the one that the log on the disk begins with.
    /// Their chunks stay on the disk for as long as they are here.
    held: BTreeMap<Index, MachineState>,
    /// The log begins after this entry, or will once the submitted writes are durable.
    base: Index,
    /// The log on the disk begins with this snapshot, and needs no earlier one.
    first_needed: Index,
    /// The durable snapshots. They are never abandoned, even if they are submitted again.
    written: BTreeSet<Index>,
}

impl<D: DiskFolder> SnapshotFiles<D> {
    /// Finds the snapshot that the log begins with, and deletes the lists of all others. Keeps all
    /// chunks, because a broken transfer may continue with them. A snapshot that lacks a file counts as
    /// [lost](StateBytes::lost): the node may get another one.
    pub(super) fn open(
        disk: D,
        seed: u64,
        base: EntryId,
        space: Arc<Space>,
    ) -> Result<SnapshotFiles<D>, OpenError> {
        let list = if base.index > Index::ZERO { Some(name(base)) } else { None };

        let mut present = Vec::new();
        for file in disk.list().map_err(OpenError::io("list", &disk.path("")))? {
            if let Some(chunk) = ChunkName::parse(&file) {
                present.push(chunk);
            } else if Some(&file) != list.as_ref() && is_ours(&file) {
                disk.remove(&file).map_err(OpenError::io("remove", &disk.path(&file)))?;
            }
        }

        let folder = ChunkFolder { disk: disk.clone(), space: Arc::clone(&space) };
        let mut snapshots = SnapshotFiles {
            disk,
            seed,
            space,
            loss: None,
            chunks: ChunkStore::on(Arc::new(folder), D::CHUNK, present),
            states: FileIndex::default(),
        };
        if list.is_some() {
            snapshots.recover(base)?;
        }
        Ok(snapshots)
    }

    /// Loads the snapshot that the log begins with, or notes its loss.
    fn recover(&mut self, base: EntryId) -> Result<(), OpenError> {
        let path = self.disk.path(&name(base));
        let bytes = match self.load(base) {
            Ok(bytes) => bytes,
            Err(error) if is_loss(&error) => {
                self.loss = Some((path.clone(), error.to_string()));
                StateBytes::lost(format!("{} is damaged: {error}", path.display()))
            }
            Err(error) => return Err(OpenError::io("read", &path)(error)),
        };

        self.hold(MachineState { last: base, bytes });
        self.begin_with(base.index);
        self.lock().written.insert(base.index);
        Ok(())
    }

    /// Makes a snapshot durable, and returns what to tell the log writer.
    pub(crate) fn keep(&self, state: MachineState) -> Job {
        let MachineState { last, bytes } = state;
        let Err(error) = self.write(last, &bytes) else { return Job::Kept(last) };

        let folder = self.disk.path("");
        let what = format!("the snapshot up to entry {} to {}", last.index, folder.display());
        let failure = StorageError::Disk { what, reason: error.to_string() };

        // The disk is full, or a chunk has vanished. The log is none the worse for that.
        let is_harmless = matches!(
            error.kind(),
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded | io::ErrorKind::NotFound
        );
        let mut states = self.lock();
        let is_needed = last.index == states.base || states.written.contains(&last.index);
        if !is_harmless || is_needed {
            return Job::Failed(failure);
        }

        // Frees the chunks for the log. The log writer refuses any write that needs this snapshot.
        states.held.remove(&last.index);
        drop((states, bytes));
        self.chunks.sweep();
        Job::Abandoned(last, failure)
    }

    /// Replaces a durable or abandoned snapshot by another one with the same last entry. A durable one stays whole
    /// until then. Returns what to tell the log writer.
    pub(super) fn rewrite(&self, state: MachineState) -> io::Result<Option<Job>> {
        if self.durable().iter().any(|it| it.last == state.last) {
            return self.write(state.last, &state.bytes).map(|()| None);
        }
        if state.last.index <= self.lock().base {
            return Ok(None);
        }

        self.hold(state.clone());
        match self.keep(state) {
            Job::Abandoned(_, why) | Job::Failed(why) => Err(io::Error::other(why)),
            kept => Ok(Some(kept)),
        }
    }

    /// The durable snapshots that a restart may need, the oldest first.
    pub(super) fn durable(&self) -> Vec<MachineState> {
        let states = self.lock();
        states.written.iter().filter_map(|index| states.held.get(index).cloned()).collect()
    }

    /// Compares the list of a durable snapshot with what it should be, and returns its length.
    pub(super) fn check_list(&self, last: EntryId) -> io::Result<u64> {
        self.states.check(|| {
            let Some(state) = self.durable().into_iter().find(|state| state.last == last) else {
                return Ok(0);
            };

            let list = read_file(&self.disk, &name(last))?;
            if list != self.list_of(last, state.bytes.chunks()) {
                return Err(damaged("it is not the list of a whole snapshot"));
            }
            Ok(list.len() as u64)
        })
    }

    /// The chunks that have a file.
    pub(super) fn present(&self) -> io::Result<BTreeSet<ChunkName>> {
        Ok(self.disk.list()?.iter().filter_map(|file| ChunkName::parse(file)).collect())
    }

    /// Copies the chunks that are not in this directory yet, and writes the list.
    fn write(&self, last: EntryId, bytes: &StateBytes) -> io::Result<()> {
        let chunks = self.chunks.adopt(bytes)?;

        // Each chunk was read when it became part of the snapshot, but that may be hours ago.
        let present = self.present()?;
        if let Some(gone) = chunks.iter().find(|chunk| !present.contains(&chunk.name)) {
            let what = format!("its chunk {} is missing", gone.name);
            return Err(io::Error::new(io::ErrorKind::NotFound, what));
        }

        let save = || self.save(last, &chunks).map(|()| chunks);
        let first_needed = self.states.write(save, |states, chunks| {
            states.written.insert(last.index);
            // The log may have gone on, or may have got another snapshot at this index.
            let held = states.held.get_mut(&last.index).filter(|held| held.last == last);
            if let Some(held) = held {
                held.bytes = StateBytes::of(chunks);
            }
            states.first_needed
        })?;

        self.remove_lists_before(first_needed);
        self.chunks.sweep();
        Ok(())
    }

    fn remove_lists_before(&self, first_needed: Index) {
        for name in self.disk.list().unwrap_or_default() {
            if index_of(&name).is_some_and(|index| index < first_needed) {
                // On an error, the next opening deletes the file.
                let _ = self.disk.remove(&name);
            }
        }
    }

    /// Holds a snapshot until the log on the disk begins with a later one.
    pub(super) fn hold(&self, state: MachineState) {
        self.lock().held.insert(state.last.index, state);
    }

    /// The log begins with the snapshot at `index`, or soon will.
    pub(super) fn begin_with(&self, index: Index) {
        self.lock().base = index;
    }

    /// The log on the disk begins with the snapshot at `index`.
    pub(super) fn obsolete_before(&self, index: Index) {
        let mut states = self.lock();
        states.first_needed = index;
        states.written.retain(|written| *written >= index);
        let needed = states.held.split_off(&index);
        let obsolete = std::mem::replace(&mut states.held, needed);
        drop((states, obsolete));

        self.space.has_garbage.store(true, Relaxed);
    }

    /// Looks up the snapshot with exactly this last entry.
    pub(crate) fn find(&self, last: EntryId) -> Option<MachineState> {
        let states = self.lock();
        if last.index < states.base {
            return None;
        }
        states.held.get(&last.index).filter(|state| state.last == last).cloned()
    }

    fn lock(&self) -> MutexGuard<'_, SnapshotIndex> {
        self.states.lock()
    }

    /// Writes the list of chunks. The snapshot is durable when this returns.
    fn save(&self, last: EntryId, chunks: &[Arc<SnapshotChunk>]) -> io::Result<()> {
        write_file(&self.disk, UNFINISHED, &name(last), &self.list_of(last, chunks))
    }

    fn list_of(&self, last: EntryId, chunks: &[Arc<SnapshotChunk>]) -> Vec<u8> {
        let mut list: Vec<u8> = chunks.iter().flat_map(|chunk| chunk.name.to_bytes()).collect();
        self.seal(&mut list, last);
        list
    }

    /// Reads the list of the snapshot's chunks, and looks for them. Their bytes are checked when they
    /// are read.
    fn load(&self, last: EntryId) -> io::Result<StateBytes> {
        let list = read_file(&self.disk, &name(last))?;
        let Some(length) = list.len().checked_sub(SEAL_LENGTH) else {
            return Err(damaged("the file is too short"));
        };
        let names = &list[..length];

        let mut sealed = names.to_vec();
        self.seal(&mut sealed, last);
        if sealed != list {
            return Err(damaged("its checksum does not match"));
        }

        let chunks = names.as_chunks().0.iter().map(|name| {
            let name = ChunkName::from_bytes(name);
            self.chunks.get(name).ok_or_else(|| damaged(format!("its chunk {name} is missing")))
        });
        Ok(StateBytes::of(chunks.collect::<io::Result<_>>()?))
    }

    /// Ends a list with the snapshot's last entry and a checksum.
    fn seal(&self, list: &mut Vec<u8>, last: EntryId) {
        put_id(list, last);
        put(list, xxh3_64_with_seed(list, self.seed));
    }
}

/// The length of the end of a list.
const SEAL_LENGTH: usize = 24;

/// The chunks of a node, each in a file.
struct ChunkFolder<D> {
    disk: D,
    space: Arc<Space>,
}

impl<D: DiskFolder> ChunkFiles for ChunkFolder<D> {
    fn write(&self, name: ChunkName, bytes: &[u8], before: u64) -> io::Result<()> {
        if !self.disk.has_room_for_snapshot(before) {
            let what = "the rest of the disk is reserved for the log";
            return Err(io::Error::new(io::ErrorKind::StorageFull, what));
        }

        let written = write_file(&self.disk, UNFINISHED_CHUNK, &name.to_string(), bytes);
        self.space.note(self.disk.usage());
        written
    }

    fn read(&self, name: ChunkName) -> io::Result<Vec<u8>> {
        read_file(&self.disk, &name.to_string())
    }

    fn remove(&self, name: ChunkName) {
        // A file that stays is found by the next opening.
        let _ = self.disk.remove(&name.to_string());
        self.space.note(self.disk.usage());
    }
}

/// A file is synced after this many bytes, so that a sync of the log never waits for more of them.
const BYTES_PER_SYNC: usize = 128 << 10;

/// Writes a file under a temporary name, syncs it, reads it back, and gives it its name. A power loss meanwhile
/// may take the file away, but never a part of it.
fn write_file(disk: &impl DiskFolder, temporary: &str, name: &str, bytes: &[u8]) -> io::Result<()> {
    let write = || {
        let file = disk.create(temporary)?;
        for (piece, at) in bytes.chunks(BYTES_PER_SYNC).zip((0..).step_by(BYTES_PER_SYNC)) {
            file.write_at(at, piece)?;
            file.sync()?;
            pause();
        }

        if read_whole(&file)? != bytes {
            return Err(damaged("the disk returns other bytes than it was given: check the disk"));
        }

        disk.rename(temporary, name)?;
        // Otherwise a transfer would repeat many chunks after a power loss.
        disk.sync_names()
    };

    // Gives the room back, because the disk may be full.
    write().inspect_err(|_| drop(disk.remove(temporary)))
}

fn read_file(disk: &impl DiskFolder, name: &str) -> io::Result<Vec<u8>> {
    read_whole(&disk.open(name)?)
}

/// Reads from the disk itself, and not what the system remembers of the file.
fn read_whole(file: &impl DiskFile) -> io::Result<Vec<u8>> {
    let _ = file.uncache();
    let mut bytes = vec![0; usize::try_from(file.length()?).map_err(io::Error::other)?];
    if is_slow() {
        file.stop_reading_ahead();
    }

    let mut read = 0;
    for piece in bytes.chunks_mut(BYTES_PER_PAUSE) {
        read += file.read_at(read as u64, piece)?;
        pause();
    }
    bytes.truncate(read);

    // An error concerns only the speed.
    let _ = file.uncache();
    Ok(bytes)
}

/// Makes snapshots durable one after the other, and reports each to the log writer. The order of the
/// fields is the order in which they are dropped: the directory can be opened again once the last
/// `_busy` is gone.
pub(crate) struct StateWriter<D> {
    pub(crate) snapshots: Arc<SnapshotFiles<D>>,
    pub(crate) queue: mpsc::Receiver<MachineState>,
    pub(super) _directory: Arc<dyn Any + Send + Sync>,
    pub(crate) jobs: quorate_sync::Sender<Job>,
    pub(super) _busy: tokio::sync::mpsc::Sender<!>,
}

impl<D: DiskFolder> StateWriter<D> {
    /// Writes until the storage is closed, or until the log writer has ended.
    pub(crate) fn run(self) {
        // Otherwise a write that needs a snapshot would wait for ever after a panic of this thread.
        let _alarm = DropGuard::new(&self.jobs, |jobs| {
            if thread::panicking() {
                // If the log writer has ended too, the node already knows.
                let _ = jobs.send(Job::Failed(StorageError::WriterGone));
            }
        });

        while let Ok(state) = self.queue.recv() {
            #[cfg(test)]
            assert_ne!(state.last.index, super::panics::PLANTED, "planted");
            if self.jobs.send(self.snapshots.keep(state)).is_err() {
                return;
            }
        }
    }
}

impl<D> Drop for StateWriter<D> {
    fn drop(&mut self) {
        // Another process may open the directory soon.
        self.snapshots.chunks.close();
    }
}

/// The name of the list of a snapshot's chunks.
pub(super) fn name(last: EntryId) -> String {
    format!("{:020}-{}", last.index.0, last.term.0)
}

/// The last entry of the snapshot whose list has this name.
pub(super) fn last_of(file: &str) -> Option<EntryId> {
    let term = Term(file.split_once('-')?.1.parse().ok()?);
    Some(EntryId { term, index: index_of(file)? })
}

/// Whether another start would not find the snapshot either. A missing permission, for example, is no loss.
pub(super) fn is_loss(error: &io::Error) -> bool {
    const EIO: i32 = 5;
    let is_unreadable = cfg!(unix) && error.raw_os_error() == Some(EIO);
    is_unreadable || matches!(error.kind(), io::ErrorKind::InvalidData | io::ErrorKind::NotFound)
}

fn damaged(what: impl Into<String>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, what.into())
}

/// Whether this is a list or an unfinished file. A volume may add files of its own to any folder.
fn is_ours(name: &str) -> bool {
    index_of(name).is_some() || [UNFINISHED, UNFINISHED_CHUNK].contains(&name)
}

fn index_of(name: &str) -> Option<Index> {
    let (index, _) = name.split_once('-').filter(|(index, _)| index.len() == 20)?;
    index.parse().ok().map(Index)
}
