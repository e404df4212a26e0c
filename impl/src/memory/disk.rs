//! A disk in memory, for tests and examples. It outlives the nodes that use it, and can be made to
//! stall or to fail.

#![expect(clippy::disallowed_types, reason = "this disk is for tests, and has one lock")]

use std::collections::BTreeMap;
use std::future;
use std::io;
use std::iter;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError, mpsc};
use std::thread;

use quorate_spec::durable::{SnapshotWrite, Write};
use quorate_spec::{Configuration, Durable, EntryId, Index, Persist, WriteId};
use tokio::sync::watch;

use super::paused_time::TimeBrake;
use crate::runtime::lock::lock;
use crate::storage::record::{MachineState, Record};
use crate::storage::{
    FetchFuture, Lookup, NOT_THERE, Storage, StorageError, Stretch, WriteProgress,
};

/// The disk. Clones share the same disk.
#[derive(Clone, Debug)]
pub struct MemoryDisk {
    platter: Arc<SharedDisk>,
}

#[derive(Debug)]
struct SharedDisk {
    state: Mutex<DiskState>,
    changed: Condvar,
}

#[derive(Debug)]
struct DiskState {
    durable: Durable,
    contents: DiskContents,
    settings: Option<String>,
    /// Incremented whenever the disk is opened or crashes. Only the latest opening may write.
    opening: u64,
    syncs: u64,
    stalled: bool,
    /// Whether the writer is blocked by a stall.
    waiting: bool,
    /// Makes paused time wait for the writes that a stall has blocked.
    resumed: Option<TimeBrake>,
    fails: bool,
}

impl MemoryDisk {
    /// An empty disk, for a server of a cluster that starts with this configuration.
    #[must_use]
    pub fn new(configuration: Configuration) -> MemoryDisk {
        let state = DiskState {
            durable: Durable::genesis(configuration),
            contents: DiskContents::default(),
            settings: None,
            opening: 0,
            syncs: 0,
            stalled: false,
            waiting: false,
            resumed: None,
            fails: false,
        };

        let platter = SharedDisk { state: Mutex::new(state), changed: Condvar::new() };
        MemoryDisk { platter: Arc::new(platter) }
    }

    /// Opens the disk for a starting node. After this, an earlier opening writes nothing more.
    #[must_use]
    pub fn open(&self) -> MemoryStorage {
        let mut state = self.platter.lock();
        state.opening += 1;
        // Deletes snapshots that the log does not begin with.
        let base = state.durable.log.base();
        state.contents.states.retain(|_, kept| kept.last == base);

        let opening = state.opening;
        let recovered = state.durable.clone();
        let contents = state.contents.clone();
        drop(state);
        self.platter.changed.notify_all();

        let (jobs, queue) = mpsc::channel();
        let (report, progress) = watch::channel(WriteProgress::default());
        let platter = Arc::clone(&self.platter);
        thread::spawn(move || write_all(&platter, opening, &queue, &report));

        MemoryStorage { recovered, contents, jobs, progress, disk: self.clone() }
    }

    /// Simulates a power loss: writes that are not durable now are lost.
    pub fn crash(&self) {
        self.platter.lock().opening += 1;
        self.platter.changed.notify_all();
    }

    /// Stops all writes until [`MemoryDisk::resume`] is called.
    pub fn stall(&self) {
        self.platter.lock().stalled = true;
    }

    /// Ends a stall.
    pub fn resume(&self) {
        let mut state = self.platter.lock();
        let brake = TimeBrake::engage();
        state.resumed = if state.waiting { brake } else { None };
        state.stalled = false;
        self.platter.changed.notify_all();
    }

    /// Whether a stall is blocking a write now.
    #[must_use]
    pub fn is_waiting(&self) -> bool {
        self.platter.lock().waiting
    }

    /// Makes the next write fail, together with the other writes of its group.
    pub fn fail_next_write(&self) {
        self.platter.lock().fails = true;
    }

    /// What would survive a power loss now.
    #[must_use]
    pub fn durable(&self) -> Durable {
        self.platter.lock().durable.clone()
    }

    /// The durable records of the log, in order.
    #[must_use]
    pub fn records(&self) -> Vec<Record> {
        self.platter.lock().contents.records.values().cloned().collect()
    }

    /// The durable snapshots, in order.
    #[must_use]
    pub fn states(&self) -> Vec<MachineState> {
        self.platter.lock().contents.states.values().cloned().collect()
    }

    /// The number of syncs. Each group of writes takes one.
    #[must_use]
    pub fn syncs(&self) -> u64 {
        self.platter.lock().syncs
    }
}

/// An open [`MemoryDisk`].
#[derive(Debug)]
pub struct MemoryStorage {
    recovered: Durable,
    /// The contents after all submitted writes. Reads must see writes that are not durable yet,
    /// because a leader may send entries before it has written them (rule P3).
    contents: DiskContents,
    jobs: mpsc::Sender<(MemoryJob, Option<TimeBrake>)>,
    disk: MemoryDisk,
    progress: watch::Receiver<WriteProgress>,
}

/// The records and snapshots on a disk.
#[derive(Clone, Debug, Default)]
pub(crate) struct DiskContents {
    pub(crate) records: BTreeMap<Index, Record>,
    pub(crate) states: BTreeMap<Index, MachineState>,
}

#[derive(Debug)]
enum MemoryJob {
    Write(Box<Persist>, Vec<Record>),
    Keep(MachineState),
}

impl MemoryStorage {
    fn queue(&self, job: MemoryJob) {
        // After a failure the writer is gone. It has already reported the error.
        let _ = self.jobs.send((job, self.brake()));
    }

    /// Paused time need not wait for a stalled disk.
    fn brake(&self) -> Option<TimeBrake> {
        let brake = TimeBrake::engage()?;
        if self.disk.platter.lock().stalled { None } else { Some(brake) }
    }
}

impl Storage for MemoryStorage {
    fn recovered(&self) -> Durable {
        self.recovered.clone()
    }

    fn progress(&self) -> watch::Receiver<WriteProgress> {
        self.progress.clone()
    }

    fn submit(&mut self, persist: Persist, records: Vec<Record>) {
        self.contents.write(&persist.write, &records);
        self.queue(MemoryJob::Write(Box::new(persist), records));
    }

    fn keep(&mut self, state: MachineState) {
        self.contents.keep(&state);
        self.queue(MemoryJob::Keep(state));
    }

    fn state(&self, last: EntryId) -> Option<MachineState> {
        self.contents.state(last)
    }

    fn read(&self, id: EntryId) -> Lookup<Record> {
        self.contents.read(id).map_or(Lookup::Gone, Lookup::Here)
    }

    // Everything is in memory, so a node never fetches. A storage that wraps this one may.

    fn fetch(&self, stretch: Stretch) -> FetchFuture {
        Box::pin(future::ready(self.contents.stretch(stretch)))
    }

    fn saved_settings(&self) -> Option<String> {
        self.disk.platter.lock().settings.clone()
    }

    fn save_settings(&self, settings: &str) -> io::Result<()> {
        self.disk.platter.lock().settings = Some(settings.to_owned());
        Ok(())
    }

    async fn close(self) {
        let _brake = self.brake();
        let MemoryStorage { jobs, mut progress, .. } = self;
        drop(jobs);
        // The writer ends when its queue is empty.
        while progress.changed().await.is_ok() {}
    }
}

/// Writes for one opening: takes everything queued, syncs it once and reports.
fn write_all(
    platter: &SharedDisk,
    opening: u64,
    queue: &mpsc::Receiver<(MemoryJob, Option<TimeBrake>)>,
    report: &watch::Sender<WriteProgress>,
) {
    while let Ok(first) = queue.recv() {
        let mut state = platter.ready(opening);
        let _resumed = state.resumed.take();
        if state.opening != opening {
            return;
        }

        // The brakes hold paused time until the report is out.
        let (jobs, _brakes): (Vec<_>, Vec<_>) = iter::once(first).chain(queue.try_iter()).unzip();
        let outcome = state.sync(jobs.into_iter());
        drop(state);

        match outcome {
            Ok((persisted, kept)) => report.send_modify(|progress| {
                progress.persisted = progress.persisted.max(persisted);
                progress.kept = progress.kept.max(kept);
            }),
            Err(error) => return report.send_modify(|progress| progress.failed = Some(error)),
        }
    }
}

impl SharedDisk {
    fn lock(&self) -> MutexGuard<'_, DiskState> {
        // Nothing panics while it holds the lock, except a failing test.
        lock(&self.state)
    }

    /// Waits until the disk is not stalled, or until this opening is over.
    fn ready(&self, opening: u64) -> MutexGuard<'_, DiskState> {
        self.changed
            .wait_while(self.lock(), |state| {
                state.waiting = state.stalled && state.opening == opening;
                state.waiting
            })
            .unwrap_or_else(PoisonError::into_inner)
    }
}

impl DiskState {
    /// Performs the jobs in order, as one sync. Returns the last write and the last snapshot.
    fn sync(
        &mut self,
        group: impl Iterator<Item = MemoryJob>,
    ) -> Result<(WriteId, Index), StorageError> {
        if std::mem::take(&mut self.fails) {
            return Err(StorageError::Disk {
                what: "a group".to_owned(),
                reason: "the test planted a failure".to_owned(),
            });
        }

        let mut persisted = WriteId::NONE;
        let mut kept = Index::ZERO;
        for job in group {
            match job {
                MemoryJob::Write(persist, records) => {
                    self.durable.apply(&persist.write);
                    self.contents.write(&persist.write, &records);
                    persisted = persist.id;
                }
                MemoryJob::Keep(state) => {
                    self.contents.keep(&state);
                    kept = kept.max(state.last.index);
                }
            }
        }

        self.syncs += 1;
        Ok((persisted, kept))
    }
}

impl DiskContents {
    /// Applies a write. A snapshot removes the records that it covers; then the new entries replace
    /// all records after `keep`.
    pub(crate) fn write(&mut self, write: &Write, records: &[Record]) {
        match &write.snapshot {
            Some(SnapshotWrite::Compact(snapshot)) => {
                self.records = self.records.split_off(&snapshot.last.index.next());
                self.forget_states_before(snapshot.last.index);
            }
            Some(SnapshotWrite::Install(snapshot)) => {
                self.records.clear();
                self.forget_states_before(snapshot.last.index);
            }
            None => {}
        }

        if let Some(log) = &write.log {
            self.records.split_off(&log.keep.next());
            self.records.extend(records.iter().map(|record| (record.id.index, record.clone())));
        }
    }

    pub(crate) fn keep(&mut self, state: &MachineState) {
        self.states.insert(state.last.index, state.clone());
    }

    /// The snapshot with exactly this last entry.
    pub(crate) fn state(&self, last: EntryId) -> Option<MachineState> {
        self.states.get(&last.index).filter(|state| state.last == last).cloned()
    }

    /// The record of exactly this entry.
    pub(crate) fn read(&self, id: EntryId) -> Option<Record> {
        self.records.get(&id.index).filter(|record| record.id == id).cloned()
    }

    /// The records of this stretch. The first one must exist.
    pub(crate) fn stretch(&self, stretch: Stretch) -> Result<Vec<Record>, StorageError> {
        let first = stretch.first;
        if self.read(first).is_none() {
            return Err(StorageError::entry(first.index, NOT_THERE));
        }

        Ok(stretch.of(self.records.range(first.index..).map(|(_, record)| record.clone())))
    }

    fn forget_states_before(&mut self, index: Index) {
        self.states = self.states.split_off(&index);
    }
}
