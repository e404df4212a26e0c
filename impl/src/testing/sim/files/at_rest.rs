//! What happens to the files of a simulated disk at rest, and the size of the disk.

use super::{FileSystem, Files, SimFolder};
use crate::disk::device::DiskFolder;
use crate::storage::space::DiskUsage;

/// A file, and the name that it had at some moment.
#[derive(Clone, Debug)]
pub(in crate::testing::sim) struct NamedFile {
    name: String,
    file: u64,
}

impl Files {
    /// Limits the bytes of all files together.
    pub(in crate::testing::sim) fn set_size(&self, size: Option<u64>) {
        self.lock().size = size;
    }

    /// Another file system with the same contents.
    #[cfg(test)]
    pub(in crate::testing::sim) fn copy(&self) -> Files {
        Files(std::sync::Arc::new(self.lock().clone().into()))
    }

    /// The files with such names.
    #[cfg(test)]
    pub(in crate::testing::sim) fn find(&self, is: impl Fn(&str) -> bool) -> Vec<NamedFile> {
        let state = self.lock();
        let names = state.names.iter().filter(|(name, _)| is(name));
        names.map(|(name, file)| NamedFile { name: name.clone(), file: *file }).collect()
    }

    /// Removes these files, or flips a bit at the beginning of each. Returns their number.
    #[cfg(test)]
    pub(in crate::testing::sim) fn harm(&self, is: impl Fn(&str) -> bool, removes: bool) -> u64 {
        let (harmed, state) = (self.find(is), &mut *self.lock());
        for NamedFile { name, file } in &harmed {
            if removes {
                state.names.remove(name);
                state.durable_names.remove(name);
                continue;
            }
            let (content, bit) = (state.files.entry(*file).or_default(), 1 << state.dice.below(8));
            for bytes in [&mut content.current, &mut content.durable] {
                bytes.iter_mut().take(1).for_each(|byte| *byte ^= bit);
            }
        }
        harmed.len() as u64
    }

    /// Whether another file has taken the name of this one.
    pub(in crate::testing::sim) fn is_replaced(&self, old: &NamedFile) -> bool {
        self.lock().names.get(&old.name).is_some_and(|file| *file != old.file)
    }
}

impl FileSystem {
    /// `None` for a disk without a limit.
    pub(super) fn usage(&self) -> Option<DiskUsage> {
        let size = self.size?;
        let used = self
            .names
            .values()
            .filter_map(|file| self.files.get(file))
            .map(|it| it.current.len() as u64);
        Some(DiskUsage::new(size.saturating_sub(used.sum()), size, SimFolder::SEGMENT))
    }
}
