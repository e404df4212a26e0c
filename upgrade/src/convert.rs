//! Writes the content of a directory of format 2 into a new directory, and reads it back.

use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use quorate::disk::{DirectoryId, DiskOptions, DiskStorage};
use quorate::storage::{Content, MachineState, Record, StateBytes, Storage};
use quorate_spec::durable::{LogWrite, SnapshotWrite, Write};
use quorate_spec::{Durable, Persist, WriteId};

use crate::error::UpgradeError;
use crate::format_2::OldDirectory;
use crate::report;
use crate::sessions::OldSessions;

/// The conversion waits for the disk after about this many bytes of entries, to bound its memory.
const BYTES_IN_FLIGHT: usize = 8 << 20;

/// About the memory of a queued entry, beside its command.
const BYTES_PER_ENTRY: usize = 512;

/// Converts `directory` into `new`. `scratch` takes a copy of the old engine's files.
pub(crate) async fn convert(
    directory: &Path,
    scratch: &Path,
    new: &Path,
    open_commands: u64,
) -> Result<(), UpgradeError> {
    let old = OldDirectory::open(directory, scratch)?;
    let mut sessions = OldSessions::new(open_commands);
    let state = old.snapshot()?.map(|bytes| sessions.convert_snapshot(bytes)).transpose()?;
    let state = state.map(StateBytes::from);

    let identity = old.identity;
    let configuration = *old.head.base.configuration.clone();
    let options = DiskOptions::new(identity.cluster, identity.node, configuration);
    let options = DiskOptions { recent_bytes: 0, ..options };
    let storage =
        DiskStorage::open_as(new, options.clone(), DirectoryId::new(identity.incarnation));
    let storage = storage.map_err(UpgradeError::not_written)?;

    let mut writer = NewLog { written: storage.recovered(), storage, last: WriteId::NONE };
    let copied = writer.copy(&old, state.clone(), &mut sessions).await;
    writer.storage.close().await;
    copied?;

    // The library checks every record, the register and the list of chunks when it opens a directory.
    let register = directory.join("register");
    fs::copy(&register, new.join("register")).map_err(UpgradeError::io("copy", &register))?;
    let storage = DiskStorage::open(new, options).map_err(UpgradeError::not_written)?;
    let found = storage.state(old.head.base.last).map(|state| state.bytes);
    let is_same = storage.recovered() == writer.written && found == state;
    storage.close().await;

    if !is_same {
        return Err(UpgradeError::not_written("they differ from the old ones"));
    }
    Ok(())
}

struct NewLog {
    storage: DiskStorage,
    /// The state after all submitted writes.
    written: Durable,
    last: WriteId,
}

impl NewLog {
    async fn copy(
        &mut self,
        old: &OldDirectory,
        state: Option<StateBytes>,
        sessions: &mut OldSessions,
    ) -> Result<(), UpgradeError> {
        let base = &old.head.base;
        let mut snapshot = None;
        if let Some(bytes) = state {
            self.storage.keep(MachineState { last: base.last, bytes });
            snapshot = Some(SnapshotWrite::Install(base.clone()));
        }
        let head = Write { hard_state: Some(old.head.hard_state), snapshot, log: None };
        self.submit(head, Vec::new());

        let mut in_flight = 0;
        let mut reported = Instant::now();
        for entry in old.entries() {
            let (record, entries) = entry?;
            let index = record.id.index;
            if let Content::Command(command) = &record.content {
                sessions.replay(index, command)?;
            }

            in_flight += record.len() + BYTES_PER_ENTRY;
            let log = Some(LogWrite { keep: index.previous(), entries });
            self.submit(Write { log, ..Write::default() }, vec![record]);

            if in_flight >= BYTES_IN_FLIGHT {
                self.flush().await?;
                in_flight = 0;
            }
            if reported.elapsed() >= Duration::from_secs(1) {
                report(format_args!("converted entry {index} of {}", old.head.last.index));
                reported = Instant::now();
            }
        }

        let found = self.written.log.last();
        let expected = old.head.last;
        if found != expected {
            let what = format!("it ends with {found:?}, but should end with {expected:?}");
            return Err(UpgradeError::damaged("log", what));
        }
        self.flush().await
    }

    fn submit(&mut self, write: Write, records: Vec<Record>) {
        self.written.apply(&write);
        self.last = WriteId(self.last.0 + 1);
        self.storage.submit(Persist { id: self.last, write }, records);
    }

    /// Waits until all submitted writes are durable.
    async fn flush(&self) -> Result<(), UpgradeError> {
        let mut progress = self.storage.progress();
        let done = progress.wait_for(|it| it.persisted >= self.last || it.failed.is_some()).await;
        let failed = done.map_err(UpgradeError::not_written)?.failed.clone();
        match failed {
            Some(error) => Err(UpgradeError::not_written(error)),
            None => Ok(()),
        }
    }
}
