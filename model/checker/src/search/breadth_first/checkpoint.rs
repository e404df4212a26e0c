//! Saves a worker before each level, and restores it.
//!
//! | file in `worker-I` | content |
//! |---|---|
//! | `parts` | each server, message, history and budget, in the order of their numbers |
//! | `fingerprints`, `ways` | 12 bytes for each fingerprint that the worker owns, and 8 for each state's back pointer |
//! | `level-D` | the packed states at depth D |
//! | `manifest-D` | the counts before level D, and the length and checksum of each other file |
//!
//! The first three files only grow. A manifest gets its name once all that it describes is durable. A
//! worker keeps two manifests, because another worker may have ended before it wrote the later one.

use std::fs::{self, File, TryLockError};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::identity::Identity;
use super::run::Position;
use super::spool::{Extent, Spool, damaged, disk_error};
use super::store::Store;
use crate::search::resources::SearchError;
use crate::state_space::stepper::Parts;
use crate::state_space::stepper::portable::{PartReader, SavedParts};

const MANIFEST: &str = "manifest-";
const LEVEL: &str = "level-";

#[derive(Serialize, Deserialize)]
struct Manifest {
    identity: Identity,
    worker: usize,
    position: Position,
    /// The files `parts`, `fingerprints`, `ways` and `level-D`.
    extents: [Extent; 4],
}

/// One worker's directory, which no other process can open meanwhile.
pub(super) struct CheckpointDirectory {
    pub(super) path: PathBuf,
    identity: Identity,
    worker: usize,
    lock: File,
}

/// Closing does not suffice: a child process that another thread is starting may have a copy of the file.
impl Drop for CheckpointDirectory {
    fn drop(&mut self) {
        drop(self.lock.unlock());
    }
}

/// A directory whose files are open.
pub(super) struct Checkpoint {
    directory: CheckpointDirectory,
    parts: Spool,
    saved: SavedParts,
}

impl CheckpointDirectory {
    pub(super) fn lock(
        root: &Path,
        worker: usize,
        identity: Identity,
    ) -> Result<Self, SearchError> {
        let path = root.join(format!("worker-{worker}"));
        let refuse = |why: String| SearchError::Refused(format!("{} {why}", root.display()));
        let unusable =
            |error| refuse(format!("cannot hold a checkpoint: {error}; choose another directory"));

        fs::create_dir_all(&path).map_err(unusable)?;
        let lock = File::create(path.join("lock")).map_err(unusable)?;
        match lock.try_lock() {
            Ok(()) => Ok(CheckpointDirectory { path, identity, worker, lock }),
            Err(TryLockError::Error(error)) => Err(unusable(error)),
            Err(TryLockError::WouldBlock) => Err(refuse(
                "is in use by another check: stop it, or choose another directory".into(),
            )),
        }
    }

    fn file(&self, kind: &str, depth: usize) -> PathBuf {
        self.path.join(format!("{kind}{depth}"))
    }

    /// The depths that have a file of this kind.
    fn depths(&self, kind: &str) -> Result<Vec<usize>, SearchError> {
        let entries = fs::read_dir(&self.path).and_then(Iterator::collect::<io::Result<Vec<_>>>);
        let entries = entries.map_err(|error| disk_error(&self.path, &error))?;
        let depth = |it: &fs::DirEntry| it.file_name().to_str()?.strip_prefix(kind)?.parse().ok();
        Ok(entries.iter().filter_map(depth).collect())
    }

    /// The latest saved depth, if it belongs to this check.
    pub(super) fn latest(&self) -> Result<Option<usize>, SearchError> {
        let latest = self.depths(MANIFEST)?.into_iter().max();
        if latest.is_none() && self.depths(LEVEL)?.into_iter().any(|depth| depth > 0) {
            return Err(damaged(&self.path.join("manifest-*")));
        }
        latest.map(|depth| self.manifest(depth).map(|_| depth)).transpose()
    }

    fn manifest(&self, depth: usize) -> Result<Manifest, SearchError> {
        /// Another build may have other fields beside this one.
        #[derive(Deserialize)]
        struct Owner {
            identity: Identity,
        }

        let path = self.file(MANIFEST, depth);
        let text = fs::read_to_string(&path).map_err(|_| damaged(&path))?;
        let whole = text.split_once('\n').filter(|(sum, json)| *sum == checksum(json));
        let (_, json) = whole.ok_or_else(|| damaged(&path))?;

        let Owner { identity } = serde_json::from_str(json).map_err(|_| damaged(&path))?;
        if let Some(other) = self.identity.difference(&identity) {
            let root = self.path.parent().unwrap_or(&self.path).display();
            let advice = "run the command that wrote it, or choose another directory";
            return Err(SearchError::Refused(format!(
                "the checkpoint in {root} is of {other}: {advice}"
            )));
        }

        let manifest: Manifest = serde_json::from_str(json).map_err(|_| damaged(&path))?;
        if manifest.worker != self.worker {
            let path = self.path.display();
            let worker = manifest.worker;
            let why = format!("{path} has the files of worker {worker}: give each worker its own");
            return Err(SearchError::Refused(why));
        }
        Ok(manifest)
    }

    /// What the search was like before this depth.
    pub(super) fn position(&self, depth: usize) -> Result<Position, SearchError> {
        self.manifest(depth).map(|manifest| manifest.position)
    }

    /// Whether another worker has saved something beside this directory.
    pub(super) fn has_other_workers(&self) -> bool {
        let Some(root) = self.path.parent() else { return false };
        paths_with_prefix(root, "worker-")
            .filter(|worker| *worker != self.path)
            .any(|worker| paths_with_prefix(&worker, MANIFEST).next().is_some())
    }

    /// Writes the manifest to `draft`, and then renames it. So a crash leaves no partial manifest.
    fn write_manifest(&self, draft: &Path, depth: usize, json: &str) -> io::Result<()> {
        let mut file = File::create(draft)?;
        file.write_all(format!("{}\n{json}", checksum(json)).as_bytes())?;
        file.sync_all()?;

        // The level's name must be durable before a manifest refers to it.
        sync_directory(&self.path)?;
        fs::rename(draft, self.file(MANIFEST, depth))?;
        sync_directory(&self.path)
    }

    /// Removes the manifests, and then the levels, of the depths that `is_unused` accepts.
    fn remove(&self, is_unused: impl Fn(usize) -> bool) -> Result<(), SearchError> {
        for kind in [MANIFEST, LEVEL] {
            for depth in self.depths(kind)?.into_iter().filter(|depth| is_unused(*depth)) {
                let path = self.file(kind, depth);
                fs::remove_file(&path).map_err(|error| disk_error(&path, &error))?;
            }
        }
        Ok(())
    }

    /// Opens the files as they were before this depth, or empty. `parts` must have no numbers yet.
    /// The store then lacks only its set of fingerprints, which its journal lists.
    pub(super) fn open(
        self,
        depth: Option<usize>,
        store: &mut Store,
        parts: &mut Parts,
    ) -> Result<Checkpoint, SearchError> {
        let manifest = depth.map(|depth| self.manifest(depth)).transpose()?;
        let [of_parts, journal, back_pointers, level] =
            manifest.map(|it| it.extents).unwrap_or_default();

        self.remove(|other| Some(other) > depth)?;
        sync_directory(&self.path).map_err(|error| disk_error(&self.path, &error))?;

        let parts_path = self.path.join("parts");
        let mut described = Spool::open(&parts_path, of_parts)?;
        store.journal = Some(Spool::open(&self.path.join("fingerprints"), journal)?);
        store.back_pointers = Spool::open(&self.path.join("ways"), back_pointers)?;
        store.next = Spool::open(&self.file(LEVEL, depth.unwrap_or(0)), level)?;

        let mut blocks = described.reader();
        let mut reader = PartReader::default();
        while let Some(block) = blocks.block()? {
            reader.read(parts, &block).ok_or_else(|| damaged(&parts_path))?;
        }
        Ok(Checkpoint { directory: self, parts: described, saved: SavedParts::all(parts) })
    }
}

impl Checkpoint {
    /// An empty file for the level at this depth.
    pub(super) fn level(&self, depth: usize) -> Result<Spool, SearchError> {
        Spool::open(&self.directory.file(LEVEL, depth), Extent::default())
    }

    /// Saves a worker whose next level is complete.
    pub(super) fn save(
        &mut self,
        position: &Position,
        store: &mut Store,
        parts: &mut Parts,
    ) -> Result<(), SearchError> {
        while let block @ [_, ..] = self.saved.write_more(parts).as_slice() {
            self.parts.append_block(block)?;
        }
        let journal = store.journal.as_mut().expect("a checkpoint has a journal");
        let extents =
            [self.parts.sync()?, journal.sync()?, store.back_pointers.sync()?, store.next.sync()?];

        let directory = &self.directory;
        let depth = position.depth;
        let manifest = Manifest {
            identity: directory.identity.clone(),
            worker: directory.worker,
            position: position.clone(),
            extents,
        };

        let json = serde_json::to_string(&manifest).expect("every key is a string");
        let draft = directory.path.join("draft");
        directory
            .write_manifest(&draft, depth, &json)
            .map_err(|error| disk_error(&draft, &error))?;

        // The previous depth stays, because another worker may not have saved this one.
        directory.remove(|other| other + 1 < depth)
    }
}

/// The directory's entries whose names begin with `prefix`. An unreadable directory has none.
fn paths_with_prefix(directory: &Path, prefix: &str) -> impl Iterator<Item = PathBuf> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    entries
        .filter(move |entry| entry.file_name().to_string_lossy().starts_with(prefix))
        .map(|entry| entry.path())
}

fn checksum(text: &str) -> String {
    format!("{:08x}", crc32c::crc32c(text.as_bytes()))
}

/// Only Unix can open a directory as a file.
fn sync_directory(path: &Path) -> io::Result<()> {
    if cfg!(unix) { File::open(path)?.sync_all() } else { Ok(()) }
}
