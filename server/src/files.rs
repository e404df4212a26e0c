//! Writes files that are private to their owner, and that a crash leaves either whole or as they were.
//! A path may also mean the standard output, which gets the file once it is complete.

use std::fs::File;
use std::io::{self, IsTerminal, Seek, Write};
use std::os::fd::{AsFd, AsRawFd};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use rustix::fs::{AtFlags, CWD, Stat, fstat, linkat, stat};
use tempfile::TempPath;

/// A file that has no name yet. So it leaves nothing behind if the process is killed.
pub(crate) struct DraftFile {
    pub(crate) file: File,
    path: PathBuf,
    /// Whether it may take the place of a file with its name.
    pub(crate) may_replace: bool,
}

impl DraftFile {
    pub(crate) fn new(path: &Path) -> io::Result<DraftFile> {
        let file = if is_standard_output(path) {
            temporary()?
        } else if path.metadata().is_ok_and(|existing| !existing.is_file()) {
            return Err(io::Error::other("it exists, and is not a file"));
        } else {
            tempfile::tempfile_in(folder(path))?
        };

        // Some file systems have no permissions.
        let _ = file.set_permissions(PermissionsExt::from_mode(0o600));
        Ok(DraftFile { file, path: path.to_owned(), may_replace: true })
    }

    /// Makes the file durable under its name.
    pub(crate) fn finish(mut self) -> io::Result<()> {
        if is_standard_output(&self.path) {
            return copy_to_output(&mut self.file);
        }
        self.file.sync_all()?;

        // A link cannot replace a file, so the file gets an unused name first.
        let folder = folder(&self.path);
        let named = give_unused_name(&mut self.file, folder)?;
        if self.may_replace {
            named.persist(&self.path)?;
        } else {
            named.persist_noclobber(&self.path)?;
        }

        File::open(folder)?.sync_all()
    }
}

/// Whether the path is `-`, or a link to the standard output such as `/dev/stdout`. A terminal
/// does not count, because nobody can use a backup there.
pub(crate) fn is_standard_output(path: &Path) -> bool {
    let is_link = path.is_symlink() && stat(path).is_ok_and(is_output_file);
    (path == Path::new("-") || is_link) && !io::stdout().is_terminal()
}

/// Whether the path is `-`, and the standard output is a terminal.
pub(crate) fn is_dash_on_terminal(path: &Path) -> bool {
    path == Path::new("-") && io::stdout().is_terminal()
}

/// Whether the path means the standard output, and the standard error goes there too.
pub(crate) fn gets_errors(path: &Path) -> bool {
    is_standard_output(path) && fstat(io::stderr()).is_ok_and(is_output_file)
}

fn is_output_file(file: Stat) -> bool {
    fstat(io::stdout()).is_ok_and(|it| it.st_dev == file.st_dev && it.st_ino == file.st_ino)
}

/// A file without a name. The bytes of a pipe wait there until they are checked.
pub(crate) fn temporary() -> io::Result<File> {
    let advice = "set TMPDIR to a folder in which this user can write";
    tempfile::tempfile().map_err(|error| io::Error::other(format!("{error}: {advice}")))
}

/// Adds advice to an error of a [`temporary`] file, if that file cannot grow.
pub(crate) fn blame_temporary_folder(error: io::Error) -> io::Error {
    use io::ErrorKind::{FileTooLarge, QuotaExceeded, StorageFull};
    if !matches!(error.kind(), StorageFull | QuotaExceeded | FileTooLarge) {
        return error;
    }

    let folder = std::env::temp_dir();
    let advice = "Set TMPDIR to a folder with room for the whole backup";
    io::Error::other(format!("{error}, in the temporary folder {}. {advice}", folder.display()))
}

fn copy_to_output(file: &mut File) -> io::Result<()> {
    // `Stdout` cannot sync, and reports success if its descriptor is not open for writing.
    let mut output = File::from(io::stdout().as_fd().try_clone_to_owned()?);
    file.rewind()?;
    io::copy(file, &mut output)?;

    if output.metadata()?.is_file() { output.sync_all() } else { Ok(()) }
}

fn give_unused_name(file: &mut File, folder: &Path) -> io::Result<TempPath> {
    let open = format!("/proc/self/fd/{}", file.as_raw_fd());
    let link = |name: &Path| Ok(linkat(CWD, &open, CWD, name, AtFlags::SYMLINK_FOLLOW)?);
    if let Ok(linked) = tempfile::Builder::new().make_in(folder, link) {
        return Ok(linked.into_temp_path());
    }

    // Not every system can give a name to an open file.
    let mut copy = tempfile::NamedTempFile::new_in(folder)?;
    file.rewind()?;
    io::copy(file, &mut copy)?;
    copy.as_file().sync_all()?;
    Ok(copy.into_temp_path())
}

/// Writes the file if its text changes.
pub(crate) fn replace(path: &Path, text: &str) -> io::Result<()> {
    if std::fs::read_to_string(path).unwrap_or_default() == text {
        return Ok(());
    }

    let mut draft = DraftFile::new(path)?;
    draft.file.write_all(text.as_bytes())?;
    draft.finish()
}

fn folder(path: &Path) -> &Path {
    path.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."))
}
