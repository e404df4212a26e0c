//! Writes a large file under a temporary name, so that its real name never shows a part of it.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use crate::disk::directory::{private_files, sync_folder_of};
use crate::runtime::host::{NodeHost, Process};

/// The file is synced after this many bytes, so that a sync of the log never waits for many more.
const BYTES_PER_SYNC: usize = 1 << 20;

/// A file that is being written. Dropping it removes it.
pub(crate) struct PartialFile<F> {
    file: File,
    temporary: PathBuf,
    path: PathBuf,
    unsynced: usize,
    is_wanted: F,
}

impl<F: Fn() -> bool> PartialFile<F> {
    /// Each write fails once `is_wanted` returns false.
    pub(crate) fn create(path: &Path, is_wanted: F) -> io::Result<PartialFile<F>> {
        let mut temporary = path.as_os_str().to_owned();
        temporary.push(format!(".{:016x}.part", Process.unique()));
        let file = private_files().create_new(true).open(&temporary)?;
        Ok(PartialFile {
            file,
            temporary: temporary.into(),
            path: path.to_path_buf(),
            unsynced: 0,
            is_wanted,
        })
    }

    /// Gives the file its name. Both are durable when this returns.
    pub(crate) fn finish(self) -> io::Result<()> {
        self.file.sync_all()?;
        fs::rename(&self.temporary, &self.path)?;
        sync_folder_of(&self.path)
    }
}

impl<F: Fn() -> bool> Write for PartialFile<F> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if !(self.is_wanted)() {
            return Err(io::Error::other("the file is no longer wanted"));
        }

        if self.unsynced >= BYTES_PER_SYNC {
            self.file.sync_data()?;
            self.unsynced = 0;
        }

        let count = self.file.write(bytes)?;
        self.unsynced += count;
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl<F> Drop for PartialFile<F> {
    fn drop(&mut self) {
        // After `finish`, there is no such file.
        let _ = fs::remove_file(&self.temporary);
    }
}
