//! The storage of a node on any [`DiskFolder`]. It starts no threads: its two writers run where the caller
//! wants them.

use std::any::Any;
use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, mpsc};

use quorate_spec::{Configuration, Durable, EntryId, Index, Log, Persist};
use quorate_sync::{Receiver, RecordPlaces};
use tokio::sync::{Semaphore, watch};

use crate::disk::background_reads::SegmentReader;
use crate::disk::device::DiskFolder;
use crate::disk::durable_marker::{self, DurableMarker};
use crate::disk::error::OpenError;
use crate::disk::format::Format;
use crate::disk::log_writer::{GroupEncoder, Job, LogWriter};
use crate::disk::recent_entries::RecentEntries;
use crate::disk::recovery::{Recovered, recover};
use crate::disk::scrubbed_files::ScrubbedFiles;
use crate::disk::segments::LogEnd;
use crate::disk::small_files::TextFiles;
use crate::disk::snapshot_files::{SnapshotFiles, StateWriter};
use crate::storage::chunks::ChunkStore;
use crate::storage::record::{MachineState, Record};
use crate::storage::stored_files::StoredFiles;
use crate::storage::{FetchFuture, Lookup, Storage, Stretch, WriteProgress};
use crate::telemetry::syncs::Syncs;

/// The number of concurrent reads from disk: one for the state machine, and three for peers.
pub(super) const READERS: usize = 4;

/// The log of a node.
pub(crate) struct LogStorage<D: DiskFolder> {
    pub(super) recovered: Durable,
    /// The log with everything that was submitted.
    submitted: Durable,
    recent: RecentEntries,
    pub(crate) reading: SegmentReader<D>,
    snapshots: Arc<SnapshotFiles<D>>,
    /// The scrub has this only while it works on a file.
    files: Arc<dyn StoredFiles>,
    /// Closes when no read is under way any more.
    idle: tokio::sync::mpsc::Receiver<!>,
    pub(super) jobs: quorate_sync::Sender<Job>,
    states: mpsc::Sender<MachineState>,
    /// Closes when the writer ends, even after a panic.
    progress: watch::Receiver<WriteProgress>,
    syncs: Syncs,
}

/// Creates an empty log.
pub(crate) fn create<D: DiskFolder>(
    disk: &D,
    format: Format,
    configuration: Configuration,
) -> Result<(), OpenError> {
    create_from(disk, format, Durable::genesis(configuration))
}

/// Creates a log without entries, which may begin with a snapshot.
pub(super) fn create_from<D: DiskFolder>(
    disk: &D,
    format: Format,
    durable: Durable,
) -> Result<(), OpenError> {
    write_first_group(disk, format, durable).map_err(OpenError::io("create", &disk.path("")))
}

fn write_first_group<D: DiskFolder>(disk: &D, format: Format, durable: Durable) -> io::Result<()> {
    let places = RecordPlaces::new(Index(1), VecDeque::new(), BTreeMap::new());
    let mut end = LogEnd::new(disk.clone(), places, None, 0, BTreeMap::new());

    let mut log = GroupEncoder { format, durable, group: 1, bytes: Vec::new(), page: D::PAGE };
    log.complete(end.next());
    end.append(&log.bytes)?;

    DurableMarker::create(disk, format.seed)?.advance(log.group)?;
    disk.sync_names()
}

/// Reads and checks the log, and finds the snapshot that it begins with. The last entries stay in
/// memory, up to `recent` bytes.
pub(crate) fn read<D: DiskFolder>(
    disk: &D,
    states: D,
    format: Format,
    recent: usize,
) -> Result<Opened<D>, OpenError> {
    let (mark, marked) = open_mark(disk, format)?;
    let log = recover(disk, format, marked, recent)?;

    let base = log.durable.log.base();
    let space = Arc::clone(&log.end.space);
    let snapshots = Arc::new(SnapshotFiles::open(states, format.seed, base, space)?);
    Ok(Opened { format, mark, log, recent, snapshots, texts: None })
}

/// The mark, and the last group that it knows to be durable.
fn open_mark<D: DiskFolder>(
    disk: &D,
    format: Format,
) -> Result<(DurableMarker<D::File>, u64), OpenError> {
    let path = disk.path(durable_marker::NAME);
    let mark = DurableMarker::open(disk, format.seed).map_err(|error| match error.kind() {
        io::ErrorKind::NotFound => OpenError::damaged(&path, "it is missing"),
        _ => OpenError::io("open", &path)(error),
    })?;

    let marked = mark.read().map_err(OpenError::io("read", &path))?;
    let marked = marked.ok_or_else(|| {
        OpenError::damaged(&path, "all copies of the last durable write group are damaged")
    })?;
    Ok((mark, marked))
}

/// A log that was read, and that nothing writes to yet.
pub(crate) struct Opened<D: DiskFolder> {
    format: Format,
    mark: DurableMarker<D::File>,
    pub(super) log: Recovered<D>,
    recent: usize,
    pub(super) snapshots: Arc<SnapshotFiles<D>>,
    texts: Option<TextFiles<D>>,
}

/// The log writer, with the queue that it empties.
pub(crate) struct Writer<D: DiskFolder> {
    pub(crate) writer: LogWriter<D>,
    pub(crate) jobs: Receiver<Job>,
}

impl<D: DiskFolder> Writer<D> {
    /// Writes until the storage is closed or fails.
    pub(crate) fn run(self) {
        self.writer.run(&self.jobs);
    }
}

impl<D: DiskFolder> Opened<D> {
    /// What a node starts from.
    #[cfg(any(test, feature = "testing"))]
    pub(crate) fn durable(&self) -> &Durable {
        &self.log.durable
    }

    /// Fails if a file of the snapshot is missing.
    pub(super) fn require_snapshot(&self) -> Result<(), OpenError> {
        match &self.snapshots.loss {
            Some((path, what)) => Err(OpenError::damaged(path, what)),
            None => Ok(()),
        }
    }

    /// Adds the small text files to the files that the scrub checks.
    pub(crate) fn with(self, texts: TextFiles<D>) -> Opened<D> {
        Opened { texts: Some(texts), ..self }
    }

    /// The storage and its writers. `held` is dropped when all of them have ended.
    pub(crate) fn start(
        self,
        held: Arc<dyn Any + Send + Sync>,
    ) -> (LogStorage<D>, (Writer<D>, StateWriter<D>)) {
        let Opened { format, mark, log, recent: recent_bytes, snapshots, texts } = self;
        let Recovered { durable, group, end, recent: recent_count } = log;

        let (busy, idle) = tokio::sync::mpsc::channel(1);
        let reading = SegmentReader {
            places: Arc::clone(&end.places),
            format,
            turns: Arc::new(Semaphore::new(READERS)),
            _directory: Arc::clone(&held),
            _busy: busy,
        };
        let recent = read_recent(&reading, &durable.log, recent_count, recent_bytes);

        let (jobs, receiver) = quorate_sync::queue();
        let files: Arc<dyn StoredFiles> = Arc::new(ScrubbedFiles {
            log: end.disk.clone(),
            ends: Arc::clone(&end.ends),
            snapshots: Arc::clone(&snapshots),
            texts,
            jobs: jobs.clone(),
            reading: reading.clone(),
        });
        snapshots.chunks.set_owner(Arc::downgrade(&files));

        let (report, progress) = watch::channel(WriteProgress::default());
        let syncs = Syncs::default();
        let base = durable.log.base();
        let writer = LogWriter {
            end,
            mark,
            snapshots: Arc::clone(&snapshots),
            queue: VecDeque::new(),
            states: snapshots.find(base).iter().map(|_| (base.index, base)).collect(),
            abandoned: Vec::new(),
            log: GroupEncoder {
                format,
                durable: durable.clone(),
                group,
                bytes: Vec::new(),
                page: D::PAGE,
            },
            syncs: syncs.clone(),
            _directory: Arc::clone(&held),
            report,
        };

        let (states, queue) = mpsc::channel();
        let state_writer = StateWriter {
            snapshots: Arc::clone(&snapshots),
            queue,
            _directory: held,
            jobs: jobs.clone(),
            _busy: reading._busy.clone(),
        };

        let submitted = durable.clone();
        let storage = LogStorage {
            recovered: durable,
            submitted,
            recent,
            reading,
            snapshots,
            files,
            idle,
            jobs,
            states,
            progress,
            syncs,
        };
        (storage, (Writer { writer, jobs: receiver }, state_writer))
    }
}

/// Reads the last `count` entries of the log into a cache of `limit` bytes.
fn read_recent<D: DiskFolder>(
    reading: &SegmentReader<D>,
    log: &Log,
    count: usize,
    limit: usize,
) -> RecentEntries {
    let mut recent = RecentEntries::new(limit);
    let index = Index(log.last().index.0 + 1 - count as u64);
    let Some(term) = log.term_at(index) else { return recent };

    // What cannot be read any more is fetched later, and that reports the error.
    let stretch = Stretch { first: EntryId { term, index }, entries: count, bytes: usize::MAX };
    let records = reading.read(stretch, &|| false).unwrap_or_default();
    if records.len() == count {
        records.into_iter().for_each(|record| recent.recovered(record));
    }
    recent
}

impl<D: DiskFolder> Storage for LogStorage<D> {
    fn recovered(&self) -> Durable {
        self.recovered.clone()
    }

    fn syncs(&self) -> Syncs {
        self.syncs.clone()
    }

    fn chunks(&self) -> ChunkStore {
        self.snapshots.chunks.clone()
    }

    fn progress(&self) -> watch::Receiver<WriteProgress> {
        self.progress.clone()
    }

    fn submit(&mut self, persist: Persist, records: Vec<Record>) {
        self.submitted.apply(&persist.write);
        if let Some(snapshot) = &persist.write.snapshot {
            self.snapshots.begin_with(snapshot.snapshot().last.index);
        }

        // Until the write is durable, readers find its records only in the cache.
        let persisted = self.progress.borrow().persisted;
        self.recent.write(&persist, &records, persisted);

        let bytes = records.iter().map(|record| record.len() as u64).sum();
        self.snapshots.space.queued.fetch_add(bytes, Relaxed);

        // If the writer has ended, the node notices that `progress` is closed.
        let _ = self.jobs.send(Job::Write(Box::new(persist), records));
    }

    fn keep(&mut self, state: MachineState) {
        self.snapshots.hold(state.clone());
        // If the thread for snapshots has ended, the writer ends too.
        let _ = self.states.send(state);
    }

    fn state(&self, last: EntryId) -> Option<MachineState> {
        self.snapshots.find(last)
    }

    fn read(&self, id: EntryId) -> Lookup<Record> {
        let log = &self.submitted.log;
        if id.index <= log.base().index || !log.contains(id) {
            return Lookup::Gone;
        }

        match self.recent.at(id.index) {
            Some(record) if record.id == id => Lookup::Here(record.clone()),
            Some(_) => Lookup::Gone,
            None => Lookup::Away,
        }
    }

    fn fetch(&self, stretch: Stretch) -> FetchFuture {
        Box::pin(self.reading.clone().records(stretch))
    }

    fn passed_on(&mut self, last: Index) {
        self.recent.passed_on = last;
    }

    async fn close(self) {
        let LogStorage { jobs, states, reading, files, mut idle, mut progress, .. } = self;
        jobs.close();
        drop((states, reading, files));

        // Waits until the writer and all reads have released the directory.
        while progress.changed().await.is_ok() {}
        while idle.recv().await.is_some() {}
    }
}
