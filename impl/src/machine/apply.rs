//! Passes committed entries to the state machine, in order, and answers the clients.

use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};

use quorate_spec::{EntryId, Index, Log};
use quorate_sync::Published;
use tokio::sync::{mpsc, watch};

use crate::machine::StateMachine;
use crate::machine::batch_pace::BatchPace;
use crate::machine::comparison::odd_copy::OddCopy;
use crate::machine::comparison::pace::SnapshotRest;
use crate::machine::comparison::replay::LoggedDigest;
use crate::machine::comparison::standing::StandingEvent;
use crate::machine::export::{ExportJob, Exporter};
use crate::machine::outcomes::RecentOutcomes;
use crate::machine::pending::{Answers, PendingProposals, ProposalAnswer};
use crate::machine::schedule::SnapshotSchedule;
use crate::machine::sessions::Sessions;
use crate::machine::snapshots::{SnapshotResult, Snapshots};
use crate::machine::thread::{MachineThread, RealSnapshot};
use crate::runtime::host::NodeHost;
use crate::runtime::limits::{Limits, SizeLimit};
use crate::runtime::lock::PlainFlag;
use crate::storage::chunks::ChunkStore;
use crate::storage::fetches::{Consumer, EntriesInMemory, Fetches};
use crate::storage::record::{Content, MachineState, Payload};
use crate::storage::{Lookup, Storage};
use crate::telemetry::health::Stalls;
use crate::telemetry::metrics::Metrics;

/// A committed entry for the state machine.
#[derive(Debug)]
pub(crate) struct Committed {
    pub(super) id: EntryId,
    pub(super) command: Option<Payload>,
    pub(super) answer: Option<ProposalAnswer>,
}

/// A job for the state machine's thread.
#[derive(Debug)]
pub(super) enum MachineWork {
    /// Applies these entries.
    Apply(Vec<Committed>),
    /// Replaces the machine's state by this snapshot.
    Restore(MachineState),
    /// Takes a snapshot, unless one is being written.
    Snapshot,
    /// Like `Snapshot`, but a durable machine writes a real one too.
    SnapshotCopy,
    /// Writes the present state to a file.
    Export(ExportJob),
}

/// A committed entry is missing in the storage, although the protocol knows it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct MissingEntry(pub(crate) Index);

/// The owner's end of the queue to the state machine. The queue is short, and the owner never
/// blocks on it: entries that do not fit stay in the log until there is room.
#[derive(Debug)]
pub(crate) struct ApplyQueue {
    queue: mpsc::Sender<MachineWork>,
    failure: MachineFailure,
    pub(crate) odd_copy: OddCopy,
    delivered: Index,
    commit_index: Index,
    /// A snapshot to restore before any later entry.
    restore: Option<MachineState>,
    /// Whether the machine has to be asked for a snapshot.
    wants_snapshot: bool,
    pub(crate) wants_copy: bool,
    /// The machine lacks the state before the log, so it gets no entry until it has restored a snapshot.
    pub(crate) lacks_state: bool,
    /// For a durable machine, up to where the log is durable. The machine gets nothing later.
    durable: Option<Index>,
    /// The next entry is being fetched from disk, so room in the queue is of no use yet.
    waits: bool,
    /// The maximum size of a batch. A single entry may be larger.
    most: SizeLimit,
}

impl ApplyQueue {
    /// Delivers the entries after `from`. Also returns the thread's end of the queue.
    fn new(from: Index, limits: &Limits) -> (ApplyQueue, mpsc::Receiver<MachineWork>) {
        let (queue, work) = mpsc::channel(limits.batches);
        let delivery = ApplyQueue {
            odd_copy: OddCopy { standing: Arc::default(), exporter: Exporter::new(&queue) },
            queue,
            failure: MachineFailure::default(),
            delivered: from,
            commit_index: from,
            restore: None,
            wants_snapshot: false,
            wants_copy: false,
            lacks_state: false,
            durable: None,
            waits: false,
            most: limits.batch_limit(),
        };
        (delivery, work)
    }

    /// Restores a leader's snapshot. It replaces all entries that it covers, so those are not
    /// delivered any more.
    pub(crate) fn restore(&mut self, state: MachineState) {
        self.restore = Some(state);
        self.lacks_state = false;
    }

    /// Asks for a snapshot of everything that was delivered.
    pub(crate) fn snapshot(&mut self) {
        self.wants_snapshot = true;
    }

    /// Whether the machine keeps its own data.
    pub(crate) fn is_durable(&self) -> bool {
        self.durable.is_some()
    }

    /// Whether the machine's state differs from the other members' states, so that no peer may get its snapshots.
    pub(crate) fn state_differs(&self) -> bool {
        self.odd_copy.standing.differs()
    }

    /// The log is durable up to `index`.
    pub(crate) fn persisted(&mut self, index: Index) {
        if self.is_durable() {
            self.durable = Some(index);
        }
    }

    /// The last entry that the machine has got.
    pub(crate) fn delivered(&self) -> Index {
        self.delivered
    }

    /// The last entry that the machine may get.
    fn limit(&self) -> Index {
        self.commit_index.min(self.durable.unwrap_or(self.commit_index))
    }

    /// Allows delivery up to `index`.
    pub(crate) fn commit(&mut self, index: Index) {
        self.commit_index = self.commit_index.max(index);
    }

    /// Whether there is anything to deliver.
    pub(crate) fn is_behind(&self) -> bool {
        match &self.restore {
            Some(state) => self.durable.is_none_or(|durable| durable >= state.last.index),
            None if self.lacks_state => false,
            None => self.wants_snapshot || self.wants_copy || self.delivered < self.limit(),
        }
    }

    /// Whether something could be delivered at once if the queue had room.
    pub(crate) fn needs_room(&self) -> bool {
        self.is_behind() && !self.waits
    }

    /// Waits until the queue has room. Safe to cancel.
    pub(crate) async fn room(&self) {
        // If the machine is gone, this returns at once; `machine_gone` reports it.
        let _ = self.queue.reserve().await;
    }

    /// Waits until the state machine's thread has ended, which happens only after an error or a
    /// panic.
    pub(crate) async fn machine_gone(&self) {
        self.queue.closed().await;
    }

    /// Why the state machine's thread has ended, unless it panicked.
    pub(crate) fn failure(&self) -> Option<&String> {
        self.failure.get()
    }

    /// Delivers committed entries that are in memory, as far as the queue has room. Starts to fetch
    /// the next entry if it is on disk.
    pub(crate) fn advance(
        &mut self,
        log: &Log,
        storage: &dyn Storage,
        fetches: &mut Fetches,
        pending: &mut PendingProposals,
    ) -> Result<(), MissingEntry> {
        self.waits = false;
        while self.is_behind() {
            let Ok(permit) = self.queue.try_reserve() else { break };

            if let Some(state) = self.restore.take() {
                self.delivered = state.last.index;
                permit.send(MachineWork::Restore(state));
                continue;
            }
            if std::mem::take(&mut self.wants_snapshot) {
                permit.send(MachineWork::Snapshot);
                continue;
            }
            if std::mem::take(&mut self.wants_copy) {
                permit.send(MachineWork::SnapshotCopy);
                continue;
            }

            let in_memory = fetches.in_memory(Consumer::Machine, storage);
            let (batch, away) = next_batch(self, log, &in_memory, pending)?;
            if let Some(last) = batch.last() {
                self.delivered = last.id.index;
                permit.send(MachineWork::Apply(batch));
            } else if let Some(first) = away {
                self.waits = true;
                fetches.begin(Consumer::Machine, first, storage);
                return Ok(());
            }
        }

        fetches.has(Consumer::Machine, self.delivered);
        Ok(())
    }
}

/// The next batch of entries. Also returns the entry that ended the batch because it must be
/// fetched from disk.
fn next_batch(
    delivery: &ApplyQueue,
    log: &Log,
    in_memory: &EntriesInMemory<'_>,
    pending: &mut PendingProposals,
) -> Result<(Vec<Committed>, Option<EntryId>), MissingEntry> {
    let mut batch = Vec::new();
    let mut bytes = 0_usize;
    let mut index = delivery.delivered;

    while index < delivery.limit() && batch.len() < delivery.most.count {
        index = index.next();
        let term = log.term_at(index).ok_or(MissingEntry(index))?;
        let id = EntryId { term, index };
        let record = match in_memory.read(id) {
            Lookup::Here(record) => record,
            Lookup::Away => return Ok((batch, Some(id))),
            Lookup::Gone => return Err(MissingEntry(index)),
        };

        bytes = bytes.saturating_add(record.len());
        if bytes > delivery.most.bytes && !batch.is_empty() {
            break;
        }

        let command = match record.content {
            Content::NoOp | Content::Configuration => None,
            Content::Command(payload) => Some(payload),
        };
        batch.push(Committed { id, command, answer: pending.committed(id) });
    }
    Ok((batch, None))
}

/// A handle to the state machine's thread. It is a thread and not a task: a slow command would
/// block every task on the same worker, including the owner of the node.
#[derive(Debug)]
pub(crate) struct Applier {
    /// The last applied entry.
    pub(crate) applied: watch::Receiver<Index>,
    pub(crate) outcomes: Arc<RecentOutcomes>,
    killed: Arc<PlainFlag>,
}

/// Why the state machine's thread has ended, unless it panicked.
type MachineFailure = Arc<OnceLock<String>>;

/// What the state machine's thread begins with.
pub(crate) struct MachineParts<M> {
    pub(crate) machine: Sessions<M>,
    /// The machine has applied everything up to this entry.
    pub(crate) last: EntryId,
    pub(crate) logged_digest: Option<LoggedDigest>,
    pub(crate) schedule: SnapshotSchedule,
    pub(crate) published: Arc<Published>,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) stalls: Arc<Stalls>,
    pub(crate) chunks: ChunkStore,
}

/// What the state machine's thread sends to the driver.
pub(crate) struct MachineOutputs {
    pub(crate) snapshots: mpsc::Receiver<SnapshotResult>,
    pub(crate) answers: mpsc::UnboundedReceiver<Answers>,
}

impl Applier {
    /// Starts the thread. Also returns the queue to the thread, and the queues from it.
    pub(crate) fn start(
        parts: MachineParts<impl StateMachine>,
        limits: &Limits,
        host: &impl NodeHost,
    ) -> (Applier, ApplyQueue, MachineOutputs) {
        let MachineParts {
            mut machine,
            last,
            logged_digest,
            mut schedule,
            published,
            metrics,
            stalls,
            chunks,
        } = parts;
        let is_durable = machine.is_durable();
        schedule.reads_state = !is_durable;

        let (mut delivery, queue) = ApplyQueue::new(last.index, limits);
        delivery.odd_copy.standing = Arc::clone(&machine.standing);
        if logged_digest.is_some() {
            machine.standing.step(StandingEvent::Replaying);
        }
        if is_durable {
            delivery.durable = Some(last.index);
        }

        let (alive, applied) = watch::channel(last.index);
        let (taken, snapshots) = mpsc::channel(1);
        let (answered, answers) = mpsc::unbounded_channel();
        let applier = Applier { applied, outcomes: Arc::default(), killed: Arc::default() };

        let has_state = is_durable || last.index > Index::ZERO;
        let real =
            if machine.owes_snapshot { RealSnapshot::Wanted } else { RealSnapshot::Unwanted };
        let mut thread = MachineThread {
            has_saved_verdict: machine.standing.differs(),
            machine,
            pace: if host.calls_take_time() { Some(BatchPace::new(stalls.patience)) } else { None },
            stalls,
            outcomes: Arc::clone(&applier.outcomes),
            answers: answered,
            last: if has_state { Some(last) } else { None },
            resumed: last,
            can_commit: false,
            real,
            logged_digest,
            rest: SnapshotRest::default(),
            schedule,
            published,
            host: host.clone(),
            snapshots: Snapshots { taken, metrics, chunks, alive },
        };

        let killed = Arc::clone(&applier.killed);
        let failure = Arc::clone(&delivery.failure);
        host.serve(queue, move |work| {
            if killed.load(Ordering::Acquire) {
                return false;
            }
            let Err(why) = thread.perform(work) else { return true };
            // Stored before the queue closes, so the owner finds it when it notices the closed queue.
            let _ = failure.set(why);
            false
        });
        (applier, delivery, MachineOutputs { snapshots, answers })
    }

    /// Ends the thread after its current batch.
    pub(crate) fn kill(&self) {
        self.killed.store(true, Ordering::Release);
    }

    /// Waits until the thread has ended and every captured state of the machine is dropped. The
    /// thread ends when it is killed or its queue is closed.
    pub(crate) async fn ended(mut self) {
        while self.applied.changed().await.is_ok() {}
    }
}

#[cfg(test)]
mod tests {
    use quorate_spec::durable::{LogWrite, Write};
    use quorate_spec::{Configuration, Durable, Entries, NodeId, Persist, Term, WriteId};

    use super::*;
    use crate::memory::MemoryDisk;
    use crate::storage::record::Record;

    #[tokio::test]
    async fn a_batch_is_bounded_by_entries_and_by_bytes() {
        let configuration = Configuration::of([NodeId(1)]);
        let mut storage = MemoryDisk::new(configuration.clone()).open();
        let lengths = [4, 4, 1, 4, 20, 4, 1, 1, 1];
        let entries = Entries::of_term(Index(0), Term(1), lengths.len() as u64);
        let mut log = Durable::genesis(configuration).log;
        log.append(&entries);
        let records = entries.ids(Index(0)).zip(lengths).map(|(id, length)| Record {
            id,
            content: Content::Command(Arc::from(vec![0; length])),
        });
        let records = records.collect();
        let write = Write { log: Some(LogWrite { keep: Index(0), entries }), ..Write::default() };
        storage.submit(Persist { id: WriteId(1), write }, records);

        let limits =
            Limits { batches: 8, entries_per_batch: 3, bytes_per_batch: 9, ..Limits::default() };
        let (mut delivery, mut batches) = ApplyQueue::new(Index(0), &limits);
        delivery.commit(Index(lengths.len() as u64));
        let (mut fetches, mut pending) =
            (Fetches::new(&Limits::default()), PendingProposals::default());
        delivery.advance(&log, &storage, &mut fetches, &mut pending).expect("it is all there");
        let mut delivered = Vec::new();
        while let Ok(MachineWork::Apply(batch)) = batches.try_recv() {
            delivered.push(batch.iter().map(|it| it.id.index.0).collect::<Vec<u64>>());
        }
        assert_eq!(delivered, [vec![1, 2, 3], vec![4], vec![5], vec![6, 7, 8], vec![9]]);
    }
}
