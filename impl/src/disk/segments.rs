//! Reads and writes the segments of the log, without knowing what the records mean.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use quorate_sync::{RecordPlace, RecordPlaces};

use crate::disk::device::{DiskFile, DiskFolder};
use crate::disk::direct_writes::DirectWrites;
use crate::disk::format::{Format, HEADER, RecordBody, RecordHeader};
use crate::disk::zeroed_spare::ZeroedSpare;
use crate::runtime::lock::{PlainLock, lock};
use crate::storage::space::Space;

/// How much of a file is read at once.
const READ_AHEAD: usize = 1 << 20;

/// A growing file gets this many zeros after a group, so that the next groups overwrite them. The group waits
/// for its zeros. With this many, fewer than 1 % of the groups of one page do.
const ZEROS: u32 = 512 << 10;

/// After a larger group, zeros would cost more than the growing file. A disk writes about so many bytes in the
/// time that the growth adds to a sync.
const LARGE: usize = 64 << 10;

/// How many obsolete segments are kept to be overwritten. A sync takes about twice as long if its file
/// has grown.
const MOST_SPARES: usize = 4;

/// The log prepares a spare full of zeros once a segment has so many more groups of one page than larger ones.
/// Beside larger groups, the zeros would take bandwidth that the log needs.
const BUSY: u32 = 256;

/// A zeroed spare needs the room of so many segments, beyond the disk's reserve.
const ROOM_FOR_ZEROS: u64 = 16;

/// How often the disk is asked for its free space while a segment fills.
const CHECKS: u64 = 16;

const SPARE_PREFIX: &str = "spare-";
const ZEROED: &str = "spare-zeros";

/// The name of a segment's file.
pub(super) fn name(segment: u32) -> String {
    format!("{segment:010}")
}

/// The numbers of all segments, in order.
pub(super) fn list(disk: &impl DiskFolder) -> io::Result<Vec<u32>> {
    let names = disk.list()?.into_iter();
    let numbers = names.filter_map(|it| it.parse().ok().filter(|number| name(*number) == it));
    let mut segments: Vec<u32> = numbers.collect();
    segments.sort_unstable();
    Ok(segments)
}

/// Deletes the spare segments. A spare may hold a group that was written before its rename was durable.
/// Reusing the spare could make that group valid.
pub(super) fn remove_spares(disk: &impl DiskFolder) -> io::Result<()> {
    disk.list()?.iter().filter(|it| it.starts_with(SPARE_PREFIX)).try_for_each(|it| disk.remove(it))
}

/// For each segment of the log, where its last durable group ends.
pub(super) type SegmentEnds = Arc<PlainLock<BTreeMap<u32, u32>>>;

/// The end of the log, where the next group is written.
pub(super) struct LogEnd<D: DiskFolder> {
    pub(super) disk: D,
    pub(super) places: Arc<RecordPlaces<D::File>>,
    /// The last segment. None before the first group.
    pub(super) file: Option<Arc<D::File>>,
    direct: DirectWrites<D>,
    pub(super) place: RecordPlace,
    /// The length of the file. No valid record comes after `place`.
    pub(super) length: u64,
    /// Obsolete segments with their present names.
    spares: Vec<(String, D::File)>,
    zeroed: Option<ZeroedSpare<D::File>>,
    /// Counts towards [`BUSY`]. `None` if the last segment needs no zeroed successor, or has asked for one.
    small_groups: Option<u32>,
    pub(super) ends: SegmentEnds,
    pub(super) space: Arc<Space>,
    /// The last segment is damaged or has a zeroed successor, so the next group begins a new one.
    pub(super) is_abandoned: bool,
}

impl<D: DiskFolder> LogEnd<D> {
    /// The end of a log whose segments end at these offsets. `file` is the last of them, and has this `length`.
    pub(super) fn new(
        disk: D,
        places: RecordPlaces<D::File>,
        file: Option<Arc<D::File>>,
        length: u64,
        ends: BTreeMap<u32, u32>,
    ) -> LogEnd<D> {
        let last = ends
            .last_key_value()
            .map(|(segment, offset)| RecordPlace { segment: *segment, offset: *offset });

        let space = Arc::new(Space::new(D::SEGMENT, disk.usage()));
        let bytes = ends.values().map(|end| u64::from(*end)).sum();
        space.log.store(bytes, Relaxed);
        space.logged.store(bytes, Relaxed);

        let end = LogEnd {
            disk,
            places: Arc::new(places),
            direct: DirectWrites::to(file.as_deref()),
            file,
            place: last.unwrap_or_default(),
            length,
            spares: Vec::new(),
            zeroed: None,
            small_groups: Some(0),
            ends: Arc::new(PlainLock::new(ends)),
            space,
            is_abandoned: false,
        };
        end.count_unfilled();
        end
    }

    /// Writes no more to this segment, if it is the last one.
    pub(super) fn abandon(&mut self, segment: u32) {
        if segment == self.place.segment {
            // If the zeros cannot be written, the segment is as damaged as before.
            let _ = self.end_early();
        }
    }

    /// Recovery accepts only zeros after the last group of a segment that is not full.
    fn end_early(&mut self) -> io::Result<()> {
        let Some(file) = &self.file else { return Ok(()) };
        self.is_abandoned = true;
        let end = u64::from(self.place.offset);
        let zeros = vec![0; self.length.saturating_sub(end) as usize];
        file.write_at(end, &zeros).and_then(|()| file.sync())
    }

    /// Writes an [abandoned](LogEnd::abandon) or complete segment again from its open file, if somebody has removed
    /// its name. A compaction alone would not do: it cannot cover entries that are not known to be committed.
    pub(super) fn restore(&mut self, segment: u32) -> io::Result<()> {
        let end = lock(&self.ends).get(&segment).copied();
        let Some((open, end)) = self.places.file(segment).zip(end) else { return Ok(()) };
        if was_there(self.disk.open(&name(segment)).map(drop))? {
            return Ok(());
        }

        // The next start deletes a spare.
        let draft = format!("{SPARE_PREFIX}copy");
        let end = u64::from(end);
        let write = || {
            let copy = self.disk.create(&draft)?;
            let mut window = Window::new(open);
            for at in (0..end).step_by(READ_AHEAD) {
                copy.write_at(at, window.get(at, READ_AHEAD.min((end - at) as usize))?)?;
            }
            copy.sync()?;
            self.disk.rename(&draft, &name(segment)).map(|()| Arc::new(copy))
        };
        let copy = write().inspect_err(|_| drop(self.disk.remove(&draft)))?;

        // The file without a name must never become a spare.
        self.places.add(segment, Arc::clone(&copy));
        if segment == self.place.segment {
            self.continue_in(copy);
            self.length = end;
        }
        self.disk.sync_names()
    }

    /// The place of the next group. A full segment ends before it. So does a segment of an earlier
    /// release that ends inside a page, because no group may share a page with a durable one.
    pub(super) fn next(&self) -> RecordPlace {
        let is_page_begin = (self.place.offset as usize).is_multiple_of(D::PAGE);
        match self.file {
            Some(_) if self.place.offset < D::SEGMENT && is_page_begin && !self.is_abandoned => {
                self.place
            }
            _ => RecordPlace { segment: self.place.segment + 1, offset: 0 },
        }
    }

    /// Writes a group to the place that [`LogEnd::next`] returned. It is durable after this.
    pub(super) fn append(&mut self, group: &[u8]) -> io::Result<()> {
        let place = self.next();
        let is_new = place != self.place;
        let file = match &self.file {
            Some(file) if !is_new => Arc::clone(file),
            _ => self.begin_segment(place.segment)?,
        };
        let end = u64::from(place.offset) + group.len() as u64;
        self.give_up_spares_if_short(end)?;

        self.direct.write_at(&file, u64::from(place.offset), group)?;
        if end > self.length {
            self.length = end;
            let zeros = ZEROS.min(D::SEGMENT);
            // A full disk still has room for the group itself.
            if group.len() < LARGE && file.write_at(end, &vec![0; zeros as usize]).is_ok() {
                self.length += u64::from(zeros);
            }
        }

        file.sync()?;
        if is_new {
            self.disk.sync_names()?;
        }

        let offset = u32::try_from(end).map_err(|_| io::ErrorKind::FileTooLarge)?;
        self.place = RecordPlace { offset, ..place };
        lock(&self.ends).insert(place.segment, offset);
        self.count_group(group.len());
        Ok(())
    }

    /// Makes a spare, or else a new file, the last segment. Its name is not durable yet.
    fn begin_segment(&mut self, segment: u32) -> io::Result<Arc<D::File>> {
        let name = name(segment);
        let spare = self.spares.pop();
        // A log that reuses its segments will soon have further spares.
        let is_reused = spare.as_ref().is_some_and(|(spare, _)| spare != ZEROED);
        self.small_groups = if is_reused { None } else { Some(0) };
        let file = Arc::new(match spare {
            Some((spare, file)) if was_there(self.disk.rename(&spare, &name))? => file,
            _ => self.disk.create(&name)?,
        });

        // A program may change its limit while it runs.
        self.space.note_file_limit(self.disk.most_open_files());

        self.is_abandoned = false;
        self.places.add(segment, Arc::clone(&file));
        self.length = file.length()?;
        self.continue_in(Arc::clone(&file));
        Ok(file)
    }

    fn continue_in(&mut self, file: Arc<D::File>) {
        self.direct = DirectWrites::to(Some(&*file));
        self.file = Some(file);
    }

    /// Removes the spares if the disk needs their room. The last segment is about to be written up to `end`.
    fn give_up_spares_if_short(&mut self, end: u64) -> io::Result<()> {
        if self.spares.is_empty() {
            return Ok(());
        }

        let grows = end > self.length;
        if self.space.is_tight() || (grows && self.disk.is_nearly_full()) {
            for (spare, _) in self.spares.drain(..) {
                was_there(self.disk.remove(&spare))?;
            }
            self.space.note(self.disk.usage());
        }
        Ok(())
    }

    /// Counts a durable group of this length, and measures the disk now and then.
    fn count_group(&mut self, length: usize) {
        if let Some(count) = &mut self.small_groups {
            *count = if length <= D::PAGE { *count + 1 } else { count.saturating_sub(1) };
        }

        let bytes = length as u64;
        self.space.log.fetch_add(bytes, Relaxed);
        self.count_unfilled();
        let before = self.space.logged.fetch_add(bytes, Relaxed);
        let step = self.space.segment / CHECKS;
        if (before + bytes) / step > before / step {
            self.space.note(self.disk.usage());
        }
    }

    /// Counts the room that the log's files have taken for later entries.
    fn count_unfilled(&self) {
        let spares = self.spares.len() as u64 + u64::from(self.zeroed.is_some());
        let rest = self.length.saturating_sub(self.place.offset.into());
        self.space.unfilled.store(spares * self.space.segment + rest, Relaxed);
    }

    /// Lets a busy log go on in a file that does not grow. If that file fails, the log goes on in a growing one.
    pub(super) fn prepare_spare(&mut self) -> io::Result<()> {
        if let Some(zeroed) = self.zeroed.take_if(|it| it.has_ended() || self.space.is_tight()) {
            match zeroed.into_file() {
                Some(file) => self.spares.push((ZEROED.to_owned(), file)),
                // The next start deletes it otherwise.
                None => drop(self.disk.remove(ZEROED)),
            }
            if !self.spares.is_empty() && self.length < u64::from(D::SEGMENT) {
                self.end_early()?;
            }
        }

        let is_needed = self.spares.is_empty() && self.zeroed.is_none();
        let room = self.space.usage().map_or(0, |it| it.free.saturating_sub(it.reserved));
        let has_room = room >= ROOM_FOR_ZEROS * self.space.segment && !self.space.is_tight();
        if is_needed && has_room && self.small_groups.take_if(|count| *count >= BUSY).is_some() {
            self.zeroed = ZeroedSpare::begin(&self.disk, ZEROED).ok();
        }
        Ok(())
    }

    /// Takes the first segment out of the log, if the log begins after it. Returns whether it did.
    pub(super) fn retire_first(&mut self) -> io::Result<bool> {
        let Some((segment, unused)) = self.places.drop_obsolete() else { return Ok(false) };
        let end = lock(&self.ends).remove(&segment).unwrap_or(0);

        // A nearly full disk needs the room at once.
        let mut unused = unused.filter(|_| !self.space.is_tight() && !self.disk.is_nearly_full());
        if let Some(file) = unused.take_if(|_| self.spares.len() < MOST_SPARES) {
            let spare = format!("{SPARE_PREFIX}{}", name(segment));
            if was_there(self.disk.rename(&name(segment), &spare))? {
                self.spares.push((spare, file));
            }
        } else {
            was_there(self.disk.remove(&name(segment)))?;
        }

        // Segments disappear in order, and before they are overwritten, also after a power loss.
        self.disk.sync_names()?;
        if let Some(removed) = unused {
            self.disk.free(removed);
        }

        // The segment counts as the log's until its room is free or spare. Otherwise that room would seem to lack.
        self.count_unfilled();
        self.space.note(self.disk.usage());
        self.space.log.fetch_sub(end.into(), Relaxed);
        Ok(true)
    }
}

/// Whether the operation has found its file. The log does not mind if somebody has removed an obsolete one.
fn was_there(done: io::Result<()>) -> io::Result<bool> {
    match done {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        done => done.map(|()| true),
    }
}

/// Reads a segment in large pieces.
pub(super) struct Window<F> {
    pub(super) file: Arc<F>,
    /// Where the part in memory begins, and how many bytes of `buffer` it has.
    begin: u64,
    read: usize,
    buffer: Vec<u8>,
    ahead: usize,
}

impl<F: DiskFile> Window<F> {
    pub(super) fn new(file: Arc<F>) -> Window<F> {
        Window::reading(file, READ_AHEAD)
    }

    /// Reads at least this much at once.
    pub(super) fn reading(file: Arc<F>, ahead: usize) -> Window<F> {
        Window { file, begin: 0, read: 0, buffer: Vec::new(), ahead }
    }

    /// The bytes of the file from `at` on: `length` of them, or fewer at its end.
    pub(super) fn get(&mut self, at: u64, length: usize) -> io::Result<&[u8]> {
        let end = self.begin + self.read as u64;
        if at < self.begin || at + length as u64 > end {
            if self.buffer.len() < length.max(self.ahead) {
                // The system has zeroed memory, so a short file does not pay for a large buffer.
                self.buffer = vec![0; length.max(self.ahead)];
            }
            // If the read fails, the window is empty.
            self.begin = at;
            self.read = 0;
            self.read = self.file.read_at(at, &mut self.buffer)?;
        }

        let from = (at - self.begin) as usize;
        Ok(&self.buffer[from..(from + length).min(self.read)])
    }

    /// The record at this place. None if it is damaged, or if there is none.
    pub(super) fn record(
        &mut self,
        format: Format,
        place: RecordPlace,
    ) -> io::Result<Option<(RecordHeader, RecordBody<'_>)>> {
        let at = u64::from(place.offset);
        let Some(header) = format.header(place, self.get(at, HEADER)?) else { return Ok(None) };
        let body = self.get(at, HEADER + header.length)?.get(HEADER..).unwrap_or_default();
        Ok(header.read(body).map(|body| (header, body)))
    }
}
