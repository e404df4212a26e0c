//! Caches the last entries of the log in memory. Peers and the state machine nearly always need
//! these. Entries that are not durable yet exist only here.

use std::collections::VecDeque;

use quorate_spec::durable::SnapshotWrite;
use quorate_spec::{Index, Persist, Snapshot, WriteId};

use crate::storage::record::Record;
use crate::storage::state::drop_in_background;

/// Approximate memory that a record takes beside its bytes.
const OVERHEAD: usize = 64;

/// The end of the log, without gaps. Records that are not durable stay, even above the limit.
#[derive(Debug)]
pub(super) struct RecentEntries {
    records: VecDeque<(WriteId, Record)>,
    bytes: usize,
    limit: usize,
    /// See [`Storage::passed_on`](crate::storage::Storage::passed_on).
    pub(super) passed_on: Index,
}

/// So many bytes stay although they were passed on, because a new leader's peers may lag a little. More would make
/// each new entry slower, because its memory would not be in the processor's cache.
const MARGIN: usize = 1 << 20;

/// More records than this are freed on another thread.
const MANY: usize = 1024;

impl RecentEntries {
    pub(super) fn new(limit: usize) -> RecentEntries {
        RecentEntries { records: VecDeque::new(), bytes: 0, limit, passed_on: Index::ZERO }
    }

    /// Adds the next record while the log is being recovered.
    pub(super) fn recovered(&mut self, record: Record) {
        self.bytes += weight(record.len());
        self.records.push_back((WriteId::NONE, record));
        self.shrink(WriteId::NONE);
    }

    /// Applies a write. Every write up to `persisted` is durable.
    pub(super) fn write(&mut self, persist: &Persist, records: &[Record], persisted: WriteId) {
        if let Some(snapshot) = &persist.write.snapshot {
            self.remove_covered(snapshot);
        }
        if let Some(log) = &persist.write.log {
            self.remove_after(log.keep);
        }

        for record in records {
            self.bytes += weight(record.len());
            self.records.push_back((persist.id, record.clone()));
        }
        self.shrink(persisted);
    }

    /// Removes the records that the log loses when it begins with this snapshot.
    fn remove_covered(&mut self, snapshot: &SnapshotWrite) {
        let count = match snapshot {
            SnapshotWrite::Compact(Snapshot { last, .. }) => {
                self.records.partition_point(|(_, record)| record.id.index <= last.index)
            }
            SnapshotWrite::Install(_) => self.records.len(),
        };
        let kept = self.records.split_off(count);
        let covered = std::mem::replace(&mut self.records, kept);

        self.bytes -= covered.iter().map(|(_, record)| weight(record.len())).sum::<usize>();
        if covered.len() > MANY {
            drop_in_background(covered);
        }
    }

    fn remove_after(&mut self, keep: Index) {
        while let Some((_, last)) = self.records.back()
            && last.id.index > keep
        {
            self.bytes -= weight(last.len());
            self.records.pop_back();
        }
    }

    /// Removes the oldest durable records until the rest fits the limit. Those that were passed on leave down to the
    /// margin, but only a few at a time, because the driver must not pause when a peer has caught up.
    fn shrink(&mut self, persisted: WriteId) {
        let mut removed = 0;
        while let Some((id, first)) = self.records.front()
            && *id <= persisted
        {
            let is_spare = first.id.index <= self.passed_on && self.bytes > MARGIN;
            if self.bytes <= self.limit && (!is_spare || removed >= MANY) {
                break;
            }

            self.bytes -= weight(first.len());
            self.records.pop_front();
            removed += 1;
        }
    }

    /// The record at this index, if it is cached.
    pub(super) fn at(&self, index: Index) -> Option<&Record> {
        let (_, first) = self.records.front()?;
        let position = index.0.checked_sub(first.id.index.0)?;
        self.records.get(usize::try_from(position).ok()?).map(|(_, record)| record)
    }
}

/// The memory that a record with so many bytes takes.
pub(super) fn weight(length: usize) -> usize {
    length + OVERHEAD
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use quorate_spec::durable::{LogWrite, Write};
    use quorate_spec::{Configuration, Entries, EntryId, Snapshot, Term};

    use super::*;
    use crate::storage::record::Content;

    fn append(recent: &mut RecentEntries, id: u64, keep: u64, count: u64, persisted: u64) {
        let entries = Entries::of_term(Index(keep), Term(id), count);
        let record = |id| Record { id, content: Content::Command(Arc::from([0; 36].as_slice())) };
        let records: Vec<Record> = entries.ids(Index(keep)).map(record).collect();
        let log = Some(LogWrite { keep: Index(keep), entries });
        let persist = Persist { id: WriteId(id), write: Write { log, ..Write::default() } };
        recent.write(&persist, &records, WriteId(persisted));
    }

    fn held(recent: &RecentEntries) -> Vec<(u64, u64)> {
        let held = (0..20).filter_map(|index| recent.at(Index(index)));
        held.map(|record| (record.id.term.0, record.id.index.0)).collect()
    }

    #[test]
    fn the_cache_evicts_the_oldest_durable_entries_only() {
        let mut recent = RecentEntries::new(250);
        append(&mut recent, 1, 0, 3, 0);
        append(&mut recent, 2, 3, 2, 0);
        assert_eq!(held(&recent), [(1, 1), (1, 2), (1, 3), (2, 4), (2, 5)]);
        append(&mut recent, 3, 5, 1, 1);
        assert_eq!(held(&recent), [(2, 4), (2, 5), (3, 6)]);
        append(&mut recent, 4, 6, 1, 3);
        assert_eq!(held(&recent), [(3, 6), (4, 7)]);
        assert_eq!(recent.bytes, 200);
    }

    #[test]
    fn entries_that_were_passed_on_leave_a_margin_and_the_others_stay() {
        let mut recent = RecentEntries::new(64 << 20);
        let margin = MARGIN as u64 / 100;
        let first = |recent: &RecentEntries| recent.records[0].1.id.index.0;
        append(&mut recent, 1, 0, 3 * margin, 0);
        recent.passed_on = Index(100);
        append(&mut recent, 2, 3 * margin, 1, 0);
        assert_eq!(first(&recent), 1, "they are not durable yet");

        append(&mut recent, 3, 3 * margin + 1, 1, 1);
        assert_eq!(first(&recent), 101, "a peer lacks the others");

        recent.passed_on = Index(3 * margin);
        append(&mut recent, 4, 3 * margin + 2, 1, 3);
        assert_eq!(first(&recent), 101 + MANY as u64, "the driver does not pause");

        (0..30).for_each(|_| recent.shrink(WriteId(3)));
        assert_eq!(recent.records.len() as u64, margin);
    }

    #[test]
    fn overwritten_and_compacted_entries_leave_the_cache() {
        let mut recent = RecentEntries::new(10_000);
        append(&mut recent, 1, 0, 5, 0);
        append(&mut recent, 2, 3, 1, 0);
        assert_eq!(held(&recent), [(1, 1), (1, 2), (1, 3), (2, 4)]);
        let last = EntryId { term: Term(1), index: Index(2) };
        let snapshot = Snapshot::new(last, Configuration::default());
        let write = |snapshot| Write { snapshot: Some(snapshot), ..Write::default() };
        let compact = write(SnapshotWrite::Compact(snapshot.clone()));
        recent.write(&Persist { id: WriteId(3), write: compact }, &[], WriteId(0));
        assert_eq!(held(&recent), [(1, 3), (2, 4)]);
        let install = write(SnapshotWrite::Install(snapshot));
        recent.write(&Persist { id: WriteId(4), write: install }, &[], WriteId(0));
        assert_eq!((held(&recent), recent.bytes), (vec![], 0));
    }
}
