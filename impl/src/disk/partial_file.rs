//! Writes a large file under a temporary name, so that its real name never shows a part of it.
//!
//! The writer holds a lock on the temporary file. A file without that lock belongs to a dead process, so the
//! next writer of the same name removes it.

use std::ffi::{OsStr, OsString};
use std::fs::{self, File, TryLockError};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

use tempfile::NamedTempFile;

use crate::disk::directory::sync_folder_of;

/// The file is synced after this many bytes, so that a sync of the log never waits for many more.
const BYTES_PER_SYNC: usize = 1 << 20;

/// A temporary name is the real one, a dot, this many random letters or digits, and the suffix.
const RANDOM: usize = 16;
const SUFFIX: &str = ".part";

/// A file that is being written. Dropping it removes it.
pub(crate) struct PartialFile<F> {
    file: NamedTempFile,
    path: PathBuf,
    unsynced: usize,
    is_wanted: F,
}

impl<F: Fn() -> bool> PartialFile<F> {
    /// Each write fails once `is_wanted` returns false.
    pub(crate) fn create(path: &Path, is_wanted: F) -> io::Result<PartialFile<F>> {
        let mut prefix = OsString::from(path.file_name().ok_or(io::ErrorKind::InvalidFilename)?);
        prefix.push(".");
        remove_abandoned(folder_of(path), &prefix);

        let mut names = tempfile::Builder::new();
        names.prefix(&prefix).rand_bytes(RANDOM).suffix(SUFFIX);
        loop {
            let file = names.tempfile_in(folder_of(path))?;
            // On a file system without locks, no other writer can take the file for abandoned.
            let _ = file.as_file().lock();
            // Another writer may have removed the file before it had its lock.
            if file.path().try_exists()? {
                return Ok(PartialFile { file, path: path.to_path_buf(), unsynced: 0, is_wanted });
            }
        }
    }

    /// Gives the file its name, if `may_replace` agrees at that moment. Both are durable when this returns.
    pub(crate) fn finish(self, may_replace: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
        self.file.as_file().sync_all()?;

        let turn = take_turn(folder_of(&self.path));
        may_replace()?;
        self.file.persist(&self.path)?;
        drop(turn);
        sync_folder_of(&self.path)
    }
}

fn folder_of(path: &Path) -> &Path {
    path.parent().filter(|it| !it.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

/// Keeps other writers in this folder from finishing. Gives up after a second, because the script that runs
/// this program may hold the same lock.
fn take_turn(folder: &Path) -> Option<File> {
    let folder = File::open(folder).ok()?;
    for _ in 0..100 {
        match folder.try_lock() {
            Ok(()) => return Some(folder),
            Err(TryLockError::WouldBlock) => std::thread::sleep(Duration::from_millis(10)),
            Err(TryLockError::Error(_)) => break,
        }
    }
    None
}

/// Removes the temporary files of dead writers. A file that resists must not prevent the new one.
fn remove_abandoned(folder: &Path, prefix: &OsStr) {
    for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
        if is_temporary(&entry.file_name(), prefix)
            && entry.file_type().is_ok_and(|it| it.is_file())
            // On NFS, an exclusive lock needs a writable file.
            && let Ok(file) = File::options().write(true).open(entry.path())
            && file.try_lock().is_ok()
        {
            let _ = fs::remove_file(entry.path());
        }
    }
}

fn is_temporary(name: &OsStr, prefix: &OsStr) -> bool {
    let rest = name.as_encoded_bytes().strip_prefix(prefix.as_encoded_bytes());
    let random = rest.and_then(|rest| rest.strip_suffix(SUFFIX.as_bytes()));
    random.is_some_and(|it| it.len() == RANDOM && it.iter().all(u8::is_ascii_alphanumeric))
}

impl<F: Fn() -> bool> Write for PartialFile<F> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if !(self.is_wanted)() {
            return Err(io::Error::other("the file is no longer wanted"));
        }

        if self.unsynced >= BYTES_PER_SYNC {
            self.file.as_file().sync_data()?;
            self.unsynced = 0;
        }

        let count = self.file.as_file_mut().write(bytes)?;
        self.unsynced += count;
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
