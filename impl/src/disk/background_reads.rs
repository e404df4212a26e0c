//! Reads data that is not in memory, on threads that may wait for the disk.

use std::any::Any;
use std::sync::Arc;

use quorate_spec::Index;
use quorate_sync::RecordPlaces;
use tokio::sync::{Semaphore, mpsc, oneshot};

use crate::disk::device::DiskFolder;
use crate::disk::format::{Format, RecordBody};
use crate::disk::segments::Window;
use crate::storage::record::Record;
use crate::storage::{StorageError, Stretch};

/// Everything that a read needs. The order of the fields is the order in which they are dropped:
/// `_busy` must be last, because the directory can be opened again once every `_busy` is gone.
pub(crate) struct SegmentReader<D: DiskFolder> {
    pub(super) places: Arc<RecordPlaces<D::File>>,
    pub(super) format: Format,
    /// Limits how many threads read at a time. A cancelled read keeps its thread while the disk
    /// hangs, so repeated retries could otherwise use up all threads.
    pub(super) turns: Arc<Semaphore>,
    pub(super) _directory: Arc<dyn Any + Send + Sync>,
    pub(super) _busy: mpsc::Sender<!>,
}

// A derived implementation would require that `D::File` can be cloned.
impl<D: DiskFolder> Clone for SegmentReader<D> {
    fn clone(&self) -> SegmentReader<D> {
        SegmentReader {
            places: Arc::clone(&self.places),
            format: self.format,
            turns: Arc::clone(&self.turns),
            _directory: Arc::clone(&self._directory),
            _busy: self._busy.clone(),
        }
    }
}

impl<D: DiskFolder> SegmentReader<D> {
    /// The records of this stretch, up to the first unreadable one. An error is returned only if
    /// the first record is unreadable. A thread that may wait for the disk reads the records. The
    /// thread stops early once nobody waits for the result.
    pub(super) async fn records(self, stretch: Stretch) -> Result<Vec<Record>, StorageError> {
        let (answer, outcome) = oneshot::channel();
        let turn = Arc::clone(&self.turns).acquire_owned().await;

        tokio::task::spawn_blocking(move || {
            let read = self.read(stretch, &|| answer.is_closed());
            drop(turn);
            // Must come before the answer: the caller may close the storage as soon as it has the
            // result.
            drop(self);
            // The caller may have cancelled the read.
            let _ = answer.send(read);
        });

        outcome.await.unwrap_or_else(|_| {
            Err(StorageError::Unreadable {
                what: "the log".to_owned(),
                reason: "the thread that read it panicked".to_owned(),
            })
        })
    }

    /// Like [`SegmentReader::records`], on this thread.
    pub(crate) fn read(
        &self,
        stretch: Stretch,
        is_over: &dyn Fn() -> bool,
    ) -> Result<Vec<Record>, StorageError> {
        let mut failed = None;
        let readable = self.entries(stretch).map_while(|record| match record {
            Ok(record) => Some(record),
            Err(reason) => {
                failed = Some(reason);
                None
            }
        });
        let records = stretch.of(readable.take_while(|_| !is_over()));

        match failed {
            Some(reason) if records.is_empty() => {
                Err(StorageError::entry(stretch.first.index, &reason))
            }
            _ => Ok(records),
        }
    }

    /// Reads consecutive entries from the log. The first must be exactly the one that is asked for.
    fn entries(&self, stretch: Stretch) -> impl Iterator<Item = Result<Record, String>> + '_ {
        let Stretch { first, entries, bytes } = stretch;
        // Most of what is read at once is also wanted.
        let ahead = bytes.clamp(4 << 10, 1 << 20);
        let mut window: Option<(u32, Window<D::File>)> = None;

        (first.index.0..).take(entries).map(move |index| {
            let (place, file) = self.places.find(Index(index)).ok_or("the entry is missing")?;
            let window = match &mut window {
                Some((segment, window)) if *segment == place.segment => window,
                other => &mut other.insert((place.segment, Window::reading(file, ahead))).1,
            };

            let record = window.record(self.format, place).map_err(|error| error.to_string())?;
            let Some((_, RecordBody::Entry(entry))) = record else {
                return Err("the checksum does not match".to_owned());
            };

            let is_expected =
                if index == first.index.0 { entry.id == first } else { entry.id.index.0 == index };
            if !is_expected {
                return Err(format!("its place contains entry {:?}", entry.id));
            }
            Ok(entry.record())
        })
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use quorate_spec::{Configuration, EntryId, NodeId};
    use tokio::time::{Duration, timeout};

    use super::*;
    use crate::disk::log_storage::READERS;
    use crate::disk::{DiskOptions, DiskStorage};
    use crate::storage::Storage;

    #[tokio::test]
    async fn closing_a_directory_waits_for_running_reads() {
        let folder = tempfile::tempdir().expect("a temporary directory can be created");
        let path = folder.path().join("node");
        let options = DiskOptions::new(7, NodeId(1), Configuration::of([NodeId(1)]));
        let storage = DiskStorage::open(&path, options.clone()).expect("the directory is new");
        let (reading, mut progress) = (storage.log.reading.clone(), storage.progress());
        let closed = tokio::spawn(storage.close());
        while progress.changed().await.is_ok() {}
        for _ in 0..10 {
            tokio::task::yield_now().await;
        }
        assert!(!closed.is_finished(), "a read is still running");
        assert!(DiskStorage::open(&path, options.clone()).is_err(), "the directory is still open");
        drop(reading);
        closed.await.expect("the task does not panic");
        DiskStorage::open(&path, options).expect("the directory is closed").close().await;
    }

    #[tokio::test]
    async fn a_fetch_waits_when_all_reader_threads_are_busy() {
        let folder = tempfile::tempdir().expect("a temporary directory can be created");
        let path = folder.path().join("node");
        let options = DiskOptions::new(7, NodeId(1), Configuration::of([NodeId(1)]));
        let storage = DiskStorage::open(&path, options).expect("the directory is new");
        let hang = Arc::clone(&storage.log.reading.turns);
        let hang = hang.acquire_many_owned(READERS as u32).await.expect("the semaphore is open");
        let last = EntryId { term: quorate_spec::Term(1), index: Index(1) };
        let mut fetch = pin!(storage.fetch(Stretch { first: last, entries: 1, bytes: 0 }));
        let soon = Duration::from_millis(100);
        assert!(timeout(soon, fetch.as_mut()).await.is_err(), "the fetch waits for a free reader");
        drop(hang);
        assert!(fetch.await.is_err(), "the log is empty");
        storage.close().await;
    }
}
