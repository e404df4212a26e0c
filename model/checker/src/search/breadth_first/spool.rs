//! A sequence of bytes that only grows. Its end is in memory, and the rest is in a file.

use std::fs::File;
use std::io::{self, BufReader, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::search::resources::SearchError;

/// A spool writes once it has this many bytes in memory. So a small search needs no disk.
const TAIL: usize = 2 << 20;

const READ_BUFFER: usize = 256 << 10;

/// The length and the checksum of a spool's file.
#[derive(Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Extent {
    bytes: u64,
    checksum: u32,
}

pub(super) struct Spool {
    /// The file's path, or the directory for a temporary file.
    place: PathBuf,
    file: Option<File>,
    written: Extent,
    tail: Vec<u8>,
}

pub(super) fn disk_error(place: &Path, error: &io::Error) -> SearchError {
    let advice = match error.kind() {
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded | io::ErrorKind::FileTooLarge => {
            "make room there"
        }
        _ => "repair that, or choose another directory with --checkpoint or TMPDIR",
    };
    SearchError::Disk(format!("cannot use {}: {error}; {advice}", place.display()))
}

pub(super) fn damaged(path: &Path) -> SearchError {
    let advice = "restore the checkpoint, or remove its directory to start again";
    SearchError::Refused(format!("{} is damaged or missing: {advice}", path.display()))
}

impl Spool {
    /// An empty spool. Its file in this directory has no name, so it ends with the process.
    pub(super) fn temporary(directory: &Path) -> Spool {
        Spool { place: directory.into(), file: None, written: Extent::default(), tail: Vec::new() }
    }

    /// The spool in this file, as far as `extent` goes. Checks these bytes, and cuts off the rest.
    pub(super) fn open(path: &Path, extent: Extent) -> Result<Spool, SearchError> {
        let failed = |error| disk_error(path, &error);
        let mut options = File::options();
        let file = options.read(true).write(true).create(extent.bytes == 0).open(path);
        let mut file = file.map_err(|error| match error.kind() {
            io::ErrorKind::NotFound => damaged(path),
            _ => failed(error),
        })?;

        let mut found = Extent::default();
        let mut buffer = vec![0; READ_BUFFER];
        let mut saved = (&mut file).take(extent.bytes);
        while let read @ 1.. = saved.read(&mut buffer).map_err(failed)? {
            found.add(&buffer[..read]);
        }
        if found != extent {
            return Err(damaged(path));
        }

        file.set_len(extent.bytes).map_err(failed)?;
        Ok(Spool { place: path.into(), file: Some(file), written: extent, tail: Vec::new() })
    }

    pub(super) fn len(&self) -> u64 {
        self.written.bytes + self.tail.len() as u64
    }

    #[inline]
    pub(super) fn append(&mut self, bytes: &[u8]) -> Result<(), SearchError> {
        if self.tail.len() + bytes.len() > TAIL {
            self.write()?;
        }
        self.tail.extend_from_slice(bytes);
        Ok(())
    }

    /// Appends bytes that [`SpoolReader::block`] returns as a whole.
    pub(super) fn append_block(&mut self, block: &[u8]) -> Result<(), SearchError> {
        self.append(&u32::try_from(block.len()).expect("a block is small").to_le_bytes())?;
        self.append(block)
    }

    #[cold]
    fn write(&mut self) -> Result<(), SearchError> {
        let failed = |error| disk_error(&self.place, &error);
        let file = match &mut self.file {
            Some(file) => file,
            none => none.insert(tempfile::tempfile_in(&self.place).map_err(failed)?),
        };

        file.seek(SeekFrom::Start(self.written.bytes)).map_err(failed)?;
        file.write_all(&self.tail).map_err(failed)?;
        self.written.add(&self.tail);
        self.tail.clear();
        Ok(())
    }

    /// Moves all bytes to the file, and frees their memory.
    pub(super) fn flush(&mut self) -> Result<(), SearchError> {
        self.write()?;
        self.tail = Vec::new();
        Ok(())
    }

    /// Makes all bytes durable.
    pub(super) fn sync(&mut self) -> Result<Extent, SearchError> {
        self.write()?;
        if let Some(file) = &self.file {
            file.sync_data().map_err(|error| disk_error(&self.place, &error))?;
        }
        Ok(self.written)
    }

    pub(super) fn read_at(&mut self, at: u64, buffer: &mut [u8]) -> Result<(), SearchError> {
        let read = Cursor { spool: self, at }.read_exact(buffer);
        read.map_err(|error| disk_error(&self.place, &error))
    }

    /// Reads from the start.
    pub(super) fn reader(&mut self) -> SpoolReader<'_> {
        let left = self.len();
        let cursor = Cursor { spool: self, at: 0 };
        let capacity = left.min(READ_BUFFER as u64) as usize;
        SpoolReader { left, bytes: BufReader::with_capacity(capacity, cursor) }
    }
}

impl Extent {
    fn add(&mut self, bytes: &[u8]) {
        self.bytes += bytes.len() as u64;
        self.checksum = crc32c::crc32c_append(self.checksum, bytes);
    }
}

struct Cursor<'a> {
    spool: &'a mut Spool,
    at: u64,
}

impl Read for Cursor<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let Spool { file, written, tail, .. } = self.spool;
        let read = match file {
            Some(file) if self.at < written.bytes => {
                file.seek(SeekFrom::Start(self.at))?;
                file.take(written.bytes - self.at).read(buffer)?
            }
            _ => (&tail[(self.at - written.bytes) as usize..]).read(buffer)?,
        };
        self.at += read as u64;
        Ok(read)
    }
}

pub(super) struct SpoolReader<'a> {
    left: u64,
    bytes: BufReader<Cursor<'a>>,
}

impl SpoolReader<'_> {
    pub(super) fn is_at_end(&self) -> bool {
        self.left == 0
    }

    /// The next `count` bytes, or fewer at the end.
    pub(super) fn bytes(&mut self, count: usize) -> Result<Vec<u8>, SearchError> {
        let mut bytes = vec![0; self.left.min(count as u64) as usize];
        let read = self.bytes.read_exact(&mut bytes);
        read.map_err(|error| disk_error(&self.bytes.get_ref().spool.place, &error))?;
        self.left -= bytes.len() as u64;
        Ok(bytes)
    }

    /// The next block, if there is one.
    pub(super) fn block(&mut self) -> Result<Option<Vec<u8>>, SearchError> {
        let Ok(length) = self.bytes(size_of::<u32>())?.try_into() else { return Ok(None) };
        self.bytes(u32::from_le_bytes(length) as usize).map(Some)
    }

    /// The next `count` blocks, or fewer at the end.
    pub(super) fn blocks(&mut self, count: usize) -> Result<Vec<Vec<u8>>, SearchError> {
        std::iter::from_fn(|| self.block().transpose()).take(count).collect()
    }
}
