//! Writes the groups of a segment past the page cache. The system then neither copies nor tracks their pages, which
//! is most of what a large group costs. Each group is synced all the same.

use std::io;

use crate::disk::device::{DiskFile, DiskFolder};

/// A longer group is written in several calls, so that its copy needs little memory.
const LONGEST_WRITE: usize = 1 << 20;

/// A second handle of the last segment.
pub(super) struct DirectWrites<D: DiskFolder> {
    /// `None` if the file system cannot write past the cache.
    file: Option<D::File>,
    /// The system demands bytes that begin at a page, so each group is copied to such a place in here.
    buffer: Vec<u8>,
}

impl<D: DiskFolder> DirectWrites<D> {
    pub(super) fn to(segment: Option<&D::File>) -> DirectWrites<D> {
        DirectWrites { file: segment.and_then(DiskFile::reopen_past_cache), buffer: Vec::new() }
    }

    /// Writes whole pages to the same file as `segment`.
    pub(super) fn write_at(&mut self, segment: &D::File, at: u64, pages: &[u8]) -> io::Result<()> {
        if let Some(file) = &self.file {
            match write_aligned(file, at, pages, &mut self.buffer, D::PAGE) {
                // The disk has larger blocks, or the file system has only accepted the handle.
                Err(error) if error.kind() == io::ErrorKind::InvalidInput => self.file = None,
                written => return written,
            }
        }
        segment.write_at(at, pages)
    }
}

fn write_aligned(
    file: &impl DiskFile,
    mut at: u64,
    pages: &[u8],
    buffer: &mut Vec<u8>,
    page: usize,
) -> io::Result<()> {
    for piece in pages.chunks(LONGEST_WRITE) {
        buffer.clear();
        buffer.reserve_exact(page + piece.len());
        let start = buffer.as_ptr().align_offset(page);
        buffer.resize(start, 0);
        buffer.extend_from_slice(piece);

        file.write_at(at, &buffer[start..])?;
        at += piece.len() as u64;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::fs::{self, File};

    use super::*;
    use crate::disk::device::Folder;

    /// `/tmp` may be in memory, and the folder of this program is on a disk.
    fn segment() -> io::Result<(tempfile::TempDir, File)> {
        let folder = tempfile::tempdir_in(std::env::current_exe()?.with_file_name(""))?;
        let file = Folder::open(folder.path())?.create("segment")?;
        Ok((folder, file))
    }

    fn read(file: &File, length: usize) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; length];
        assert_eq!(file.read_at(0, &mut bytes)?, length);
        Ok(bytes)
    }

    #[test]
    fn a_reader_sees_a_long_group_where_it_has_cached_zeros_even_without_a_name() -> io::Result<()>
    {
        let (folder, file) = segment()?;
        let group: Vec<u8> = (0..LONGEST_WRITE + Folder::PAGE).map(|it| (it % 251) as u8).collect();
        file.write_at(0, &vec![0; group.len()])?;
        read(&file, group.len())?;
        fs::remove_file(folder.path().join("segment"))?;

        let mut direct = DirectWrites::<Folder>::to(Some(&file));
        let is_direct = direct.file.is_some();
        direct.write_at(&file, 0, &group)?;
        assert!(read(&file, group.len())? == group);
        assert_eq!(direct.file.is_some(), is_direct, "the system has refused the alignment");
        Ok(())
    }

    #[test]
    fn a_write_that_the_disk_cannot_take_directly_goes_through_the_cache() -> io::Result<()> {
        let (_folder, file) = segment()?;
        DirectWrites::<Folder>::to(Some(&file)).write_at(&file, 0, b"no whole block")?;
        assert_eq!(read(&file, 14)?, b"no whole block");
        Ok(())
    }
}
