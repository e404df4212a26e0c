//! Stores snapshots in chunks. A chunk is named after its bytes, so a chunk that several snapshots
//! have in common is stored once, and a node requests only the chunks that it lacks.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;
use std::io;
use std::sync::atomic::Ordering;
use std::sync::{Arc, MutexGuard, OnceLock, Weak};
use std::time::{Duration, Instant};

use blake3::{Hash, Hasher, OUT_LEN};
use quorate_spec::EntryId;
use quorate_sync::SharedFiles;
use serde::{Deserialize, Serialize};
use tracing::warn;

use crate::runtime::background::{BYTES_PER_PAUSE, pause};
use crate::runtime::lock::{PlainLock, PlainNumber, lock};
use crate::runtime::safeguards::Safeguard;
use crate::storage::state::StateBytes;
use crate::storage::stored_files::StoredFiles;

/// The mean length of a chunk in bytes. All but the last one of a snapshot have at least half of it, and
/// none has more than twice.
pub(crate) const MEAN_LENGTH: usize = 1 << 20;

/// How long the chunks of a broken transfer stay, unless the transport sets another time.
pub(crate) const DEFAULT_PATIENCE: Duration = Duration::from_secs(10 * 60);

/// The length of a stored name in bytes.
const NAME_LENGTH: usize = OUT_LEN + 4;

/// The name of a chunk: the hash of its bytes, and their number.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct ChunkName {
    hash: [u8; OUT_LEN],
    pub(crate) length: u32,
}

impl ChunkName {
    pub(crate) fn of(bytes: &[u8]) -> ChunkName {
        let mut hasher = Hasher::new();
        for piece in bytes.chunks(BYTES_PER_PAUSE) {
            hasher.update(piece);
            pause();
        }
        ChunkName { hash: hasher.finalize().into(), length: bytes.len() as u32 }
    }

    /// The name as it is stored on the disk.
    pub(crate) fn to_bytes(self) -> [u8; NAME_LENGTH] {
        let mut bytes = [0; NAME_LENGTH];
        let (hash, length) = bytes.split_at_mut(OUT_LEN);
        hash.copy_from_slice(&self.hash);
        length.copy_from_slice(&self.length.to_le_bytes());
        bytes
    }

    /// Reads the name of a chunk's file.
    pub(crate) fn parse(file: &str) -> Option<ChunkName> {
        let (hash, length) = file.split_once('-')?;
        Some(ChunkName { hash: Hash::from_hex(hash).ok()?.into(), length: length.parse().ok()? })
    }

    pub(crate) fn from_bytes(bytes: &[u8; NAME_LENGTH]) -> ChunkName {
        let [hash @ .., a, b, c, d] = *bytes;
        ChunkName { hash, length: u32::from_le_bytes([a, b, c, d]) }
    }
}

/// As in the name of the chunk's file. [`ChunkName::parse`] reads it.
impl fmt::Display for ChunkName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", Hash::from(self.hash), self.length)
    }
}

impl fmt::Debug for ChunkName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self}")
    }
}

/// A part of a snapshot.
pub(crate) struct SnapshotChunk {
    pub(crate) name: ChunkName,
    location: Location,
}

enum Location {
    Memory(Vec<u8>),
    Disk {
        files: Arc<dyn ChunkFiles>,
        /// Whether the file had the right bytes when it was last written or read.
        /// `None` if nobody has done that since the node started.
        was_intact: PlainLock<Option<bool>>,
    },
    /// Stands for a snapshot whose files are lost, for this reason.
    Lost(String),
}

impl Location {
    fn on_disk(files: &Arc<dyn ChunkFiles>, was_intact: Option<bool>) -> Location {
        Location::Disk { files: Arc::clone(files), was_intact: PlainLock::new(was_intact) }
    }
}

/// The files of the chunks.
pub(crate) trait ChunkFiles: Send + Sync {
    /// Writes a file, for a snapshot that has written `before` bytes already. The file is durable when
    /// this returns.
    fn write(&self, name: ChunkName, bytes: &[u8], before: u64) -> io::Result<()>;

    fn read(&self, name: ChunkName) -> io::Result<Vec<u8>>;

    fn remove(&self, name: ChunkName);
}

impl SnapshotChunk {
    /// A chunk that nobody can read.
    pub(crate) fn lost(why: String) -> SnapshotChunk {
        SnapshotChunk {
            name: ChunkName { hash: [0; OUT_LEN], length: 1 },
            location: Location::Lost(why),
        }
    }

    /// Reads the bytes, and checks them.
    pub(crate) fn read(&self) -> io::Result<Cow<'_, [u8]>> {
        let (files, was_intact) = match &self.location {
            Location::Memory(bytes) => return Ok(Cow::Borrowed(bytes)),
            Location::Disk { files, was_intact } => (files, was_intact),
            Location::Lost(why) => {
                return Err(io::Error::new(io::ErrorKind::InvalidData, why.clone()));
            }
        };

        let read = files.read(self.name);
        let is_right = read.as_ref().is_ok_and(|bytes| ChunkName::of(bytes) == self.name);
        *lock(was_intact) = Some(is_right);

        match read {
            Ok(_) if !is_right => {
                let what =
                    format!("chunk {} of the snapshot is damaged: check the disk", self.name);
                Err(io::Error::new(io::ErrorKind::InvalidData, what))
            }
            read => read.map(Cow::Owned),
        }
    }

    pub(super) fn is_in_memory(&self) -> bool {
        matches!(self.location, Location::Memory(_))
    }

    /// Whether the bytes are right. Reads them if nobody has done it since the node started.
    fn is_intact(&self) -> bool {
        self.was_intact() == Some(true) || self.read().is_ok()
    }

    /// Whether a new snapshot may contain this stored chunk.
    fn can_be_reused(&self) -> bool {
        if Safeguard::ChecksReusedChunks.is_on() { self.read().is_ok() } else { self.is_intact() }
    }

    fn was_intact(&self) -> Option<bool> {
        match &self.location {
            Location::Memory(_) => Some(true),
            Location::Disk { was_intact, .. } => *lock(was_intact),
            Location::Lost(_) => Some(false),
        }
    }
}

/// Where a node stores its snapshots, and those that it receives. Clones share the same store. The
/// default one is in memory.
///
/// A chunk stays for as long as a snapshot contains it. Chunks of a broken transfer stay for
/// [`NetLimits::snapshot_patience`](crate::tcp::NetLimits::snapshot_patience).
#[derive(Clone)]
pub struct ChunkStore(Arc<ChunkStoreState>);

struct ChunkStoreState {
    /// None if the chunks are in memory.
    files: Option<Arc<dyn ChunkFiles>>,
    mean: usize,
    /// May wait for the disk, so the task that owns the node never uses it.
    known: SharedFiles<ChunkName, SnapshotChunk>,
    chunks: PlainLock<Chunks>,
    /// The bytes of all chunks, unused ones too.
    bytes: PlainNumber,
    /// How many damaged files were replaced that nobody had found before.
    healed: PlainNumber,
    /// All files of the storage that owns this store.
    owner: OnceLock<Weak<dyn StoredFiles>>,
}

/// The chunks that stay for the sake of transfers.
struct Chunks {
    /// The latest offer. A broken transfer continues with its chunks.
    latest: OfferedChunks,
    /// The previous offer. The next snapshot usually shares most of its chunks.
    previous: OfferedChunks,
    /// When a transfer last stored a chunk or looked for one.
    last_use: Instant,
    /// How long after `last_use` the offered chunks stay.
    patience: Duration,
}

/// The stored chunks of a snapshot that a leader has offered.
#[derive(Default)]
struct OfferedChunks {
    /// The snapshot's last entry. None for the chunks that were on the disk at the start.
    last: Option<EntryId>,
    chunks: BTreeMap<ChunkName, Arc<SnapshotChunk>>,
}

impl Default for ChunkStore {
    fn default() -> ChunkStore {
        ChunkStore::in_memory(MEAN_LENGTH)
    }
}

impl ChunkStore {
    /// A store in memory, with chunks of this mean length.
    pub(crate) fn in_memory(mean: usize) -> ChunkStore {
        ChunkStore::new(None, mean, Vec::new())
    }

    /// A store in these files, which has the chunks `there` already.
    pub(crate) fn on(files: Arc<dyn ChunkFiles>, mean: usize, there: Vec<ChunkName>) -> ChunkStore {
        ChunkStore::new(Some(files), mean, there)
    }

    fn new(files: Option<Arc<dyn ChunkFiles>>, mean: usize, there: Vec<ChunkName>) -> ChunkStore {
        let mut found = BTreeMap::new();
        if let Some(files) = &files {
            for name in there {
                let location = Location::on_disk(files, None);
                found.insert(name, Arc::new(SnapshotChunk { name, location }));
            }
        }

        let bytes = found.keys().map(|name| u64::from(name.length)).sum::<u64>().into();
        let known = SharedFiles::new(&found);
        let chunks = Chunks {
            latest: OfferedChunks { last: None, chunks: found },
            previous: OfferedChunks::default(),
            last_use: Instant::now(),
            patience: DEFAULT_PATIENCE,
        };
        ChunkStore(Arc::new(ChunkStoreState {
            files,
            mean,
            known,
            chunks: PlainLock::new(chunks),
            bytes,
            healed: PlainNumber::new(0),
            owner: OnceLock::new(),
        }))
    }

    /// The mean length of a chunk in bytes.
    pub(crate) fn mean(&self) -> usize {
        self.0.mean
    }

    /// The bytes of all chunks, unused ones too.
    pub(crate) fn bytes(&self) -> u64 {
        self.0.bytes.load(Ordering::Relaxed)
    }

    /// How many damaged files [`put`](Self::put) has found and replaced since the last call.
    pub(crate) fn take_healed(&self) -> u64 {
        self.0.healed.swap(0, Ordering::Relaxed)
    }

    /// The files of the storage that owns this store. A node finds them here, because a storage that wraps
    /// another one passes its store on.
    pub(crate) fn owner(&self) -> Option<Weak<dyn StoredFiles>> {
        self.0.owner.get().cloned()
    }

    pub(crate) fn set_owner(&self, owner: Weak<dyn StoredFiles>) {
        let _ = self.0.owner.set(owner);
    }

    /// Sets how long the chunks of a broken transfer stay.
    pub(crate) fn set_patience(&self, patience: Duration) {
        self.lock().patience = patience;
    }

    /// The chunk with this name. Its bytes may be damaged.
    pub(crate) fn get(&self, name: ChunkName) -> Option<Arc<SnapshotChunk>> {
        self.0.known.get(name)
    }

    /// Stores a chunk of a snapshot that has written `before` bytes already. Returns whether the chunk is
    /// new. A stored chunk is read first, because its file may have rotted since its last use.
    ///
    /// # Errors
    /// The disk is full or faulty. [`BrokenPipe`](io::ErrorKind::BrokenPipe) if the node has stopped.
    pub(crate) fn put(&self, bytes: &[u8], before: u64) -> io::Result<(Arc<SnapshotChunk>, bool)> {
        let name = ChunkName::of(bytes);
        let stored = self.get(name);
        let was_damaged = stored.as_ref().is_some_and(|chunk| chunk.was_intact() == Some(false));
        if let Some(chunk) = &stored
            && chunk.can_be_reused()
        {
            return Ok((Arc::clone(chunk), false));
        }

        let chunk = self.write(name, bytes, before)?;

        // If the file replaces a damaged one, every snapshot that has the chunk is whole again.
        if let Location::Disk { was_intact, .. } = &chunk.location {
            *lock(was_intact) = Some(true);
        }
        if stored.is_some() && !was_damaged {
            warn!(chunk = %name, "a file of the snapshot was damaged, and is repaired: check the disk");
            self.0.healed.fetch_add(1, Ordering::Relaxed);
        }
        Ok((chunk, true))
    }

    /// Writes a chunk that is new or damaged.
    fn write(&self, name: ChunkName, bytes: &[u8], before: u64) -> io::Result<Arc<SnapshotChunk>> {
        self.0.known.put(name, |is_new| {
            let location = match &self.0.files {
                None => Location::Memory(bytes.to_vec()),
                Some(files) => {
                    files.write(name, bytes, before)?;
                    Location::on_disk(files, Some(true))
                }
            };
            if is_new {
                self.0.bytes.fetch_add(name.length.into(), Ordering::Relaxed);
            }
            Ok(SnapshotChunk { name, location })
        })
    }

    /// The snapshot's chunks in this store. Copies the chunks that the store lacks.
    ///
    /// # Errors
    /// A chunk cannot be read, or cannot be stored.
    pub(crate) fn adopt(&self, state: &StateBytes) -> io::Result<Vec<Arc<SnapshotChunk>>> {
        let chunks = state.chunks().iter().map(|chunk| match self.get(chunk.name) {
            Some(known) if Arc::ptr_eq(&known, chunk) && known.is_intact() => Ok(known),
            _ => Ok(self.put(&chunk.read()?, 0)?.0),
        });
        chunks.collect()
    }

    /// A transfer of the snapshot up to `last` begins or continues. Only the chunks of this snapshot and
    /// of the previous one stay, or a slow node would collect every snapshot that it was offered.
    pub(crate) fn offer(&self, last: EntryId) {
        let Chunks { latest, previous, last_use, .. } = &mut *self.lock();
        *last_use = Instant::now();
        if latest.last == Some(last) {
            return;
        }

        if previous.last == Some(last) {
            std::mem::swap(latest, previous);
        } else if !latest.chunks.is_empty() {
            *previous = std::mem::take(latest);
        }
        latest.last = Some(last);
    }

    /// The chunk with this name, if the transfer of the snapshot up to `last` can use it. A chunk of
    /// another snapshot is read first. If it has rotted, the node could not restore the new one.
    pub(crate) fn reusable(&self, name: ChunkName, last: EntryId) -> Option<Arc<SnapshotChunk>> {
        let chunk = self.get(name)?;
        let chunks = self.lock();
        let is_resumed =
            chunks.latest.last == Some(last) && chunks.latest.chunks.contains_key(&name);
        drop(chunks);

        let is_known_intact = is_resumed && chunk.is_intact();
        if is_known_intact || chunk.read().is_ok() { Some(chunk) } else { None }
    }

    /// Keeps a chunk for the next attempt, in case the transfer breaks.
    pub(crate) fn keep_resumable(&self, chunk: Arc<SnapshotChunk>) {
        let mut chunks = self.lock();
        chunks.latest.chunks.insert(chunk.name, chunk);
        chunks.last_use = Instant::now();
    }

    /// The node has got a snapshot whose transfer is complete. In memory, nothing else frees its chunks.
    pub(crate) fn delivered(&self) {
        if self.0.files.is_none() {
            self.lock().release_transfers();
        }
    }

    /// Removes the chunks of broken transfers at once, and all other unused chunks.
    pub(crate) fn abandon_transfers(&self) {
        self.lock().release_transfers();
        self.sweep();
    }

    /// Removes the chunks that no snapshot contains any more. The chunks of a broken transfer stay until
    /// no transfer has used the store for `patience`.
    pub(crate) fn sweep(&self) {
        let mut chunks = self.lock();
        if chunks.last_use.elapsed() >= chunks.patience {
            chunks.release_transfers();
        }
        drop(chunks);

        self.0.known.sweep(pause, |name| {
            self.0.bytes.fetch_sub(name.length.into(), Ordering::Relaxed);
            if let Some(files) = &self.0.files {
                files.remove(name);
            }
        });
    }

    /// Writes and removes no more files, because another process may use them from now on.
    pub(crate) fn close(&self) {
        self.0.known.close();
    }

    fn lock(&self) -> MutexGuard<'_, Chunks> {
        lock(&self.0.chunks)
    }
}

impl Chunks {
    fn release_transfers(&mut self) {
        self.latest.chunks.clear();
        self.previous.chunks.clear();
    }
}

impl fmt::Debug for ChunkStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let place = if self.0.files.is_some() { "on a disk" } else { "in memory" };
        write!(f, "ChunkStore({place}, {} bytes)", self.bytes())
    }
}

#[cfg(test)]
mod tests {
    use quorate_spec::{Index, Term};

    use super::*;

    /// Offers these snapshots in turn. Each may bring one chunk. Returns the chunks that stay.
    fn staying(offers: &[(u64, Option<u8>)]) -> Vec<u8> {
        let store = ChunkStore::default();
        for (index, byte) in offers {
            store.offer(EntryId { term: Term(1), index: Index(*index) });
            if let Some(byte) = byte {
                store.keep_resumable(store.put(&[*byte], 0).expect("memory has room").0);
            }
        }
        (0..10).filter(|byte| store.get(ChunkName::of(&[*byte])).is_some()).collect()
    }

    #[test]
    fn the_chunks_of_a_broken_transfer_stay_until_the_patience_ends() {
        let store = ChunkStore::default();
        store.set_patience(3 * DEFAULT_PATIENCE);
        store.keep_resumable(store.put(&[1], 0).expect("memory has room").0);
        for stays in [true, false] {
            store.lock().last_use -= 2 * DEFAULT_PATIENCE;
            store.sweep();
            assert_eq!(store.get(ChunkName::of(&[1])).is_some(), stays);
        }
    }

    #[test]
    fn the_chunks_of_the_last_two_transfers_stay() {
        assert_eq!(staying(&[(1, Some(1)), (2, Some(2)), (3, Some(3))]), [2, 3]);
        assert_eq!(staying(&[(1, Some(1)), (2, Some(2)), (1, Some(3))]), [1, 2, 3], "two leaders");
        assert_eq!(staying(&[(1, Some(1)), (2, None), (3, Some(3))]), [1, 3], "an empty attempt");
    }
}
