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

/// A page has two slots, in different sectors. The marks go into the second page in turn. The first page
/// is never written again, so a power loss that spoils the second one leaves an older mark.
const SECTORS_PER_PAGE: u64 = 8;
const LENGTH: usize = 16;

#[derive(Debug)]
pub(super) struct DurableMarker<F> {
    file: F,
    seed: u64,
    page: u64,
}

impl<F: DiskFile> DurableMarker<F> {
    /// Creates the file. It marks no group.
    pub(super) fn create<D: DiskFolder<File = F>>(
        disk: &D,
        seed: u64,
    ) -> io::Result<DurableMarker<F>> {
        let mark = DurableMarker { file: disk.create(NAME)?, seed, page: D::PAGE as u64 };
        mark.file.write_at(0, &slot(seed, 0))?;
        mark.advance(0)?;
        mark.sync()?;
        Ok(mark)
    }

    pub(super) fn open<D: DiskFolder<File = F>>(
        disk: &D,
        seed: u64,
    ) -> io::Result<DurableMarker<F>> {
        let mark = DurableMarker { file: disk.open(NAME)?, seed, page: D::PAGE as u64 };
        mark.file.settle()?;
        Ok(mark)
    }

    /// Like [`DurableMarker::read`], for a mark that another thread writes. Reads from the disk, as a start does.
    pub(super) fn read_stored<D: DiskFolder<File = F>>(
        disk: &D,
        seed: u64,
    ) -> io::Result<Option<u64>> {
        let file = disk.open(NAME)?;
        file.uncache()?;
        DurableMarker { file, seed, page: D::PAGE as u64 }.read()
    }

    /// The marked group. None if all slots are damaged. Earlier releases write to the first page.
    pub(super) fn read(&self) -> io::Result<Option<u64>> {
        let mut marked = None;
        let sector = self.page / SECTORS_PER_PAGE;
        for at in [0, sector, self.page, self.page + sector] {
            let mut bytes = [0; LENGTH];
            self.file.read_at(at, &mut bytes)?;

            let group = u64::from_le_bytes(*bytes.first_chunk().expect("it has 16 bytes"));
            if bytes == slot(self.seed, group) {
                marked = marked.max(Some(group));
            }
        }
        Ok(marked)
    }

    /// Marks this group, and every group before it, as durable.
    pub(super) fn advance(&self, group: u64) -> io::Result<()> {
        let sector = self.page / SECTORS_PER_PAGE;
        let at = self.page + group % 2 * sector;
        self.file.write_at(at, &slot(self.seed, group))
    }

    pub(super) fn sync(&self) -> io::Result<()> {
        self.file.sync()
    }
}

/// A group's number, followed by its checksum.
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
        bytes[Folder::PAGE + 512 + 3] ^= 1;
        fs::write(&path, &bytes)?;
        assert_eq!(DurableMarker::open(&disk, 7)?.read()?, Some(4));
        bytes[Folder::PAGE..].fill(0xff);
        fs::write(&path, &bytes)?;
        assert_eq!(DurableMarker::open(&disk, 7)?.read()?, Some(0));
        bytes[3] ^= 1;
        fs::write(&path, &bytes)?;
        assert_eq!(DurableMarker::open(&disk, 7)?.read()?, None);
        Ok(())
    }
}
