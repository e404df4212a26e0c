//! Checks the files of an open directory as a restart would, and repairs those that need no state machine.
//!
//! Each file is opened by its name, so a file that was removed or replaced is noticed too.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use quorate_spec::Index;
use quorate_sync::RecordPlace;
use tracing::warn;

use crate::disk::background_reads::SegmentReader;
use crate::disk::device::{DiskFile, DiskFolder};
use crate::disk::durable_marker::{self, DurableMarker};
use crate::disk::log_writer::Job;
use crate::disk::segments::{self, SegmentEnds, Window};
use crate::disk::small_files::TextFiles;
use crate::disk::snapshot_files::{self, SnapshotFiles};
use crate::runtime::background::{BYTES_PER_PAUSE, pause};
use crate::runtime::lock::lock;
use crate::storage::record::MachineState;
use crate::storage::space::Space;
use crate::storage::stored_files::{
    CheckedPiece, FileDamage, Remedy, StoredFile, StoredFiles, is_damage,
};

/// The files of a node. `reading` must be last: it keeps the directory locked.
pub(super) struct ScrubbedFiles<D: DiskFolder> {
    pub(super) log: D,
    pub(super) ends: SegmentEnds,
    pub(super) snapshots: Arc<SnapshotFiles<D>>,
    pub(super) texts: Option<TextFiles<D>>,
    pub(super) jobs: quorate_sync::Sender<Job>,
    pub(super) reading: SegmentReader<D>,
}

impl<D: DiskFolder> StoredFiles for ScrubbedFiles<D> {
    fn space(&self) -> Arc<Space> {
        Arc::clone(&self.snapshots.space)
    }

    fn measure(&self) {
        self.snapshots.space.note(self.log.usage());
    }

    fn list(&self, only_quick: bool) -> Vec<StoredFile> {
        let texts = self.texts.iter().flat_map(TextFiles::names).map(StoredFile::Text);
        let mut files: Vec<StoredFile> = texts.chain([StoredFile::Mark]).collect();

        let mut numbers: Vec<u32> = lock(&self.ends).keys().copied().collect();
        let states = self.snapshots.durable();
        let mut chunks: Vec<_> = states.iter().flat_map(|state| state.bytes.names()).collect();
        chunks.sort_unstable();
        chunks.dedup();

        // A segment or a chunk is quick to check only if its file is missing.
        if only_quick {
            let present = segments::list(&self.log).unwrap_or_default();
            numbers.retain(|segment| !present.contains(segment));
            let present = self.snapshots.present().unwrap_or_default();
            chunks.retain(|chunk| !present.contains(chunk));
        }

        files.extend(states.iter().map(|state| StoredFile::List(state.last)));
        files.extend(numbers.into_iter().map(StoredFile::Segment));
        files.extend(chunks.into_iter().map(StoredFile::Chunk));
        files
    }

    fn check(&self, file: &StoredFile, from: u32) -> Result<CheckedPiece, FileDamage> {
        match self.check_piece(file, from) {
            // The node may have removed or reused the file meanwhile.
            Err(error) if is_damage(&error) && self.is_needed(file) => {
                Err(FileDamage { path: self.path(file), error })
            }
            checked => Ok(checked.unwrap_or_default()),
        }
    }

    fn repair(&self, file: &StoredFile) -> Option<Remedy> {
        if self.texts.as_ref().is_some_and(TextFiles::is_foreign) {
            return None;
        }

        // If the log writer has ended, the node stops anyway.
        match file {
            StoredFile::Text(name) => {
                if let Err(error) = self.texts.as_ref()?.repair(name) {
                    warn!(%error, "the repair has failed");
                }
                None
            }
            StoredFile::Mark => {
                let _ = self.jobs.send(Job::RenewMark);
                None
            }
            StoredFile::Segment(segment) => {
                self.jobs.send(Job::AbandonSegment(*segment)).ok()?;
                Some(Remedy::Compaction)
            }
            StoredFile::List(_) | StoredFile::Chunk(_) => {
                self.latest_with(file).map(Remedy::Snapshot)
            }
        }
    }

    fn rewrite(&self, state: MachineState) -> io::Result<()> {
        if let Some(job) = self.snapshots.rewrite(state)? {
            // If the log writer has ended, the node stops anyway.
            let _ = self.jobs.send(job);
        }
        Ok(())
    }
}

impl<D: DiskFolder> ScrubbedFiles<D> {
    /// Checks a piece of a segment, or all of any other file.
    fn check_piece(&self, file: &StoredFile, from: u32) -> io::Result<CheckedPiece> {
        let bytes = match file {
            StoredFile::Segment(segment) => return self.check_segment(*segment, from),
            StoredFile::Text(name) => match &self.texts {
                Some(texts) => texts.check(name)?,
                None => 0,
            },
            StoredFile::Mark => self.check_mark()?,
            StoredFile::List(last) => self.snapshots.check_list(*last)?,
            StoredFile::Chunk(name) => match self.snapshots.chunks.get(*name) {
                Some(chunk) => chunk.read()?.len() as u64,
                None => 0,
            },
        };
        Ok(CheckedPiece { bytes, next: None })
    }

    fn check_mark(&self) -> io::Result<u64> {
        match DurableMarker::read_stored(&self.log, self.reading.format.seed)? {
            Some(_) => Ok(D::PAGE as u64),
            None => Err(damaged("none of its numbers is intact".to_owned())),
        }
    }

    /// Checks all records, obsolete ones too: recovery refuses a segment with any damaged record.
    fn check_segment(&self, segment: u32, from: u32) -> io::Result<CheckedPiece> {
        let Some(end) = lock(&self.ends).get(&segment).copied() else {
            return Ok(CheckedPiece::default());
        };

        let file = self.log.open(&segments::name(segment))?;
        if from == 0 {
            file.uncache()?;
        }
        file.stop_reading_ahead();

        let mut window = Window::reading(Arc::new(file), BYTES_PER_PAUSE.min(D::CHUNK));
        let mut place = RecordPlace { segment, offset: from };
        while place.offset < end && ((place.offset - from) as usize) < D::CHUNK {
            let Some((header, _)) = window.record(self.reading.format, place)? else {
                return Err(damaged(format!("the record at byte {} cannot be read", place.offset)));
            };
            place.offset += header.record() as u32;
            pause();
        }

        let next = if place.offset < end { Some(place.offset) } else { None };
        Ok(CheckedPiece { bytes: (place.offset - from).into(), next })
    }

    fn is_needed(&self, file: &StoredFile) -> bool {
        match file {
            StoredFile::Text(_) | StoredFile::Mark => true,
            StoredFile::Segment(segment) => lock(&self.ends).contains_key(segment),
            StoredFile::List(_) | StoredFile::Chunk(_) => self.latest_with(file).is_some(),
        }
    }

    /// The latest durable snapshot that needs this file.
    fn latest_with(&self, file: &StoredFile) -> Option<Index> {
        let needs = |state: &MachineState| {
            *file == StoredFile::List(state.last)
                || state.bytes.names().any(|name| *file == StoredFile::Chunk(name))
        };
        self.snapshots.durable().into_iter().rfind(needs).map(|state| state.last.index)
    }

    fn path(&self, file: &StoredFile) -> PathBuf {
        match file {
            StoredFile::Text(name) => {
                self.texts.as_ref().map(|it| it.root.path(name)).unwrap_or_default()
            }
            StoredFile::Mark => self.log.path(durable_marker::NAME),
            StoredFile::Segment(segment) => self.log.path(&segments::name(*segment)),
            StoredFile::List(last) => self.snapshots.disk.path(&snapshot_files::name(*last)),
            StoredFile::Chunk(name) => self.snapshots.disk.path(&name.to_string()),
        }
    }
}

fn damaged(what: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, what)
}
