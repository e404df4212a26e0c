//! Finds what a stopped node's directory still holds, for a salvage. No node may run on the result.
//!
//! After damage, the log's groups prove nothing. But each record has a checksum of its own, each entry names
//! the term of the one before it, and a snapshot's name is its last entry. So an intact snapshot and the entries
//! that follow it are a prefix of some leader's log, wherever the damage is.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::path::Path;
use std::sync::Arc;

use quorate_spec::log::Run;
use quorate_spec::{Configuration, Entries, EntryId, Index, Log, NodeId, Snapshot, Term};
use quorate_sync::{RecordPlace, RecordPlaces};
use tokio::sync::{Semaphore, mpsc};

use crate::disk::background_reads::SegmentReader;
use crate::disk::device::{DiskFile, DiskFolder, Folder};
use crate::disk::directory::Directory;
use crate::disk::error::OpenError;
use crate::disk::format::{ALIGNMENT, Format, RecordBody};
use crate::disk::identity::DirectoryIdentity;
use crate::disk::read_only::{ReadOnly, ReadOnlyFile};
use crate::disk::segments::{self, Window};
use crate::disk::snapshot_files::{self, SnapshotFiles, is_loss};
use crate::disk::{log_storage, small_files};
use crate::peers::files::{FOUNDING, HISTORY, REGISTER};
use crate::peers::founding::PeerRecords;
use crate::peers::says_old_copy;
use crate::peers::{DirectoryId, parse_records};
use crate::storage::record::Record;
use crate::storage::space::Space;
use crate::storage::state::StateBytes;
use crate::storage::{StorageError, Stretch};

/// What can be read of a directory.
pub(crate) struct Remains {
    pub(crate) owner: DirectoryIdentity,
    /// The ids of the entries. After damage, it names no members.
    pub(crate) log: Log,
    /// The snapshot with which `log` begins.
    pub(crate) snapshot: Option<StateBytes>,
    /// The first damage that was found.
    pub(crate) damage: Option<OpenError>,
    pub(crate) is_old_copy: bool,
    pub(crate) records: PeerRecords,
    reader: SegmentReader<ReadOnly>,
}

/// A log, the snapshot with which it begins, and the places of its entries.
type Readable = (Log, Option<StateBytes>, Arc<RecordPlaces<ReadOnlyFile>>);

impl Remains {
    /// Reads the directory. Damage is an error unless the caller accepts it.
    pub(crate) fn read(
        path: &Path,
        cluster: u64,
        node: NodeId,
        accepts_damage: bool,
    ) -> Result<Remains, OpenError> {
        let (directory, mut damage) = match Directory::read_only(path, cluster, node) {
            Err(error @ OpenError::Damaged { .. }) if accepts_damage => {
                match Directory::without_identity(path, cluster, node)? {
                    Some(directory) => (directory, Some(error)),
                    None => return Err(error),
                }
            }
            directory => (directory?, None),
        };
        let owner = directory.identity;
        let format = Format { seed: owner.incarnation };

        let log_folder = ReadOnly(Folder::at(directory.log()));
        let states = ReadOnly(Folder::at(directory.states()));
        let (log, snapshot, places) = match as_a_node(&log_folder, &states, format, accepts_damage)
        {
            Err(error) if accepts_damage && is_damage(&error) => {
                damage.get_or_insert(error);
                piece_by_piece(&log_folder, &states, format)?
            }
            whole => whole?,
        };

        let root = ReadOnly(directory.root());
        let history = small_files::text_of(&root, HISTORY).ok().flatten();
        let is_old_copy = history.is_some_and(|text| says_old_copy(&text));
        let [register, adopted] =
            [REGISTER, FOUNDING].map(|name| small_files::text_of(&root, name).ok().flatten());
        let records = register
            .and_then(|text| parse_records(node, owner.incarnation, &text, adopted.as_deref()))
            .unwrap_or_else(|| PeerRecords::lost(node, DirectoryId::new(owner.incarnation)));

        let reader = SegmentReader {
            places,
            format,
            turns: Arc::new(Semaphore::new(1)),
            _directory: Arc::new(directory),
            _busy: mpsc::channel(1).0,
        };
        Ok(Remains { owner, log, snapshot, damage, is_old_copy, records, reader })
    }

    pub(crate) async fn fetch(&self, stretch: Stretch) -> Result<Vec<Record>, StorageError> {
        self.reader.clone().records(stretch).await
    }
}

/// Whether the log of a stopped node has entries, and names this id as a member. [`forget`](super::forget) is
/// dangerous for such an id, because that member may have voted or acknowledged entries.
///
/// # Errors
/// [`OpenError`] says what is wrong with the directory, for example that a running node has it open.
pub fn has_member(directory: impl AsRef<Path>, id: NodeId) -> Result<bool, OpenError> {
    let directory = Directory::found(directory.as_ref())?;
    let format = Format { seed: directory.identity.incarnation };
    let [log, states] = [directory.log(), directory.states()].map(|it| ReadOnly(Folder::at(it)));

    let (log, ..) = as_a_node(&log, &states, format, false)?;
    Ok(log.last().index > Index::ZERO && log.configuration().is_member(id))
}

fn is_damage(error: &OpenError) -> bool {
    match error {
        OpenError::Io { source, .. } => is_loss(source),
        error => matches!(error, OpenError::Damaged { .. }),
    }
}

/// Reads the log as a starting node does.
fn as_a_node(
    log: &ReadOnly,
    states: &ReadOnly,
    format: Format,
    checks_snapshot: bool,
) -> Result<Readable, OpenError> {
    let opened = log_storage::read(log, states.clone(), format, 0)?;
    let log = opened.log.durable.log;
    let places = opened.log.end.places;

    let snapshot = if checks_snapshot {
        intact_snapshot(states, format, log.base())?
    } else {
        opened.snapshots.find(log.base()).map(|state| state.bytes)
    };
    Ok((log, snapshot, places))
}

/// Reads all of the snapshot up to `last`. `None` for the empty state before the first entry.
fn intact_snapshot(
    states: &ReadOnly,
    format: Format,
    last: EntryId,
) -> Result<Option<StateBytes>, OpenError> {
    let space = Arc::new(Space::new(ReadOnly::SEGMENT, None));
    let files = SnapshotFiles::open(states.clone(), format.seed, last, space)?;
    if let Some((path, what)) = &files.loss {
        return Err(OpenError::damaged(path, what));
    }

    let Some(state) = files.find(last) else { return Ok(None) };
    for chunk in state.bytes.chunks() {
        let path = states.path(&chunk.name.to_string());
        match chunk.read() {
            Ok(_) => {}
            Err(error) if is_loss(&error) => {
                return Err(OpenError::damaged(&path, error.to_string()));
            }
            Err(error) => return Err(OpenError::io("read", &path)(error)),
        }
    }
    Ok(Some(state.bytes))
}

/// Chooses the intact snapshot from which the intact entries lead furthest. A log that still has its first
/// entry needs none.
fn piece_by_piece(
    disk: &ReadOnly,
    states: &ReadOnly,
    format: Format,
) -> Result<Readable, OpenError> {
    let mut found = IntactEntries::default();
    let mut files = BTreeMap::new();
    for segment in segments::list(disk).map_err(OpenError::io("list", &disk.path("")))? {
        let name = segments::name(segment);
        let read = disk.open(&name).map(Arc::new).and_then(|file| {
            files.insert(segment, Arc::clone(&file));
            found.add_segment(format, segment, file)
        });
        if let Err(error) = read
            && !is_loss(&error)
        {
            return Err(OpenError::io("read", &disk.path(&name))(error));
        }
    }

    let (base, snapshot) = best_snapshot(states, format, &found)?;

    let mut entries = Entries { runs: Vec::new(), configurations: Vec::new() };
    let mut places = VecDeque::new();
    for (EntryId { term, index }, place) in found.after(base) {
        match entries.runs.last_mut() {
            Some(run) if run.term == term => run.last = index,
            _ => entries.runs.push(Run { term, last: index }),
        }
        places.push_back(place);
    }

    let mut log = Log::from_snapshot(Snapshot::new(base, Configuration::default()));
    log.append(&entries);
    Ok((log, snapshot, Arc::new(RecordPlaces::new(base.index.next(), places, files))))
}

/// The last entry and the bytes of the intact snapshot from which the entries lead furthest.
fn best_snapshot(
    states: &ReadOnly,
    format: Format,
    found: &IntactEntries,
) -> Result<(EntryId, Option<StateBytes>), OpenError> {
    let names = states.list().map_err(OpenError::io("list", &states.path("")))?;
    let bases = names.iter().filter_map(|name| snapshot_files::last_of(name));
    let mut bases: Vec<EntryId> = bases.chain([EntryId::ZERO]).collect();
    bases.sort_by_cached_key(|base| {
        let last = found.after(*base).last().map_or(*base, |(id, _)| id);
        std::cmp::Reverse((last.term, last.index, base.index))
    });

    for base in bases {
        match intact_snapshot(states, format, base) {
            Err(error) if is_damage(&error) => {}
            intact => return Ok((base, intact?)),
        }
    }
    Ok((EntryId::ZERO, None))
}

/// The entries that no intact record has replaced.
#[derive(Default)]
struct IntactEntries(BTreeMap<Index, IntactEntry>);

struct IntactEntry {
    term: Term,
    previous: Term,
    place: RecordPlace,
}

impl IntactEntries {
    /// Reads every intact record of a segment. A record is valid only at its own place, so no bytes of a
    /// command or of a reused file pass for one.
    fn add_segment(
        &mut self,
        format: Format,
        segment: u32,
        file: Arc<ReadOnlyFile>,
    ) -> io::Result<()> {
        let length = file.length()?;
        let mut window = Window::new(file);

        let mut at = 0;
        while at < length
            && let Ok(offset) = u32::try_from(at)
        {
            let place = RecordPlace { segment, offset };
            let Some((header, body)) = window.record(format, place)? else {
                at += ALIGNMENT as u64;
                continue;
            };
            at += header.record() as u64;

            match body {
                // Padding.
                RecordBody::Entry(entry) if entry.id.index == Index::ZERO => {}
                RecordBody::Entry(entry) => {
                    self.end_with(entry.id.index.previous());
                    let intact =
                        IntactEntry { term: entry.id.term, previous: entry.previous, place };
                    self.0.insert(entry.id.index, intact);
                }
                RecordBody::Head(head) => self.end_with(head.last.index),
            }
        }
        Ok(())
    }

    fn end_with(&mut self, last: Index) {
        while self.0.last_key_value().is_some_and(|(index, _)| *index > last) {
            self.0.pop_last();
        }
    }

    /// The entries that follow `base` without a gap. Damage may hide that an entry was replaced, but the
    /// next one then names another term.
    fn after(&self, base: EntryId) -> impl Iterator<Item = (EntryId, RecordPlace)> + '_ {
        self.0.range(base.index.next()..).scan(base, |last, (index, entry)| {
            let follows = *index == last.index.next() && entry.previous == last.term;
            if !follows {
                return None;
            }
            *last = EntryId { term: entry.term, index: *index };
            Some((*last, entry.place))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_of_two_logs_are_never_joined() {
        // Another leader has replaced entry 2, but that record is damaged.
        let entries =
            [(1, 1, 0), (2, 1, 1), (3, 2, 2), (5, 2, 2)].map(|(index, term, previous)| {
                let place = RecordPlace::default();
                (Index(index), IntactEntry { term: Term(term), previous: Term(previous), place })
            });
        let found = IntactEntries(entries.into());
        let after = |term, index| {
            let base = EntryId { term: Term(term), index: Index(index) };
            found.after(base).map(|(id, _)| id.index.0).collect::<Vec<_>>()
        };
        assert_eq!(after(0, 0), [1, 2]);
        assert_eq!(after(2, 2), [3], "entry 4 is missing");
    }
}
