//! Holds a snapshot as a list of chunks. Their bytes may be on the disk, so a snapshot can be much
//! larger than the memory.

use std::borrow::Cow;
use std::fmt;
use std::io::{self, Read, Write};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread;

use fastcdc::v2020::FastCDC;

use crate::runtime::background::{BYTES_PER_PAUSE, pause};
use crate::runtime::lock::PlainFlag;
use crate::storage::chunks::{ChunkName, ChunkStore, SnapshotChunk};

/// Snapshots with more bytes than this in memory are freed on another thread. It takes a while, and the last
/// owner may be the task that owns the node. Chunks on a disk are released at once, so the next sweep finds them.
const LARGE: u64 = 4 << 20;

/// All bytes of the snapshot of a state machine that has the state in its own store.
pub(crate) const STUB: [u8; 8] = *b"QSTORED1";

/// The bytes of a snapshot. Clones share them.
#[derive(Clone)]
pub struct StateBytes(Arc<ChunkList>);

struct ChunkList {
    chunks: Vec<Arc<SnapshotChunk>>,
    length: u64,
    damage: DamageReport,
}

/// Tells the driver that a reader could not read a snapshot. Unlike the snapshot, it keeps no chunk.
#[derive(Clone, Debug, Default)]
pub(crate) struct DamageReport(Arc<PlainFlag>);

impl DamageReport {
    pub(crate) fn report(&self) {
        self.0.store(true, Ordering::Relaxed);
    }

    pub(crate) fn is_reported(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}

impl StateBytes {
    pub(crate) fn of(chunks: Vec<Arc<SnapshotChunk>>) -> StateBytes {
        let length = chunks.iter().map(|chunk| u64::from(chunk.name.length)).sum();
        StateBytes(Arc::new(ChunkList { chunks, length, damage: DamageReport::default() }))
    }

    /// Stands for a snapshot whose files are lost. Each read fails with this reason.
    pub(crate) fn lost(why: String) -> StateBytes {
        StateBytes::of(vec![Arc::new(SnapshotChunk::lost(why))])
    }

    /// The number of bytes.
    #[must_use]
    pub fn len(&self) -> u64 {
        self.0.length
    }

    /// Whether there are no bytes.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Reads all bytes in order. Has one chunk of about a MiB in memory at a time.
    #[must_use]
    pub fn reader(&self) -> impl Read + '_ {
        ChunkReader {
            chunk: Cow::Borrowed(&[]),
            read: 0,
            rest: self.chunks(),
            damage: &self.0.damage,
        }
    }

    /// Copies all bytes into one vector. Use this only for small snapshots.
    ///
    /// # Errors
    /// The disk cannot read them, or they are damaged.
    pub fn to_vec(&self) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        self.reader().read_to_end(&mut bytes)?;
        Ok(bytes)
    }

    /// Whether these bytes are [`STUB`]. Reads nothing from the disk.
    pub(crate) fn is_stub(&self) -> bool {
        self.len() == STUB.len() as u64 && self.names().eq([ChunkName::of(&STUB)])
    }

    pub(crate) fn chunks(&self) -> &[Arc<SnapshotChunk>] {
        &self.0.chunks
    }

    pub(crate) fn damage(&self) -> DamageReport {
        self.0.damage.clone()
    }

    pub(crate) fn names(&self) -> impl Iterator<Item = ChunkName> + '_ {
        self.chunks().iter().map(|chunk| chunk.name)
    }

    /// Whether both are clones of each other. Equal bytes elsewhere do not count.
    pub(crate) fn is_same(&self, other: &StateBytes) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

struct ChunkReader<'a> {
    chunk: Cow<'a, [u8]>,
    /// How many bytes of the chunk were read.
    read: usize,
    rest: &'a [Arc<SnapshotChunk>],
    damage: &'a DamageReport,
}

impl Read for ChunkReader<'_> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        if self.read == self.chunk.len() {
            let Some((next, rest)) = self.rest.split_first() else { return Ok(0) };
            // Frees the previous chunk first.
            self.chunk = Cow::Borrowed(&[]);
            self.read = 0;
            // After an error, the next call reads the same chunk again.
            self.chunk = next.read().inspect_err(|_| self.damage.report())?;
            self.rest = rest;
        }

        let count = (&self.chunk[self.read..]).read(into)?;
        self.read += count;
        Ok(count)
    }
}

/// Cuts a snapshot into chunks while it is written. The bytes themselves decide where a chunk ends, so
/// a change in one place leaves the chunks elsewhere as they were.
pub(crate) struct Cutter {
    store: ChunkStore,
    chunks: Vec<Arc<SnapshotChunk>>,
    /// The bytes after the last chunk.
    rest: Vec<u8>,
    /// The number of bytes written.
    pub(crate) length: u64,
    /// How many of them are in chunks that the store did not have.
    pub(crate) new_bytes: u64,
    /// A chunk could not be stored, so the snapshot has a hole.
    has_failed: bool,
}

impl Cutter {
    pub(crate) fn new(store: &ChunkStore) -> Cutter {
        Cutter {
            store: store.clone(),
            chunks: Vec::new(),
            rest: Vec::new(),
            length: 0,
            new_bytes: 0,
            has_failed: false,
        }
    }

    /// Stores the first chunk of `rest`.
    fn cut(&mut self) -> io::Result<()> {
        self.check()?;

        let mean = self.store.mean();
        let first = FastCDC::new(&self.rest, mean / 2, mean, 2 * mean).next();
        let length = first.map_or(self.rest.len(), |chunk| chunk.length);
        pause();

        let stored = self.store.put(&self.rest[..length], self.new_bytes);
        self.rest.drain(..length);
        let (chunk, is_new) = stored.inspect_err(|_| self.has_failed = true)?;

        if is_new {
            self.new_bytes += length as u64;
        }
        self.chunks.push(chunk);
        Ok(())
    }

    /// Fails after an error, because the state machine may have ignored it.
    fn check(&self) -> io::Result<()> {
        if self.has_failed {
            return Err(io::Error::other("an earlier part could not be stored"));
        }
        Ok(())
    }

    /// Stores the rest.
    pub(crate) fn finish(&mut self) -> io::Result<StateBytes> {
        self.check()?;
        while !self.rest.is_empty() {
            self.cut()?;
        }
        Ok(StateBytes::of(std::mem::take(&mut self.chunks)))
    }
}

impl Write for Cutter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let longest = 2 * self.store.mean();
        if self.rest.len() == longest {
            self.cut()?;
        }

        let room = longest - self.rest.len();
        let bytes = &bytes[..bytes.len().min(room).min(BYTES_PER_PAUSE)];
        let since_pause = self.rest.len() % BYTES_PER_PAUSE;
        if since_pause + bytes.len() >= BYTES_PER_PAUSE {
            pause();
        }

        self.rest.extend_from_slice(bytes);
        self.length += bytes.len() as u64;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Drops a value on another thread, or here if no thread can be started.
pub(crate) fn drop_in_background(of: impl Send + 'static) {
    // If no thread starts, the closure is dropped here, and the value with it.
    let _ = thread::Builder::new().name("quorate-free".to_owned()).spawn(move || drop(of));
}

impl Drop for ChunkList {
    fn drop(&mut self) {
        if self.length > LARGE && self.chunks.iter().any(|chunk| chunk.is_in_memory()) {
            drop_in_background(std::mem::take(&mut self.chunks));
        }
    }
}

impl PartialEq for StateBytes {
    fn eq(&self, other: &StateBytes) -> bool {
        self.is_same(other) || self.names().eq(other.names())
    }
}

impl Eq for StateBytes {}

/// The bytes stay in memory.
impl From<&[u8]> for StateBytes {
    fn from(bytes: &[u8]) -> StateBytes {
        let mut cutter = Cutter::new(&ChunkStore::default());
        let written = cutter.write_all(bytes).and_then(|()| cutter.finish());
        written.expect("memory accepts all bytes")
    }
}

impl From<Vec<u8>> for StateBytes {
    fn from(bytes: Vec<u8>) -> StateBytes {
        bytes.as_slice().into()
    }
}

impl<const LENGTH: usize> From<[u8; LENGTH]> for StateBytes {
    fn from(bytes: [u8; LENGTH]) -> StateBytes {
        bytes.as_slice().into()
    }
}

impl FromIterator<u8> for StateBytes {
    fn from_iter<I: IntoIterator<Item = u8>>(bytes: I) -> StateBytes {
        Vec::from_iter(bytes).into()
    }
}

/// Shows only the length, because a snapshot may have many GiB.
impl fmt::Debug for StateBytes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "StateBytes({} bytes)", self.len())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU64, Ordering};

    use super::*;
    use crate::runtime::random::SplitMix;
    use crate::storage::chunks::{ChunkFiles, MEAN_LENGTH};

    fn bytes(length: usize) -> Vec<u8> {
        let mut random = SplitMix::seeded(length as u64);
        (0..length / 8 + 1).flat_map(|_| random.next().to_le_bytes()).take(length).collect()
    }

    fn cut(store: &ChunkStore, bytes: &[u8], at_once: usize) -> StateBytes {
        let mut cutter = Cutter::new(store);
        bytes.chunks(at_once).try_for_each(|part| cutter.write_all(part)).expect("it is in memory");
        cutter.finish().expect("it is in memory")
    }

    #[test]
    fn a_snapshot_is_cut_alike_however_it_is_written() {
        for length in
            [0, 1, MEAN_LENGTH / 2, 2 * MEAN_LENGTH, 2 * MEAN_LENGTH + 1, 5 * MEAN_LENGTH + 17]
        {
            let whole = bytes(length);
            for at_once in [1000, 64 << 10, 5 * MEAN_LENGTH] {
                let state = cut(&ChunkStore::default(), &whole, at_once);
                assert_eq!(state, StateBytes::from(whole.as_slice()));
                assert_eq!(state.len(), length as u64);
                assert!(state.to_vec().expect("it is in memory") == whole, "{length}, {at_once}");
                assert!(
                    state.names().all(|name| (1..=2 * MEAN_LENGTH as u32).contains(&name.length))
                );
            }
        }
    }

    /// Otherwise a node could reuse no chunk of a node that was built with another fastcdc or blake3.
    #[test]
    fn the_cuts_and_the_names_of_chunks_never_change() {
        let state = StateBytes::from(bytes(5 * MEAN_LENGTH));
        assert_eq!(
            Vec::from_iter(state.names().map(|name| name.to_string())),
            [
                "7cc5317cbe37e0d879f64a2fe7600ff0a0a1a573c2003b8eef37b84717ed26e4-1226269",
                "9b3d1c3bdf99f9e0bf809cf73b007500efdd10d1fa2c662778afb420f52e60e0-2056500",
                "d697e540a9a9d39e54b52c78844fbdba0e0eda355555e566cfd173a0155c08fa-1960111",
            ]
        );
    }

    #[test]
    fn a_change_in_one_place_creates_few_new_chunks() {
        let (store, mut whole) = (ChunkStore::default(), bytes(40 * MEAN_LENGTH));
        let first = cut(&store, &whole, MEAN_LENGTH);
        // Inserting a byte moves all bytes after it.
        whole.insert(20 * MEAN_LENGTH, 7);
        let second = cut(&store, &whole, MEAN_LENGTH);
        let new = second.names().filter(|name| !first.names().any(|it| it == *name));
        let new: u64 = new.map(|name| u64::from(name.length)).sum();
        assert!((1..=4 * MEAN_LENGTH as u64).contains(&new), "{new} bytes are new");
    }

    /// Files on a disk that has no room for the second chunk, and has room again afterwards.
    #[derive(Default)]
    struct FullOnce(AtomicU64);

    impl ChunkFiles for FullOnce {
        fn write(&self, _: ChunkName, _: &[u8], _: u64) -> io::Result<()> {
            match self.0.fetch_add(1, Ordering::Relaxed) {
                1 => Err(io::ErrorKind::StorageFull.into()),
                _ => Ok(()),
            }
        }

        fn read(&self, _: ChunkName) -> io::Result<Vec<u8>> {
            Err(io::ErrorKind::NotFound.into())
        }

        fn remove(&self, _: ChunkName) {}
    }

    #[test]
    fn a_snapshot_fails_even_if_the_state_machine_ignores_an_error() {
        let store = ChunkStore::on(Arc::new(FullOnce::default()), 512, Vec::new());
        let mut cutter = Cutter::new(&store);
        let errors = (0..10).filter(|at| cutter.write_all(&bytes(600 + at)).is_err()).count();
        assert!((1..10).contains(&errors), "{errors} errors");
        assert!(cutter.finish().is_err());
    }

    #[test]
    fn the_first_sweep_after_a_large_snapshot_frees_its_files() {
        let store = ChunkStore::on(Arc::new(FullOnce::default()), MEAN_LENGTH, Vec::new());
        let (chunk, _) = store.put(&[1; 300], 0).expect("the disk has room for one chunk");
        let state = StateBytes::of(vec![chunk; 1 << 20]);
        assert!(state.len() > LARGE);
        drop(state);
        store.sweep();
        assert_eq!(store.bytes(), 0);
    }

    #[test]
    fn a_chunk_that_cannot_be_read_is_never_skipped() {
        let store = ChunkStore::on(Arc::new(FullOnce::default()), 512, Vec::new());
        let (lost, _) = store.put(&[1; 300], 0).expect("the disk has room for one chunk");
        let (there, _) = ChunkStore::default().put(&[2; 300], 0).expect("it is in memory");
        let state = StateBytes::of(vec![Arc::clone(&there), lost, there]);
        let mut reader = state.reader();
        let mut bytes = [0; 300];
        reader.read_exact(&mut bytes).expect("the first chunk is in memory");
        for _ in 0..2 {
            assert!(reader.read(&mut bytes).is_err());
        }
    }

    #[test]
    fn different_snapshot_bytes_are_not_equal() {
        assert_ne!(StateBytes::from([1, 2, 3]), StateBytes::from([1, 2, 4]));
        assert_ne!(StateBytes::from([1, 2, 3]), StateBytes::from([1, 2]));
        assert!(!StateBytes::from([1]).is_same(&StateBytes::from([1])));
    }
}
