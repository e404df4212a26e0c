//! Opens a stopped node's directory without changing a byte of it, even on a read-only disk.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use quorate_spec::NodeId;

use crate::disk::device::{DiskFile, DiskFolder, Folder};
use crate::disk::directory::Directory;
use crate::disk::error::OpenError;
use crate::disk::format::Format;
use crate::disk::identity::DirectoryIdentity;
use crate::disk::log_storage::{self, LogStorage};

/// Opens the intact part of a log. Also returns the damage after that part, if there is any, and the
/// directory's owner. The storage has no writer.
pub(crate) fn open_intact(
    path: &Path,
    cluster: u64,
    node: NodeId,
) -> Result<(LogStorage<ReadOnly>, Option<OpenError>, DirectoryIdentity), OpenError> {
    let directory = Directory::read_only(path, cluster, node)?;
    let format = Format { seed: directory.identity.incarnation };
    let [log, states] = [directory.log(), directory.states()].map(|it| ReadOnly(Folder::at(it)));
    let (opened, damage) = log_storage::read_intact(&log, states, format)?;
    let identity = directory.identity;
    Ok((opened.start(Arc::new(directory)).0, damage, identity))
}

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
        self.0.list()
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
