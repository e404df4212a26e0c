//! What happens to the files of a simulated disk at rest, and the size of the disk.

use super::{FileSystem, Files, SimFolder};
use crate::disk::device::DiskFolder;
use crate::storage::space::DiskUsage;

/// A file that was damaged or removed.
#[derive(Clone, Debug)]
pub(in crate::testing::sim) struct HarmedFile {
    name: String,
    file: u64,
}

impl Files {
    /// Limits the bytes of all files together.
    pub(in crate::testing::sim) fn set_size(&self, size: Option<u64>) {
        self.lock().size = size;
    }

    /// Removes these files, or flips a bit at the beginning of each.
    #[cfg(test)]
    pub(in crate::testing::sim) fn harm(
        &self,
        is: impl Fn(&str) -> bool,
        removes: bool,
    ) -> Vec<HarmedFile> {
        let state = &mut *self.lock();
        let names = state.names.iter().filter(|(name, _)| is(name));
        let harmed: Vec<_> =
            names.map(|(name, file)| HarmedFile { name: name.clone(), file: *file }).collect();
        for HarmedFile { name, file } in &harmed {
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
        harmed
    }

    /// Whether another file has taken the name of this one.
    pub(in crate::testing::sim) fn is_replaced(&self, harmed: &HarmedFile) -> bool {
        self.lock().names.get(&harmed.name).is_some_and(|file| *file != harmed.file)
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
