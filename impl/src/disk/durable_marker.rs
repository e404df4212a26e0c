//! Stores the number of the last durable group of writes in a small file beside the log, the
//! *mark*.
//!
//! If the log ends before the mark, it has lost durable data. Without the mark, that would look
//! like a log whose end a crash has torn. The mark is written after its group is synced, and is not
//! synced itself. So it survives the end of the process. After a power loss the file may hold an
//! older mark, which detects less but never reports a false loss.

use std::io;

use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::disk::device::{DiskFile, DiskFolder};

/// The name of the file.
pub(super) const NAME: &str = "mark";

/// The file has two slots in different sectors, so at least one survives a power loss during a
/// write.
const SECTOR: u64 = 512;
const LENGTH: usize = 16;

#[derive(Debug)]
pub(super) struct DurableMarker<F> {
    file: F,
    seed: u64,
}

impl<F: DiskFile> DurableMarker<F> {
    /// Creates the file. It marks no group.
    pub(super) fn create(
        disk: &impl DiskFolder<File = F>,
        seed: u64,
    ) -> io::Result<DurableMarker<F>> {
        let mark = DurableMarker { file: disk.create(NAME)?, seed };
        mark.advance(0)?;
        mark.sync()?;
        Ok(mark)
    }

    pub(super) fn open(
        disk: &impl DiskFolder<File = F>,
        seed: u64,
    ) -> io::Result<DurableMarker<F>> {
        let mark = DurableMarker { file: disk.open(NAME)?, seed };
        mark.file.settle()?;
        Ok(mark)
    }

    /// The marked group. None if both slots are damaged.
    pub(super) fn read(&self) -> io::Result<Option<u64>> {
        let mut marked = None;
        for at in [0, SECTOR] {
            let mut bytes = [0; LENGTH];
            self.file.read_at(at, &mut bytes)?;
            let group = u64::from_le_bytes(*bytes.first_chunk().expect("it has 16 bytes"));
            marked = marked.max((bytes == slot(self.seed, group)).then_some(group));
        }
        Ok(marked)
    }

    /// Marks this group, and every group before it, as durable.
    pub(super) fn advance(&self, group: u64) -> io::Result<()> {
        self.file.write_at(group % 2 * SECTOR, &slot(self.seed, group))
    }

    pub(super) fn sync(&self) -> io::Result<()> {
        self.file.sync()
    }
}

fn slot(seed: u64, group: u64) -> [u8; LENGTH] {
    let mut bytes = [0; LENGTH];
    bytes[..8].copy_from_slice(&group.to_le_bytes());
    bytes[8..].copy_from_slice(&xxh3_64_with_seed(&group.to_le_bytes(), seed).to_le_bytes());
    bytes
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::disk::device::Folder;

    #[test]
    fn a_torn_mark_falls_back_to_the_previous_one() -> Result<(), Box<dyn std::error::Error>> {
        let folder = tempfile::tempdir()?;
        let (disk, path) = (Folder::open(folder.path())?, folder.path().join(NAME));
        let mark = DurableMarker::create(&disk, 7)?;
        assert_eq!(mark.read()?, Some(0));
        for group in 1..=5 {
            mark.advance(group)?;
        }
        assert_eq!(DurableMarker::open(&disk, 7)?.read()?, Some(5));
        assert_eq!(
            DurableMarker::open(&disk, 8)?.read()?,
            None,
            "the mark belongs to another directory"
        );
        let mut bytes = fs::read(&path)?;
        bytes[SECTOR as usize + 3] ^= 1;
        fs::write(&path, &bytes)?;
        assert_eq!(DurableMarker::open(&disk, 7)?.read()?, Some(4));
        bytes[3] ^= 1;
        fs::write(&path, &bytes)?;
        assert_eq!(DurableMarker::open(&disk, 7)?.read()?, None);
        Ok(())
    }
}
