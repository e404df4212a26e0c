//! The disk of a simulated server: the real log on a simulated file system. Syncs take a while, and
//! most durable data has to be fetched. The disk can lose power, fail a sync, hang and be full.
//!
//! Beside the log, it keeps what the log should hold as a plain list. Both are compared after every
//! crash.

use std::collections::VecDeque;
use std::sync::mpsc::TryRecvError;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use quorate_spec::{Configuration, Durable, EntryId, Index, NodeId, Persist, WriteId};
use quorate_sync::{GroupWriter as _, QueueState};
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::boundary::{Boundary, Hook};
use super::dice::Dice;
use super::files::at_rest::NamedFile;
use super::files::{DiskFault, Files, SimFolder};
use crate::disk::format::Format;
use crate::disk::log_storage::{self, LogStorage, Opened, Writer};
use crate::disk::log_writer::{Job, LogWriter};
use crate::disk::small_files::open_register;
use crate::disk::snapshot_files::StateWriter;
use crate::disk::{DirectoryIdentity, OpenError};
use crate::memory::DiskContents;
use crate::peers::Register;
use crate::runtime::lock::lock;
use crate::storage::chunks::ChunkStore;
use crate::storage::record::{MachineState, Record};
use crate::storage::{
    FetchFuture, Lookup, StateBytes, Storage, StorageError, Stretch, WriteProgress,
};

const FORMAT: Format = Format { seed: 7 };

/// Only about the last three entries are in memory.
const RECENT: usize = 300;

/// The disk of one server. Clones share the same disk.
#[derive(Clone)]
pub(super) struct SimDisk(Arc<SharedSimDisk>);

struct SharedSimDisk {
    files: Files,
    state: Mutex<SimDiskState>,
    changed: Notify,
}

#[derive(Clone)]
struct SimDiskState {
    /// What the log certainly holds.
    durable: Arc<Durable>,
    contents: DiskContents,
    /// Writes that are not durable yet, oldest first.
    dirty: VecDeque<(Persist, Vec<Record>)>,
    /// Incremented whenever the disk is opened or loses power. Only the latest opening may write.
    opening: u64,
    has_failed: bool,
    still_until: Option<Instant>,
    /// Nothing becomes durable while this is true.
    held: bool,
    /// The last snapshot that was harmed while the node was down, and its list of chunks.
    harmed: Option<(Index, Vec<NamedFile>)>,
    dice: Dice,
}

/// The effect of a crash on pending writes.
#[derive(Clone, Debug, Default)]
pub(super) struct Loss {
    /// How many pending writes were lost.
    pub(super) lost: usize,
    /// How many pending writes had reached the disk.
    pub(super) kept: usize,
    /// How the recovered log differs from what it should be.
    pub(super) wrong: Option<String>,
}

impl SimDisk {
    /// An empty disk, for a server of a cluster that starts with this configuration.
    pub(super) fn new(node: NodeId, configuration: Configuration, mut dice: Dice) -> SimDisk {
        let files = Files::new(Dice::new(dice.next(), 0), None);
        let (root, log) = (files.folder("root"), files.folder("log"));
        let identity = DirectoryIdentity { cluster: 1, node, incarnation: FORMAT.seed };
        identity
            .write_draft(&root)
            .and_then(|()| identity.complete(&root, &log, configuration.clone()))
            .expect("the disk is in order");
        let state = SimDiskState {
            durable: Arc::new(Durable::genesis(configuration)),
            contents: DiskContents::default(),
            dirty: VecDeque::new(),
            opening: 0,
            has_failed: false,
            still_until: None,
            held: false,
            harmed: None,
            dice,
        };
        SimDisk(Arc::new(SharedSimDisk { files, state: Mutex::new(state), changed: Notify::new() }))
    }

    /// Another disk with the same contents. The node must be down.
    #[cfg(test)]
    pub(super) fn copy(&self) -> SimDisk {
        let (files, state) = (self.0.files.copy(), Mutex::new(self.lock().clone()));
        SimDisk(Arc::new(SharedSimDisk { files, state, changed: Notify::new() }))
    }

    /// Opens the disk for a starting node. `hook` is called at each boundary that the disk passes.
    pub(super) fn open(&self, hook: Hook) -> SimStorage {
        // A node that is still running cannot write any more.
        assert_eq!(self.crash(true).wrong, None);
        let opening = self.lock().opening;
        let opened = read(&self.0.files).expect("the last crash has checked the log");
        let (log, (writer, states)) = opened.start(Arc::new(()));
        let this = Opening { disk: self.clone(), opening, hook };
        tokio::spawn(this.clone().write_all(writer));
        tokio::spawn(this.clone().keep_all(states));
        SimStorage { this, log }
    }

    /// What the node knows of its peers. Call it after [`SimDisk::open`].
    pub(super) fn register(&self) -> Result<Register, OpenError> {
        let root = self.0.files.folder("root");
        let identity = DirectoryIdentity::read(&root)?.expect("the directory was completed");
        open_register(&root, &identity)
    }

    /// Damages the chunks of all snapshots until the next crash. A node could not start from them.
    pub(super) fn rot_chunks(&self) {
        self.0.files.misread(|name| name.starts_with("states/") && name.len() > 64);
    }

    pub(super) fn files(&self) -> &Files {
        &self.0.files
    }

    /// Harms the snapshot with which the log begins. The node must be down.
    #[cfg(all(test, feature = "optimised"))]
    pub(super) fn lose_snapshot(&self, is: impl Fn(&str) -> bool, removes: bool) {
        let list = self.0.files.find(super::at_rest::is_list);
        self.0.files.harm(is, removes);
        let mut state = self.lock();
        state.harmed = Some((state.durable.log.base().index, list));
    }

    /// The last entry of the last snapshot that was harmed.
    pub(super) fn harmed_up_to(&self) -> Option<Index> {
        self.lock().harmed.as_ref().map(|(index, _)| *index)
    }

    /// Whether the snapshot is lost, and no other one is durable.
    pub(super) fn lacks_state(&self) -> bool {
        let state = self.lock();
        state.harmed.as_ref().is_some_and(|(index, files)| {
            state.contents.states.keys().all(|kept| kept <= index)
                && !files.iter().any(|file| self.0.files.is_replaced(file))
        })
    }

    /// Simulates a power loss, or only the end of the process. Durable data stays, and any part of
    /// the group that is being written.
    pub(super) fn lose_power(&self) -> Loss {
        let only_process = self.lock().dice.chance(30);
        self.crash(only_process)
    }

    fn crash(&self, only_process: bool) -> Loss {
        let files = &self.0.files;
        files.misread(|_| false);
        match only_process {
            true => files.kill(),
            false => files.lose_power(),
        }
        let mut state = self.lock();
        state.opening += 1;
        let loss = state.compare(read(files));
        drop(state);
        self.0.changed.notify_waiters();
        loss
    }

    /// Sets the fault of the next sync, or removes it.
    pub(super) fn set_fault(&self, fault: Option<DiskFault>) {
        self.0.files.set_fault(fault);
    }

    /// Lets nothing become durable for this time.
    pub(super) fn stand_still(&self, span: Duration) {
        self.lock().still_until = Some(Instant::now() + span);
    }

    /// Lets nothing become durable until `hold(false)`.
    pub(super) fn hold(&self, held: bool) {
        self.lock().held = held;
        self.0.changed.notify_waiters();
    }

    /// The least that would survive a power loss now.
    pub(super) fn durable(&self) -> Arc<Durable> {
        Arc::clone(&self.lock().durable)
    }

    /// Every state that a power loss now could leave: after no pending write, after the first, and
    /// so on.
    pub(super) fn possible(&self) -> Vec<Durable> {
        let state = self.lock();
        let mut durable = Durable::clone(&state.durable);
        let mut all = vec![durable.clone()];
        for (persist, _) in &state.dirty {
            durable.apply(&persist.write);
            all.push(durable.clone());
        }
        all
    }

    pub(super) fn has_failed(&self) -> bool {
        self.lock().has_failed
    }

    /// Whether a snapshot up to this index is durable.
    pub(super) fn has_state(&self, index: Index) -> bool {
        self.lock().contents.states.contains_key(&index)
    }

    fn lock(&self) -> MutexGuard<'_, SimDiskState> {
        lock(&self.0.state)
    }
}

/// Recovers the log. After a failed sync, an operator starts the node again.
fn read(files: &Files) -> Result<Opened<SimFolder>, OpenError> {
    loop {
        let (log, states) = (files.folder("log"), files.folder("states"));
        match log_storage::read(&log, states, FORMAT, RECENT) {
            Err(OpenError::Io { .. }) => {}
            other => return other,
        }
    }
}

impl SimDiskState {
    /// Compares the recovered log with every state that the crash may have left.
    fn compare(&mut self, opened: Result<Opened<SimFolder>, OpenError>) -> Loss {
        let all = self.dirty.len();
        let opened = match opened {
            Ok(opened) => opened,
            Err(error) => return Loss { wrong: Some(error.to_string()), ..Loss::default() },
        };
        let found = opened.durable();
        let mut kept = 0;
        while *found != *self.durable {
            if self.dirty.is_empty() {
                let wrong = format!("{found:?} was recovered, and {:?} was written", self.durable);
                return Loss { wrong: Some(wrong), ..Loss::default() };
            }
            self.write_first();
            kept += 1;
        }
        self.dirty.clear();
        let base = self.durable.log.base();
        self.contents.states.retain(|_, kept| kept.last == base);
        let (log, _) = opened.start(Arc::new(()));
        let state = |last| log.state(last).and_then(|state| state.bytes.to_vec().ok());
        // A snapshot for a peer may have replaced a stub.
        let is_kept = |it: &StateBytes, found| it.is_stub() || it.to_vec().ok() == Some(found);
        let mut states = self.contents.states.values();
        let lost = states.find(|it| !state(it.last).is_some_and(|found| is_kept(&it.bytes, found)));
        let harmed = self.harmed.as_ref().map(|(index, _)| *index);
        if let Some(lost) = lost.filter(|it| Some(it.last.index) != harmed) {
            let wrong = Some(format!("{lost:?} was not recovered"));
            return Loss { wrong, ..Loss::default() };
        }
        let wrong = self.contents.records.values().find_map(|record| {
            let stretch = Stretch { first: record.id, entries: 1, bytes: 0 };
            let found = log.reading.read(stretch, &|| false);
            let is_same = found.as_ref().is_ok_and(|found| found.first() == Some(record));
            (!is_same).then(|| format!("{found:?} was recovered instead of {record:?}"))
        });
        Loss { lost: all - kept, kept, wrong }
    }

    /// The first pending write is durable.
    fn write_first(&mut self) {
        if let Some((persist, records)) = self.dirty.pop_front() {
            Arc::make_mut(&mut self.durable).apply(&persist.write);
            self.contents.write(&persist.write, &records);
        }
    }
}

/// One opening of the disk. Tasks replace the threads of the storage.
#[derive(Clone)]
struct Opening {
    disk: SimDisk,
    opening: u64,
    hook: Hook,
}

impl Opening {
    fn is_over(&self) -> bool {
        self.disk.lock().opening != self.opening
    }

    /// Writes one group after another. Writes that arrive meanwhile go into the next group.
    async fn write_all(self, Writer { mut writer, jobs }: Writer<SimFolder>) {
        let mut came = VecDeque::new();
        loop {
            let queue_state = jobs.take(&mut came);
            if self.is_over() {
                return;
            }
            if let Err(error) = came.drain(..).try_for_each(|job| writer.note(job)) {
                return self.end(writer, Err(error));
            }
            match (writer.is_ready() && !self.disk.lock().held, queue_state) {
                (true, _) => {}
                (false, QueueState::Closed) => return self.end(writer, Ok(())),
                (false, _) => {
                    self.disk.0.changed.notified().await;
                    continue;
                }
            }
            self.works((1, 6)).await;
            if self.is_over() {
                return;
            }
            let Some(group) = writer.group() else { continue };
            let written = writer.write(&group);
            if written.is_ok() {
                self.durable(group.persisted);
            }
            (self.hook)(Boundary::Synced);
            let later = self.disk.lock().dice.millis(0, 2);
            sleep(later).await;
            if self.is_over() {
                return;
            }
            if let Err(error) = written {
                return self.end(writer, Err(error));
            }
            writer.show(&group);
            writer.report(&group);
            (self.hook)(Boundary::Reported);
            while matches!(writer.tidy(), Ok(true)) {}
        }
    }

    fn end(&self, writer: LogWriter<SimFolder>, ended: Result<(), StorageError>) {
        self.disk.lock().has_failed = ended.is_err();
        writer.finish(ended);
        self.disk.0.changed.notify_waiters();
    }

    /// Every write up to this one is durable.
    fn durable(&self, last: WriteId) {
        let mut state = self.disk.lock();
        while state.dirty.front().is_some_and(|(persist, _)| persist.id <= last) {
            state.write_first();
        }
    }

    /// Writes one snapshot after another, without delaying other writes.
    async fn keep_all(self, states: StateWriter<SimFolder>) {
        loop {
            let state = match states.queue.try_recv() {
                Ok(state) => state,
                Err(TryRecvError::Disconnected) => break,
                Err(TryRecvError::Empty) => {
                    self.disk.0.changed.notified().await;
                    if self.is_over() {
                        break;
                    }
                    continue;
                }
            };
            self.works((3, 60)).await;
            while self.disk.lock().held && !self.is_over() {
                self.disk.0.changed.notified().await;
            }
            if self.is_over() {
                break;
            }
            let job = states.snapshots.keep(state.clone());
            if let (Job::Kept(_), Ok(bytes)) =
                (&job, self.disk.0.files.faithfully(|| state.bytes.to_vec()))
            {
                // A copy, because the original would keep its chunks on the disk.
                let copy = MachineState { last: state.last, bytes: bytes.into() };
                self.disk.lock().contents.keep(&copy);
            }
            (self.hook)(Boundary::Kept);
            // If the log writer has ended, the node knows why.
            let _ = states.jobs.send(job);
            self.disk.0.changed.notify_waiters();
        }
        drop(states);
        self.disk.0.changed.notify_waiters();
    }

    /// Waits for as long as a piece of work takes.
    async fn works(&self, (least, most): (u64, u64)) {
        let takes = {
            let dice = &mut self.disk.lock().dice;
            let slow = dice.chance(5);
            dice.millis(least, if slow { 10 * most } else { most })
        };
        sleep(takes).await;
        loop {
            let still = self.disk.lock().still_until.filter(|until| *until > Instant::now());
            match still {
                Some(until) => sleep_until(until).await,
                None => return,
            }
        }
    }
}

/// An open [`SimDisk`].
pub(super) struct SimStorage {
    this: Opening,
    log: LogStorage<SimFolder>,
}

impl SimStorage {
    fn submitted(&self) {
        self.this.disk.0.changed.notify_waiters();
        (self.this.hook)(Boundary::Submitted);
    }
}

impl Storage for SimStorage {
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
        if !self.this.is_over() {
            self.this.disk.lock().dirty.push_back((persist.clone(), records.clone()));
        }
        self.log.submit(persist, records);
        self.submitted();
    }

    fn keep(&mut self, state: MachineState) {
        self.log.keep(state);
        self.submitted();
    }

    fn state(&self, last: EntryId) -> Option<MachineState> {
        self.log.state(last)
    }

    fn read(&self, id: EntryId) -> Lookup<Record> {
        self.log.read(id)
    }

    /// Reads from the disk after a random delay, which may be longer than an election. While the
    /// disk hangs, the read hangs too.
    fn fetch(&self, stretch: Stretch) -> FetchFuture {
        let (this, reading) = (self.this.clone(), self.log.reading.clone());
        Box::pin(async move {
            let (takes, still) = {
                let mut state = this.disk.lock();
                let most = match state.dice.below(20) {
                    0 => 500,
                    1..4 => 40,
                    _ => 3,
                };
                (state.dice.millis(0, most), state.still_until)
            };
            sleep(takes).await;
            if let Some(still) = still {
                sleep_until(still).await;
            }
            let found = reading.read(stretch, &|| false);
            (this.hook)(Boundary::Fetched);
            found
        })
    }

    async fn close(self) {
        let SimStorage { this, log } = self;
        let mut closed = std::pin::pin!(log.close());
        // The tasks notice the end of their queues when they look at them again.
        while timeout(Duration::from_millis(1), closed.as_mut()).await.is_err() {
            this.disk.0.changed.notify_waiters();
        }
    }
}
