//! The log writer: one thread that makes all queued writes durable with a single sync.
//! [`quorate_sync::run`] decides when it writes, reports and ends; loom checks that function.

use std::any::Any;
use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Instant;

use quorate_spec::durable::{SnapshotWrite, Write};
use quorate_spec::{Configuration, Durable, EntryId, Index, Persist, Term, WriteId};
use quorate_sync::{LogChange, Receiver, RecordPlace};
use tokio::sync::watch;

use crate::disk::device::DiskFolder;
use crate::disk::durable_marker::DurableMarker;
use crate::disk::format::{Format, Head};
use crate::disk::segments::LogEnd;
use crate::disk::snapshot_files::SnapshotFiles;
use crate::runtime::advice::{RECOVER, REPLACE};
use crate::storage::record::Record;
use crate::storage::{StorageError, WriteProgress};
use crate::telemetry::syncs::Syncs;

/// A request to the log writer.
#[derive(Debug)]
pub(crate) enum Job {
    Write(Box<Persist>, Vec<Record>),
    /// A snapshot is durable in its file.
    Kept(EntryId),
    /// The disk had no room for a snapshot. Only a write that needs the snapshot fails.
    Abandoned(EntryId, StorageError),
    /// A snapshot could not be written.
    Failed(StorageError),
    /// This segment is damaged. Later groups go into another one. A removed one is written again.
    AbandonSegment(u32),
    /// The mark is damaged.
    RenewMark,
    /// Makes the writer panic.
    #[cfg(test)]
    Panic,
}

/// The writes that are in no group yet, each with the records of its entries.
type WriteQueue = VecDeque<(Box<Persist>, Vec<Record>)>;

/// The maximum number of command bytes in one group. A larger group would take long to sync, so the
/// rest waits for the next group.
const BYTES_PER_GROUP: usize = 4 << 20;

/// The log writer. The order of the fields is the order in which they are dropped: `report` must be
/// last, because the directory can be opened again once `report` is gone.
pub(crate) struct LogWriter<D: DiskFolder> {
    pub(super) end: LogEnd<D>,
    pub(super) mark: DurableMarker<D::File>,
    pub(super) snapshots: Arc<SnapshotFiles<D>>,
    pub(super) queue: WriteQueue,
    /// Snapshots that have a file.
    pub(super) states: BTreeMap<Index, EntryId>,
    /// Snapshots that have got no file, each with the reason.
    pub(super) abandoned: Vec<(EntryId, StorageError)>,
    pub(super) log: GroupEncoder,
    pub(super) syncs: Syncs,
    /// Keeps the directory locked.
    pub(super) _directory: Arc<dyn Any + Send + Sync>,
    pub(super) report: watch::Sender<WriteProgress>,
}

/// What is on the disk, including the group that is being written.
pub(super) struct GroupEncoder {
    pub(super) format: Format,
    pub(super) durable: Durable,
    /// The number of the last group.
    pub(super) group: u64,
    /// The encoded group.
    pub(super) bytes: Vec<u8>,
    /// See [`DiskFolder::PAGE`].
    pub(super) page: usize,
}

/// Describes a group: the writes that share one sync.
pub(crate) struct Group {
    /// The last write in the group.
    pub(crate) persisted: WriteId,
    change: LogChange,
    /// The bytes that only fill the last page.
    padding: usize,
    /// The bytes of the commands that the group has taken from the queue.
    commands: u64,
}

impl<D: DiskFolder> LogWriter<D> {
    /// Writes until the storage is closed and the queue is empty, until the storage is dropped, or
    /// until a write fails.
    pub(super) fn run(mut self, jobs: &Receiver<Job>) {
        let ended = quorate_sync::run(jobs, &mut self);
        self.finish(ended);
    }

    /// Whether there is a group to write.
    pub(crate) fn is_ready(&self) -> bool {
        self.end.is_abandoned || is_ready(&self.queue, &self.states)
    }

    /// Fails if the write needs an abandoned snapshot, because it would wait for ever.
    fn refuse_if_abandoned(&self, persist: &Persist) -> Result<(), StorageError> {
        let Some(needed) = needed_snapshot(&persist.write) else { return Ok(()) };
        match self.abandoned.iter().find(|(last, _)| *last == needed) {
            Some((_, reason)) => Err(reason.clone()),
            None => Ok(()),
        }
    }

    fn renew_mark(&mut self) -> io::Result<()> {
        self.mark = DurableMarker::create(&self.end.disk, self.log.format.seed)?;
        self.mark.advance(self.log.group)?;
        self.end.disk.sync_names()
    }

    /// Forgets the snapshots that no write can need once the log on the disk begins after `base`.
    fn forget_snapshots_before(&mut self, base: Index) {
        self.abandoned.retain(|(last, _)| last.index > base);

        if self.states.first_key_value().is_some_and(|(first, _)| *first < base) {
            self.states = self.states.split_off(&base);
            self.snapshots.obsolete_before(base);
        }
    }

    /// The error for a failed write of `what`, such as "the log".
    fn failure(&self, what: &str, reason: String) -> StorageError {
        let folder = self.end.disk.path("");
        StorageError::Disk { what: format!("{what} in {}", folder.display()), reason }
    }

    /// Reports why the writer has ended.
    pub(crate) fn finish(self, ended: Result<(), StorageError>) {
        match ended {
            // An unsynced mark loses no data. After a power loss it only detects less.
            Ok(()) => drop(self.mark.sync()),
            Err(error) => self.report.send_modify(|progress| progress.failed = Some(error)),
        }
    }
}

impl<D: DiskFolder> quorate_sync::GroupWriter for LogWriter<D> {
    type Job = Job;
    type Group = Group;
    type Failure = StorageError;

    fn note(&mut self, job: Job) -> Result<(), StorageError> {
        match job {
            Job::Write(persist, records) => {
                self.refuse_if_abandoned(&persist)?;
                self.queue.push_back((persist, records));
            }
            Job::Abandoned(last, reason) => {
                self.abandoned.push((last, reason));
                self.queue.iter().try_for_each(|(persist, _)| self.refuse_if_abandoned(persist))?;
                self.report.send_modify(|it| it.abandoned = it.abandoned.max(last.index));
            }
            Job::Kept(last) => {
                self.abandoned.retain(|(abandoned, _)| *abandoned != last);
                self.states.insert(last.index, last);
                self.report.send_modify(|it| it.kept = it.kept.max(last.index));
            }
            Job::Failed(error) => return Err(error),
            Job::AbandonSegment(segment) => {
                self.end.abandon(segment);
                // After an error, the scrub finds the segment again.
                drop(self.end.restore(segment));
            }
            // After an error, the scrub finds the mark again.
            Job::RenewMark => drop(self.renew_mark()),
            #[cfg(test)]
            Job::Panic => panic!("planted"),
        }
        Ok(())
    }

    fn group(&mut self) -> Option<Group> {
        if !self.is_ready() {
            return None;
        }
        let start = self.end.next();
        Some(self.log.next(&mut self.queue, &self.states, start))
    }

    fn write(&mut self, group: &Group) -> Result<(), StorageError> {
        let begun = Instant::now();
        let written = self.end.append(&self.log.bytes);

        self.end.space.queued.fetch_sub(group.commands, Relaxed);
        self.syncs.count(begun.elapsed());
        self.syncs.count_padding(group.padding as u64);

        // The mark comes after the sync, so that it never names a group that a crash can lose.
        written
            .and_then(|()| self.mark.advance(self.log.group))
            .map_err(|error| self.failure("the log", explain(&error)))
    }

    fn show(&mut self, group: &Group) {
        self.end.places.change(&group.change);
    }

    fn report(&mut self, group: &Group) {
        self.report.send_modify(|it| it.persisted = it.persisted.max(group.persisted));
        self.forget_snapshots_before(group.change.base);
    }

    fn tidy(&mut self) -> Result<bool, StorageError> {
        self.end.prepare_spare().map_err(|error| self.failure("the log", error.to_string()))?;
        self.end
            .retire_first()
            .map_err(|error| self.failure("the deletion of compacted entries", error.to_string()))
    }
}

/// Says why a group could not be written.
fn explain(error: &io::Error) -> String {
    match error.kind() {
        // `DiskFolder::create` restores the log's own folder, so the one above it must be gone.
        io::ErrorKind::NotFound => format!(
            "{error}. The node's directory was removed or unmounted: put it back first. {REPLACE}. \
             {RECOVER}"
        ),
        _ => error.to_string(),
    }
}

/// Whether the first write can be written now. A write that makes the log begin with a snapshot
/// waits until that snapshot is durable, and later writes wait behind it. Otherwise a crash could
/// leave the log without its snapshot (rule S5).
fn is_ready(queue: &WriteQueue, states: &BTreeMap<Index, EntryId>) -> bool {
    let Some((persist, _)) = queue.front() else { return false };
    needed_snapshot(&persist.write).is_none_or(|last| states.get(&last.index) == Some(&last))
}

/// The last entry of the snapshot with which this write makes the log begin.
fn needed_snapshot(write: &Write) -> Option<EntryId> {
    write.snapshot.as_ref().map(|begins| begins.snapshot().last)
}

/// The index from which this write replaces the log's entries.
fn first_replaced(write: &Write) -> Option<Index> {
    match &write.snapshot {
        Some(SnapshotWrite::Install(_)) => Some(Index::ZERO),
        _ => write.log.as_ref().map(|log| log.keep.next()),
    }
}

/// The configuration that this write puts at `index`.
fn configuration_at(write: &Write, index: Index) -> Option<&Configuration> {
    let configurations = &write.log.as_ref()?.entries.configurations;
    configurations.iter().find(|(at, _)| *at == index).map(|(_, configuration)| configuration)
}

impl GroupEncoder {
    /// Takes everything that can be written now from the queue, and encodes it as one group.
    fn next(
        &mut self,
        queue: &mut WriteQueue,
        states: &BTreeMap<Index, EntryId>,
        start: RecordPlace,
    ) -> Group {
        self.group += 1;
        self.bytes.clear();
        let mut group = Group {
            persisted: WriteId::NONE,
            change: LogChange::default(),
            padding: 0,
            commands: 0,
        };

        while self.bytes.len() < BYTES_PER_GROUP && is_ready(queue, states) {
            let Some((persist, records)) = queue.pop_front() else { break };
            self.apply(&persist.write, &records, &mut group.change, start);
            group.persisted = persist.id;
            group.commands += records.iter().map(|it| it.len() as u64).sum::<u64>();
        }

        group.padding = self.complete(start);
        group.change.base = self.durable.log.base().index;
        group.change.last = self.durable.log.last().index;
        group
    }

    /// Ends the group with a head, at the end of a page. Returns the bytes of padding.
    pub(super) fn complete(&mut self, start: RecordPlace) -> usize {
        let Durable { hard_state, log } = &self.durable;
        let head = Head { hard_state: *hard_state, base: log.snapshot(), last: log.last() };
        self.format.complete(&mut self.bytes, start, self.group, &head, self.page)
    }

    /// The place of the next record.
    fn place(&self, start: RecordPlace) -> RecordPlace {
        let length = u32::try_from(self.bytes.len()).expect("a group has less than 4 GiB");
        RecordPlace { offset: start.offset + length, ..start }
    }

    /// Applies a write to `durable` and encodes its entries.
    fn apply(
        &mut self,
        write: &Write,
        records: &[Record],
        change: &mut LogChange,
        start: RecordPlace,
    ) {
        self.durable.apply(write);
        if let Some(replaced) = first_replaced(write) {
            self.take_back(replaced, change, start);
        }

        if change.places.is_empty()
            && let Some(first) = records.first()
        {
            change.first = first.id.index;
        }
        for record in records {
            let index = record.id.index;
            let place = self.place(start);
            let previous = self.durable.log.term_at(index.previous()).unwrap_or(Term(0));
            let configuration = configuration_at(write, index);

            self.format.put_entry(
                &mut self.bytes,
                place,
                self.group,
                record,
                previous,
                configuration,
            );
            change.places.push(place);
        }
    }

    /// Takes the entries from index `replaced` on out of the group, so that they are never written.
    fn take_back(&mut self, replaced: Index, change: &mut LogChange, start: RecordPlace) {
        let kept = replaced.0.saturating_sub(change.first.0) as usize;
        if let Some(place) = change.places.get(kept) {
            self.bytes.truncate((place.offset - start.offset) as usize);
            change.places.truncate(kept);
        }
    }
}

#[cfg(test)]
mod tests {
    use quorate_spec::{Configuration, Snapshot, Term};

    use super::*;

    fn id(term: u64, index: u64) -> EntryId {
        EntryId { term: Term(term), index: Index(index) }
    }

    fn install(last: EntryId) -> Write {
        let snapshot = Snapshot::new(last, Configuration::default());
        Write { snapshot: Some(SnapshotWrite::Install(snapshot)), ..Write::default() }
    }

    fn queue(writes: impl IntoIterator<Item = Write>) -> VecDeque<(Box<Persist>, Vec<Record>)> {
        let numbered = writes.into_iter().zip(1..).map(|(write, id)| {
            let persist = Persist { id: WriteId(id), write };
            (Box::new(persist), Vec::new())
        });
        numbered.collect()
    }

    #[test]
    fn a_write_waits_only_for_the_snapshot_that_it_installs() {
        let queue = queue([install(id(2, 9)), Write::default()]);
        let mut states = BTreeMap::from([(Index(5), id(1, 5))]);
        assert!(!is_ready(&queue, &states), "the snapshot is not written yet");
        states.insert(Index(9), id(1, 9));
        assert!(!is_ready(&queue, &states), "only the snapshot of another entry is written");
        states.insert(Index(9), id(2, 9));
        assert!(is_ready(&queue, &states));
    }

    #[test]
    fn entries_do_not_wait_for_a_later_snapshot() {
        let queue = queue([Write::default(), install(id(2, 9))]);
        assert!(is_ready(&queue, &BTreeMap::new()));
    }
}
