//! Writes a machine's state to a file from which a new cluster can be founded, and reads that file.
//!
//! ```text
//! QEXPORT2  term  index  level  founding id  what the machine's snapshot wrote  BLAKE3 of all this
//! ```
//! A cluster without a founding id writes `QEXPORT1`, which lacks that number.

use std::fs::File;
use std::io::{self, BufReader, BufWriter, Read, Seek, SeekFrom, Write};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use blake3::{Hash, Hasher, OUT_LEN};
use quorate_spec::{EntryId, Index, Term};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};
use tracing::info;

use crate::disk::partial_file::PartialFile;
use crate::machine::StateMachine;
use crate::machine::apply::MachineWork;
use crate::machine::descent::Descent;
use crate::machine::level::ClusterLevel;
use crate::machine::sessions::table::number;
use crate::machine::thread::MachineThread;
use crate::peers::founding::FoundingId;
use crate::runtime::background::{BYTES_PER_PAUSE, pause};
use crate::runtime::host::NodeHost;

/// Begins an export. Its last byte is the version.
const FORMAT: [u8; 8] = *b"QEXPORT2";
const WITHOUT_ID: [u8; 8] = *b"QEXPORT1";

/// Where a state stands in the log that made it.
#[derive(Clone, Copy, Debug)]
pub(super) struct ExportHead {
    pub(super) last: EntryId,
    pub(super) level: ClusterLevel,
    /// The file has only the id.
    pub(super) descent: Descent,
}

impl ExportHead {
    fn to_bytes(self) -> Vec<u8> {
        let numbers = [self.last.term.0, self.last.index.0, self.level.to_number()];
        let numbers = numbers.map(u64::to_le_bytes);
        match self.descent.id {
            Some(FoundingId(id)) => {
                [&FORMAT, numbers.as_flattened(), &id.get().to_le_bytes()].concat()
            }
            None => [&WITHOUT_ID, numbers.as_flattened()].concat(),
        }
    }
}

/// Passes the bytes of a state on, and hashes them after their head.
pub(super) struct HashedState<W> {
    out: W,
    hasher: Hasher,
    has_failed: bool,
}

impl<W: Write> HashedState<W> {
    pub(super) fn new(head: ExportHead, out: W) -> HashedState<W> {
        let mut hasher = Hasher::new();
        hasher.update(&head.to_bytes());
        HashedState { out, hasher, has_failed: false }
    }

    /// Lets a machine write its captured state. Returns the hash, and the length of the state.
    pub(super) fn take(
        mut self,
        write: impl FnOnce(&mut dyn Write) -> io::Result<()>,
    ) -> io::Result<(Hash, u64)> {
        let head = self.hasher.count();
        let mut buffered = BufWriter::with_capacity(BYTES_PER_PAUSE, &mut self);
        write(&mut buffered).and_then(|()| buffered.flush())?;
        drop(buffered);

        // The machine may have ignored the error.
        if self.has_failed {
            return Err(io::Error::other("an earlier part could not be written"));
        }
        Ok((self.hasher.finalize(), self.hasher.count() - head))
    }
}

impl<W: Write> Write for HashedState<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let bytes = &bytes[..bytes.len().min(BYTES_PER_PAUSE)];
        self.out.write_all(bytes).inspect_err(|_| self.has_failed = true)?;
        self.hasher.update(bytes);
        pause();
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// An export whose head was read.
pub(crate) struct ExportReader {
    pub(super) head: ExportHead,
    file: BufReader<File>,
    pub(super) length: u64,
}

impl ExportReader {
    pub(crate) fn open(path: &Path) -> io::Result<ExportReader> {
        let mut file = BufReader::new(File::open(path)?);
        let length = file.get_ref().metadata()?.len();
        let format = if length < 8 { [0; 8] } else { number(&mut file)?.to_le_bytes() };
        if ![FORMAT, WITHOUT_ID].contains(&format) {
            return Err(invalid("it is no file of `Handle::export`, or a newer version wrote it"));
        }
        let numbers = if format == FORMAT { 5 } else { 4 };
        let length = length.checked_sub(8 * numbers + OUT_LEN as u64).ok_or_else(damaged)?;

        let term = Term(number(&mut file)?);
        let index = Index(number(&mut file)?);
        let level = ClusterLevel::from_number(number(&mut file)?);
        let id = if format == FORMAT { FoundingId::from_number(number(&mut file)?) } else { None };
        let descent = Descent { id, ..Descent::default() };
        let head = ExportHead { last: EntryId { term, index }, level, descent };
        Ok(ExportReader { head, file, length })
    }

    /// The last entry and the digest that the file names. Does not check them.
    pub(crate) fn identify(mut self) -> io::Result<(EntryId, u64)> {
        self.file.seek(SeekFrom::End(-(OUT_LEN as i64)))?;
        Ok((self.head.last, number(&mut self.file)?))
    }

    /// Copies the machine's bytes, and returns their hash. After an error, discard the copy.
    pub(super) fn copy(mut self, out: &mut dyn Write) -> io::Result<Hash> {
        let mut state = (&mut self.file).take(self.length);
        let (hash, _) =
            HashedState::new(self.head, out).take(|out| io::copy(&mut state, out).map(drop))?;

        let mut stored = [0; OUT_LEN];
        self.file.read_exact(&mut stored)?;
        if hash == stored { Ok(hash) } else { Err(damaged()) }
    }
}

/// Restores an intact export into the machine. Returns its last entry.
pub(crate) fn load(path: &Path, machine: &mut impl StateMachine) -> io::Result<EntryId> {
    ExportReader::open(path)?.copy(&mut io::sink())?;

    let ExportReader { head, file, length } = ExportReader::open(path)?;
    machine.restore(&mut file.take(length))?;
    Ok(head.last)
}

pub(super) fn digest_of(hash: Hash) -> u64 {
    u64::from_le_bytes(*hash.as_bytes().first_chunk().expect("a hash has more than eight bytes"))
}

fn damaged() -> io::Error {
    invalid("it is damaged or incomplete. Copy it again, or use another export")
}

fn invalid(why: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, why)
}

/// A request to the state machine's thread.
#[derive(Debug)]
pub(super) struct ExportJob {
    path: PathBuf,
    answer: oneshot::Sender<io::Result<EntryId>>,
    _turn: OwnedSemaphorePermit,
}

/// Lets a handle ask for exports, one at a time.
#[derive(Clone, Debug)]
pub(crate) struct Exporter {
    /// Weak, because the state machine's thread ends when its queue is closed.
    queue: mpsc::WeakSender<MachineWork>,
    turn: Arc<Semaphore>,
}

impl Exporter {
    pub(super) fn new(queue: &mpsc::Sender<MachineWork>) -> Exporter {
        Exporter { queue: queue.downgrade(), turn: Arc::new(Semaphore::new(1)) }
    }

    /// `None` if the node has stopped.
    pub(crate) async fn export(&self, path: PathBuf) -> Option<io::Result<EntryId>> {
        let _turn = Arc::clone(&self.turn).acquire_owned().await.ok()?;
        let (answer, outcome) = oneshot::channel();
        let job = MachineWork::Export(ExportJob { path, answer, _turn });
        self.queue.upgrade()?.send(job).await.ok()?;
        outcome.await.ok()
    }
}

impl<M: StateMachine, H: NodeHost> MachineThread<M, H> {
    /// Captures the state, and writes it on another thread.
    pub(super) fn export(&mut self, job: ExportJob) -> Result<(), String> {
        let last = self.last.unwrap_or(self.resumed);
        if self.can_commit && self.machine.is_durable() {
            self.commit(last)?;
        }

        let head = self.machine.export_head(last);
        let write = self.machine.machine.snapshot();
        let node = self.snapshots.taken.clone();
        let alive = self.snapshots.alive.clone();

        // Without a thread, the job is dropped, and the caller gets an error.
        let _ = self.host.spawn(move || {
            let is_wanted = || !node.is_closed() && !job.answer.is_closed();
            let saved = catch_unwind(AssertUnwindSafe(|| save(&job.path, head, write, is_wanted)))
                .unwrap_or_else(|_| Err(io::Error::other("the state machine has panicked")));

            if saved.is_ok() {
                info!(index = last.index.0, file = %job.path.display(), "exported the state");
            }
            // Without an answer, the caller hears that the node has stopped.
            if saved.is_ok() || !node.is_closed() {
                let _ = job.answer.send(saved.map(|()| last));
            }
            drop((job._turn, alive));
        });
        Ok(())
    }
}

pub(super) fn save(
    path: &Path,
    head: ExportHead,
    write: impl FnOnce(&mut dyn Write) -> io::Result<()>,
    is_wanted: impl Fn() -> bool,
) -> io::Result<()> {
    refuse_loss(path, head)?;

    let mut draft = PartialFile::create(path, is_wanted)?;
    draft.write_all(&head.to_bytes())?;
    let (hash, _) = HashedState::new(head, &mut draft).take(write)?;
    draft.write_all(hash.as_bytes())?;
    // Another node may have exported to the same name meanwhile.
    draft.finish(|| refuse_loss(path, head))
}

/// Fails unless the state with this head may replace what is at this path.
fn refuse_loss(path: &Path, head: ExportHead) -> io::Result<()> {
    refuse_other_file(path)?;

    match reason_to_keep(path, head) {
        Ok(Some(why)) => Err(io::Error::new(io::ErrorKind::AlreadyExists, why)),
        // A damaged export restores nothing.
        Err(error) if error.kind() == io::ErrorKind::InvalidData => Ok(()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        other => other.map(drop),
    }
}

/// `None` if the state with this head continues the export at this path.
fn reason_to_keep(path: &Path, own: ExportHead) -> io::Result<Option<String>> {
    let export = ExportReader::open(path)?;
    let ExportHead { last: found, descent, .. } = export.head;

    let why = match own.descent.continues(descent.id, own.last) {
        Some(last) if found.index <= last.index && found.term <= last.term => return Ok(None),
        Some(last) => format!(
            "it has the state after entry {} of term {}, and this node has that log only up to entry {} \
             of term {}. The node lags, or its cluster was restored from an older export. Keep the file, \
             and export at another node or to another name",
            found.index, found.term, last.index, last.term
        ),
        None => format!(
            "it comes from {}, and this node belongs to {}. The file may be the only copy of its data. \
             Export to another name, or move the file away if you do not need it",
            FoundingId::describe(descent.id),
            FoundingId::describe(own.descent.id)
        ),
    };
    export.copy(&mut io::sink()).map(|_| Some(why))
}

/// A wrong path must not replace the store or a file of the node.
fn refuse_other_file(path: &Path) -> io::Result<()> {
    let found = match std::fs::metadata(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        found => found?,
    };
    if found.is_file() && found.len() > 0 && found.permissions().readonly() {
        let why = "it is read-only, like each export of a state that differs. Choose another name";
        return Err(io::Error::new(io::ErrorKind::AlreadyExists, why));
    }
    // The rename would replace a link such as `/dev/stdout`.
    let is_empty_link = found.len() == 0 && path.is_symlink();
    if found.is_file() && !is_empty_link && is_empty_or_export(path)? {
        return Ok(());
    }

    let why = "it exists, and is no earlier export. Choose another name";
    Err(io::Error::new(io::ErrorKind::AlreadyExists, why))
}

fn is_empty_or_export(path: &Path) -> io::Result<bool> {
    let mut first = Vec::new();
    File::open(path)?.take(FORMAT.len() as u64).read_to_end(&mut first)?;
    Ok(first.is_empty() || first == FORMAT || first == WITHOUT_ID)
}
