//! What the log and the snapshots expect of a disk, and the real disk.
//!
//! `docs/internals/log-format.md` lists the promises of a disk. The simulation has another one, which breaks
//! them.

use std::fs::{self, File, OpenOptions};
use std::io;
#[cfg(unix)]
use std::os::unix::fs::FileExt;
#[cfg(windows)]
use std::os::windows::fs::FileExt;
use std::path::{Path, PathBuf};

use crate::disk::directory::{private_files, private_folders, sync_folder_of};
use crate::storage::chunks;
use crate::storage::space::DiskUsage;

/// A folder on a disk. Clones share the same folder.
pub(crate) trait DiskFolder: Clone + Send + Sync + 'static {
    /// An open file.
    type File: DiskFile;

    /// A new segment of the log begins once the last one has this many bytes. This is part of the format:
    /// recovery ignores what follows the last group of a full segment.
    const SEGMENT: u32 = 16 << 20;

    /// The system writes whole pages of this many bytes, and a power loss may spoil all of a page that
    /// is being written.
    const PAGE: usize = 4 << 10;

    /// The mean length of a snapshot's chunks in bytes.
    const CHUNK: usize = chunks::MEAN_LENGTH;

    /// Creates an empty file. Its name is durable after [`DiskFolder::sync_names`].
    fn create(&self, name: &str) -> io::Result<Self::File>;

    /// Like [`DiskFolder::create`], for a file that is only written.
    fn create_for_writing(&self, name: &str) -> io::Result<Self::File> {
        self.create(name)
    }

    fn open(&self, name: &str) -> io::Result<Self::File>;

    /// The names of all files.
    fn list(&self) -> io::Result<Vec<String>>;

    /// Renames a file, and replaces one that has the new name.
    fn rename(&self, from: &str, to: &str) -> io::Result<()>;

    fn remove(&self, name: &str) -> io::Result<()>;

    /// Closes a file whose removal is durable. The disk may get the room back a little later.
    fn free(&self, _removed: Self::File) {}

    /// Whether a snapshot may grow that has written this many bytes.
    fn has_room_for_snapshot(&self, written: u64) -> bool {
        self.usage().is_none_or(|usage| usage.has_room_for_snapshot(written))
    }

    /// How full the disk is. Some file systems do not say. A write will show it.
    fn usage(&self) -> Option<DiskUsage> {
        None
    }

    /// How many files the process may have open. `None` if there is no limit, or the system does not say.
    fn most_open_files(&self) -> Option<u64> {
        None
    }

    /// Whether only the part for the log is free, so that no large snapshot may grow.
    fn is_nearly_full(&self) -> bool {
        !self.has_room_for_snapshot(u64::MAX)
    }

    /// Makes all new names, renamings and removals durable.
    fn sync_names(&self) -> io::Result<()>;

    /// The path of a file, for messages.
    fn path(&self, name: &str) -> PathBuf;
}

/// A file that several threads may read while one writes.
pub(crate) trait DiskFile: Send + Sync + 'static {
    fn length(&self) -> io::Result<u64>;

    /// Reads up to this many bytes. Fewer come only at the end of the file.
    fn read_at(&self, at: u64, into: &mut [u8]) -> io::Result<usize>;

    /// Writes all bytes, and makes the file longer if they do not fit.
    fn write_at(&self, at: u64, bytes: &[u8]) -> io::Result<()>;

    /// Makes everything durable that was written. After an error, the file may contain anything.
    fn sync(&self) -> io::Result<()>;

    /// Makes everything durable that can be read from now on. The process that wrote the file may
    /// have been killed before its sync, or its sync may have failed.
    fn settle(&self) -> io::Result<()>;

    /// Removes the file from the system's memory. A snapshot is read in order and rarely, and the state
    /// machine's files need the memory more.
    fn uncache(&self) -> io::Result<()> {
        Ok(())
    }

    /// Turns off read-ahead, because large reads delay a sync of the log.
    fn stop_reading_ahead(&self) {}

    /// A further handle of this file, whose writes bypass the page cache. `None` if the system has no such writes.
    fn reopen_past_cache(&self) -> Option<Self>
    where
        Self: Sized,
    {
        None
    }
}

/// A folder in the file system.
#[derive(Clone, Debug)]
pub(crate) struct Folder(PathBuf);

impl Folder {
    /// Opens a folder, or creates it.
    pub(super) fn open(path: &Path) -> io::Result<Folder> {
        private_folders().recursive(true).create(path)?;
        sync_folder_of(path)?;
        Ok(Folder(path.to_path_buf()))
    }

    /// A folder that should exist.
    pub(super) fn at(path: PathBuf) -> Folder {
        Folder(path)
    }
}

impl DiskFolder for Folder {
    type File = File;

    fn create(&self, name: &str) -> io::Result<File> {
        let create = || private_files().read(true).truncate(true).open(self.path(name));
        match create() {
            // A cleaner has removed the folder together with its files.
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                private_folders().create(&self.0)?;
                sync_folder_of(&self.0).and_then(|()| create())
            }
            created => created,
        }
    }

    fn create_for_writing(&self, name: &str) -> io::Result<File> {
        private_files().truncate(true).open(self.path(name))
    }

    fn open(&self, name: &str) -> io::Result<File> {
        OpenOptions::new().read(true).write(true).open(self.path(name))
    }

    fn list(&self) -> io::Result<Vec<String>> {
        let names = fs::read_dir(&self.0)?.map(|file| Ok(file?.file_name().into_string()));
        // The log has no file whose name is not text.
        names.filter_map(|name: io::Result<_>| name.map(Result::ok).transpose()).collect()
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        fs::rename(self.path(from), self.path(to))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        fs::remove_file(self.path(name))
    }

    #[cfg(unix)]
    fn free(&self, removed: File) {
        super::removed_files::free_slowly(removed, self.clone());
    }

    fn sync_names(&self) -> io::Result<()> {
        sync_folder_of(&self.path("any"))
    }

    #[cfg(target_os = "linux")]
    fn usage(&self) -> Option<DiskUsage> {
        let disk = rustix::fs::statvfs(&self.0).ok().filter(|disk| disk.f_blocks > 0)?;
        let bytes = |blocks: u64| blocks.saturating_mul(disk.f_frsize);
        Some(DiskUsage::new(bytes(disk.f_bavail), bytes(disk.f_blocks), Self::SEGMENT))
    }

    #[cfg(target_os = "linux")]
    fn most_open_files(&self) -> Option<u64> {
        rustix::process::getrlimit(rustix::process::Resource::Nofile).current
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.join(name)
    }
}

impl DiskFile for File {
    fn length(&self) -> io::Result<u64> {
        Ok(self.metadata()?.len())
    }

    fn read_at(&self, at: u64, into: &mut [u8]) -> io::Result<usize> {
        let mut read = 0;
        while read < into.len() {
            let rest = &mut into[read..];
            let at = at + read as u64;
            #[cfg(unix)]
            let count = FileExt::read_at(self, rest, at);
            #[cfg(windows)]
            let count = FileExt::seek_read(self, rest, at);

            match count {
                Ok(0) => break,
                Ok(count) => read += count,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(read)
    }

    #[cfg(unix)]
    fn write_at(&self, at: u64, bytes: &[u8]) -> io::Result<()> {
        self.write_all_at(bytes, at)
    }

    #[cfg(windows)]
    fn write_at(&self, mut at: u64, mut bytes: &[u8]) -> io::Result<()> {
        while !bytes.is_empty() {
            let count = self.seek_write(bytes, at)?;
            at += count as u64;
            bytes = &bytes[count..];
        }
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        self.sync_data()
    }

    fn settle(&self) -> io::Result<()> {
        self.sync_data()?;
        // After a failed sync, memory may hold what never reached the disk.
        self.uncache()
    }

    #[cfg(target_os = "linux")]
    fn uncache(&self) -> io::Result<()> {
        match rustix::fs::fadvise(self, 0, None, rustix::fs::Advice::DontNeed) {
            // Some sandboxes lack the call.
            Err(rustix::io::Errno::NOSYS | rustix::io::Errno::OPNOTSUPP) => Ok(()),
            advised => Ok(advised?),
        }
    }

    #[cfg(target_os = "linux")]
    fn stop_reading_ahead(&self) {
        // An error concerns only the speed.
        let _ = rustix::fs::fadvise(self, 0, None, rustix::fs::Advice::Random);
    }

    #[cfg(target_os = "linux")]
    fn reopen_past_cache(&self) -> Option<File> {
        use rustix::fs::{Mode, OFlags};

        // The file's own name may lead to another file by now.
        let same = format!("/proc/self/fd/{}", std::os::fd::AsRawFd::as_raw_fd(self));
        let flags = OFlags::WRONLY | OFlags::DIRECT | OFlags::CLOEXEC;
        rustix::fs::open(same, flags, Mode::empty()).ok().map(File::from)
    }
}
