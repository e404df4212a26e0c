//! Recovers the log when a directory is opened. Every record is read and checked.
//!
//! The result is the state after the last complete group of writes. An incomplete group after it is
//! cut off if nothing shows that it was ever durable. So are the old bytes of a reused file.
//! Any other damage is refused.
//! `docs/internals/log-format.md` has the rule.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::path::Path;
use std::sync::Arc;

use quorate_spec::log::Run;
use quorate_spec::{Configuration, Durable, Entries, EntryId, Index, Log, Term};
use quorate_sync::{RecordPlace, RecordPlaces};
use tracing::{info, warn};

use crate::disk::device::{DiskFile, DiskFolder};
use crate::disk::error::OpenError;
use crate::disk::format::{
    ALIGNMENT, Format, HEADER, Head, RecordBody, StoredContent, StoredEntry,
};
use crate::disk::recent_entries::weight;
use crate::disk::segments::{self, LogEnd, Window};

/// The recovered state.
pub(super) struct Recovered<D: DiskFolder> {
    pub(super) durable: Durable,
    /// The number of the last group of writes.
    pub(super) group: u64,
    pub(super) end: LogEnd<D>,
    /// How many of the last entries stay in memory. A starting node applies these next.
    pub(super) recent: usize,
}

/// Recovers the log. `marked` is the last group that is known to have been durable. The entries that
/// stay in memory have at most `recent` bytes.
pub(super) fn recover<D: DiskFolder>(
    disk: &D,
    format: Format,
    marked: u64,
    recent: usize,
) -> Result<Recovered<D>, OpenError> {
    let numbers = segments::list(disk).map_err(OpenError::io("list", &disk.path("")))?;
    if numbers.is_empty() {
        let what = "it is missing, and the log has no later segment";
        return Err(OpenError::damaged(&disk.path(&segments::name(1)), what));
    }

    // This comes first, because a repair may need the room.
    segments::remove_spares(disk).map_err(OpenError::io("remove a file in", &disk.path("")))?;

    let mut replay = Replay::default();
    let mut files = BTreeMap::new();
    let mut ends = BTreeMap::new();
    let mut end = RecordPlace::default();
    for (position, segment) in numbers.iter().copied().enumerate() {
        let is_first = position == 0;
        let is_last = position + 1 == numbers.len();
        if !is_first && segment != end.segment + 1 {
            let missing = disk.path(&segments::name(end.segment + 1));
            let what = format!("it is missing; {}", replay.describe_intact_part());
            return Err(OpenError::damaged(&missing, what));
        }

        let (file, offset) = recover_segment(disk, format, segment, is_last, marked, &mut replay)?;
        if is_last && !is_first && offset == 0 {
            // The node crashed after it had created this segment, but before it wrote a group. Otherwise
            // the segment before it could be deleted as obsolete, and with it the last head.
            let name = segments::name(segment);
            disk.remove(&name).map_err(OpenError::io("remove", &disk.path(&name)))?;
            break;
        }

        end = RecordPlace { segment, offset };
        files.insert(segment, file);
        ends.insert(segment, offset);
    }

    // The process that created the last segment may have been killed before its name was durable.
    disk.sync_names().map_err(OpenError::io("sync", &disk.path("")))?;

    let file = files.get(&end.segment).map(Arc::clone);
    let length = match &file {
        Some(file) => file.length().map_err(OpenError::io("read", &disk.path("")))?,
        None => 0,
    };

    let group = replay.group;
    let recent = replay.recent(recent);
    let (durable, first, entries) =
        replay.finish().map_err(|what| OpenError::damaged(&disk.path(""), what))?;
    let places = RecordPlaces::new(first, entries, files);
    let end = LogEnd::new(disk.clone(), places, file, length, ends);
    Ok(Recovered { durable, group, end, recent })
}

/// Replays a segment, and erases what follows its last complete group. Returns the open file, and the
/// offset at which that group ends.
fn recover_segment<D: DiskFolder>(
    disk: &D,
    format: Format,
    segment: u32,
    is_last: bool,
    marked: u64,
    replay: &mut Replay,
) -> Result<(Arc<D::File>, u32), OpenError> {
    let name = segments::name(segment);
    let path = disk.path(&name);
    let unreadable = |error| OpenError::io("read", &path)(error);

    let file = Arc::new(disk.open(&name).map_err(unreadable)?);
    if is_last {
        file.settle().map_err(unreadable)?;
    }

    let mut window = Window::new(Arc::clone(&file));
    let replayed = replay.segment(format, segment, &mut window).map_err(unreadable)?;
    let offset = replayed.map_err(|what| OpenError::damaged(&path, what))?;

    let tail = if offset >= D::SEGMENT {
        SegmentTail::Nothing
    } else {
        let end = RecordPlace { segment, offset };
        SegmentTail::read(format, end, replay.group, &mut window).map_err(unreadable)?
    };
    if let Some(why) = tail.proof_of_loss(replay.group, marked, is_last) {
        let what = format!("group {} at byte {offset} cannot be read, and {why}", replay.group + 1);
        let intact = replay.describe_intact_part();
        return Err(OpenError::damaged(&path, format!("{what}; {intact}")));
    }

    if let SegmentTail::Bytes { until, is_torn } = tail {
        report_erasure(&path, offset, is_torn);
        erase(&*file, offset.into(), until).map_err(OpenError::io("repair", &path))?;
    }
    Ok((file, offset))
}

fn report_erasure(path: &Path, from: u32, is_torn: bool) {
    if is_torn {
        warn!(file = %path.display(), from, "cut off an incomplete write");
    } else {
        info!(file = %path.display(), from, "erased old or unreadable bytes");
    }
}

/// What follows the last complete group of a segment.
enum SegmentTail {
    /// Only zeros follow, or the segment is full.
    Nothing,
    /// An incomplete group, or what a reused file held before.
    Bytes {
        until: u64,
        /// Whether these bytes contain a header of the incomplete group.
        is_torn: bool,
    },
    /// A record of a group that was written after the missing one was synced.
    Later(u64),
}

impl SegmentTail {
    /// Reads the rest of a segment in which `group` ends at `end`.
    fn read<F: DiskFile>(
        format: Format,
        end: RecordPlace,
        group: u64,
        window: &mut Window<F>,
    ) -> io::Result<SegmentTail> {
        // Where the last bytes end that are not zero.
        let mut until = None;
        let mut is_torn = false;

        let mut at = end.offset;
        loop {
            let bytes = window.get(at.into(), HEADER)?;
            if bytes.is_empty() {
                break;
            }

            let length = bytes.len().min(ALIGNMENT);
            if bytes[..length].iter().any(|byte| *byte != 0) {
                until = Some(u64::from(at) + length as u64);
                if let Some(header) = format.header(RecordPlace { offset: at, ..end }, bytes) {
                    if header.group > group + 1 {
                        return Ok(SegmentTail::Later(header.group));
                    }
                    is_torn = true;
                }
            }
            at += length as u32;
        }

        Ok(match until {
            Some(until) => SegmentTail::Bytes { until, is_torn },
            None => SegmentTail::Nothing,
        })
    }

    /// What shows that the group after `group` was durable once. `None` if nothing does.
    fn proof_of_loss(&self, group: u64, marked: u64, is_last_segment: bool) -> Option<String> {
        match self {
            SegmentTail::Later(later) => Some(format!("group {later} comes after the damage")),
            SegmentTail::Nothing if is_last_segment && marked > group => {
                Some(format!("group {marked} was durable, but the log ends with {group}"))
            }
            SegmentTail::Bytes { .. } if !is_last_segment => {
                Some("the next segment comes after the damage".to_owned())
            }
            SegmentTail::Bytes { .. } if marked > group => {
                Some(format!("group {marked} was durable"))
            }
            SegmentTail::Nothing | SegmentTail::Bytes { .. } => None,
        }
    }
}

/// Overwrites a part of a file with zeros.
fn erase(file: &impl DiskFile, from: u64, until: u64) -> io::Result<()> {
    file.write_at(from, &vec![0; (until - from) as usize])?;
    file.sync()
}

/// The log as far as it was read.
#[derive(Default)]
struct Replay {
    /// The last complete group. 0 before the first one.
    group: u64,
    head: Option<Head>,
    /// The first of `entries`.
    first: Index,
    entries: VecDeque<RecoveredEntry>,
    configurations: BTreeMap<Index, Configuration>,
}

/// An entry that was read.
struct RecoveredEntry {
    term: Term,
    place: RecordPlace,
    /// The length of the command in bytes.
    length: u32,
}

/// An entry of a group whose head was not read yet.
struct UnconfirmedEntry {
    index: Index,
    previous: Term,
    configuration: Option<Configuration>,
    entry: RecoveredEntry,
}

impl UnconfirmedEntry {
    fn new(stored: StoredEntry<'_>, place: RecordPlace) -> UnconfirmedEntry {
        let StoredEntry { id, previous, content } = stored;
        let (configuration, length) = match content {
            StoredContent::Configuration(configuration) => (Some(configuration), 0),
            StoredContent::Command(command) => (None, command.len() as u32),
            StoredContent::NoOp => (None, 0),
        };
        let entry = RecoveredEntry { term: id.term, place, length };
        UnconfirmedEntry { index: id.index, previous, configuration, entry }
    }
}

impl Replay {
    /// Reads all complete groups of a segment. Returns the end of the last one, or what is wrong.
    fn segment<F: DiskFile>(
        &mut self,
        format: Format,
        segment: u32,
        window: &mut Window<F>,
    ) -> io::Result<Result<u32, String>> {
        let mut complete = 0;
        let mut place = RecordPlace { segment, offset: 0 };
        let mut pending = Vec::new();
        // The oldest segment may begin with any group.
        let mut expected_group = if self.head.is_some() { Some(self.group + 1) } else { None };

        while let Some((header, body)) = window.record(format, place)? {
            if *expected_group.get_or_insert(header.group) != header.group {
                break;
            }

            let next = place.offset + header.record() as u32;
            match body {
                RecordBody::Entry(entry) => pending.push(UnconfirmedEntry::new(entry, place)),
                RecordBody::Head(head) => {
                    if let Err(what) = self.apply(pending.drain(..), head) {
                        return Ok(Err(format!("{what}; {}", self.describe_intact_part())));
                    }
                    self.group = header.group;
                    complete = next;
                    expected_group = Some(header.group + 1);
                }
            }
            place.offset = next;
        }
        Ok(Ok(complete))
    }

    /// Applies a complete group. The log may lack entries at its beginning until a later group has
    /// compacted them.
    fn apply(
        &mut self,
        entries: impl Iterator<Item = UnconfirmedEntry>,
        head: Head,
    ) -> Result<(), String> {
        let base = head.base.last;
        self.begin_after(base.index);

        for entry in entries.filter(|entry| entry.index > base.index) {
            self.append(entry, base)?;
        }

        self.end_with(head.last.index);
        self.head = Some(head);
        Ok(())
    }

    /// Appends an entry to the log that begins after `base`. It replaces all entries from its index on.
    fn append(&mut self, entry: UnconfirmedEntry, base: EntryId) -> Result<(), String> {
        let UnconfirmedEntry { index, previous, configuration, entry } = entry;
        self.end_with(index.previous());
        if self.entries.is_empty() {
            self.first = index;
        }

        let term_before = match index.previous() {
            before if before == base.index => Some(base.term),
            before => self.term_at(before),
        };
        if term_before.is_some_and(|term| term != previous || term > entry.term) {
            return Err(format!("entry {index} does not follow the one before it"));
        }
        if index != self.next() {
            return Err(format!("the entries before {index} are missing"));
        }
        if configuration.as_ref().is_some_and(|it| !it.is_well_formed()) {
            return Err(format!("entry {index} contains an invalid list of members"));
        }

        self.entries.push_back(entry);
        if let Some(configuration) = configuration {
            self.configurations.insert(index, configuration);
        }
        Ok(())
    }

    /// The index after the last entry.
    fn next(&self) -> Index {
        Index(self.first.0 + self.entries.len() as u64)
    }

    fn term_at(&self, index: Index) -> Option<Term> {
        let position = usize::try_from(index.0.checked_sub(self.first.0)?).ok()?;
        self.entries.get(position).map(|entry| entry.term)
    }

    fn begin_after(&mut self, base: Index) {
        while self.first <= base && self.entries.pop_front().is_some() {
            self.first = self.first.next();
        }
        self.configurations = self.configurations.split_off(&base.next());
    }

    fn end_with(&mut self, last: Index) {
        if last.next() < self.next() {
            self.entries.truncate(last.next().0.saturating_sub(self.first.0) as usize);
            self.configurations.split_off(&last.next());
        }
    }

    /// How many of the last entries take at most `limit` bytes of memory.
    fn recent(&self, limit: usize) -> usize {
        let sums = self.entries.iter().rev().scan(0, |sum, entry| {
            *sum += weight(entry.length as usize);
            Some(*sum)
        });
        sums.take_while(|sum| *sum <= limit).count()
    }

    /// The recovered state, the first entry, and the places of all entries.
    fn finish(self) -> Result<(Durable, Index, VecDeque<RecordPlace>), String> {
        let missing = self.missing_until();
        let Head { hard_state, base, last } = self.head.ok_or("it has no complete group")?;
        let mut log = Log::from_snapshot(base);
        let first = log.base().index.next();
        if let Some(until) = missing {
            return Err(format!("the entries from {first} to {until} are missing"));
        }

        let configurations = self.configurations.into_iter().collect();
        let mut entries = Entries { runs: Vec::new(), configurations };
        for (last, RecoveredEntry { term, .. }) in (first.0..).map(Index).zip(&self.entries) {
            match entries.runs.last_mut() {
                Some(run) if run.term == *term => run.last = last,
                _ => entries.runs.push(Run { term: *term, last }),
            }
        }
        log.append(&entries);

        if log.last() != last {
            let EntryId { term, index } = log.last();
            return Err(format!(
                "it should end with entry {} of term {}, but ends with entry {index} of term {term}",
                last.index, last.term
            ));
        }
        if hard_state.current_term < last.term {
            let term = hard_state.current_term;
            let last = last.term;
            return Err(format!("the current term is {term}, but the last entry has term {last}"));
        }

        let places = self.entries.into_iter().map(|entry| entry.place).collect();
        Ok((Durable { hard_state, log }, first, places))
    }

    /// The last of the entries that are missing between the snapshot and the entries that were read.
    fn missing_until(&self) -> Option<Index> {
        let Head { base, last, .. } = self.head.as_ref()?;
        let until = if self.entries.is_empty() { last.index } else { self.first.previous() };
        (until > base.last.index).then_some(until)
    }

    /// Says up to where the log is intact.
    fn describe_intact_part(&self) -> String {
        if let Some(until) = self.missing_until() {
            return format!("the entries up to {until} are not in the log either");
        }

        match &self.head {
            Some(Head { last: EntryId { term, index }, .. }) => {
                format!("the log is intact up to entry {index} of term {term}")
            }
            None => "no part of the log is intact".to_owned(),
        }
    }
}
