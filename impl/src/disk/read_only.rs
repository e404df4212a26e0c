//! Opens a stopped node's directory without changing a byte of it, even on a read-only disk.

use std::fs::File;
use std::io;
use std::path::PathBuf;

use crate::disk::device::{DiskFile, DiskFolder, Folder};

/// A folder that skips the repairs and the cleanup of a recovery. Nothing that is read depends on them.
#[derive(Clone)]
pub(crate) struct ReadOnly(pub(super) Folder);

pub(crate) struct ReadOnlyFile(File);

impl DiskFolder for ReadOnly {
    type File = ReadOnlyFile;

    fn create(&self, _: &str) -> io::Result<ReadOnlyFile> {
        Err(io::ErrorKind::ReadOnlyFilesystem.into())
    }

    fn open(&self, name: &str) -> io::Result<ReadOnlyFile> {
        File::open(self.path(name)).map(ReadOnlyFile)
    }

    fn list(&self) -> io::Result<Vec<String>> {
        match self.0.list() {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
            names => names,
        }
    }

    fn rename(&self, _: &str, _: &str) -> io::Result<()> {
        Err(io::ErrorKind::ReadOnlyFilesystem.into())
    }

    fn remove(&self, _: &str) -> io::Result<()> {
        Ok(())
    }

    fn sync_names(&self) -> io::Result<()> {
        Ok(())
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path(name)
    }
}

impl DiskFile for ReadOnlyFile {
    fn length(&self) -> io::Result<u64> {
        self.0.length()
    }

    fn read_at(&self, at: u64, into: &mut [u8]) -> io::Result<usize> {
        self.0.read_at(at, into)
    }

    fn write_at(&self, _: u64, _: &[u8]) -> io::Result<()> {
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        Ok(())
    }

    fn settle(&self) -> io::Result<()> {
        Ok(())
    }
}
