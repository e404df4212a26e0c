//! What a node knows of some files, such as the lists of its snapshots. One thread checks the files against that
//! index while another replaces them.

use std::marker::PhantomData;

use crate::primitives::{Mutex, MutexGuard, lock};
use crate::promises::{KeepsPromises, Promises};

/// A thread holds `files` as long as the disk takes, and `index` only for a moment within that time. So a reader of
/// the index never waits for the disk.
#[derive(Debug)]
pub struct FileIndex<T, P = KeepsPromises> {
    files: Mutex<()>,
    index: Mutex<T>,
    promises: PhantomData<fn() -> P>,
}

impl<T: Default, P> Default for FileIndex<T, P> {
    fn default() -> Self {
        FileIndex { files: Mutex::new(()), index: Mutex::default(), promises: PhantomData }
    }
}

impl<T, P: Promises> FileIndex<T, P> {
    /// Locks the index. Free it before you call another method.
    pub fn lock(&self) -> MutexGuard<'_, T> {
        lock(&self.index)
    }

    /// Writes a file, and then notes that in the index. `note` gets the result of `write`.
    ///
    /// # Errors
    /// The function `write` has failed. The index is then unchanged.
    pub fn write<W, R, E>(
        &self,
        write: impl FnOnce() -> Result<W, E>,
        note: impl FnOnce(&mut T, W) -> R,
    ) -> Result<R, E> {
        let files = lock(&self.files);
        let written = write()?;
        if !P::NOTES_WHILE_WRITING {
            drop(files);
        }
        Ok(note(&mut self.lock(), written))
    }

    /// Runs `compare` while no write is under way. It may lock the index.
    pub fn check<R>(&self, compare: impl FnOnce() -> R) -> R {
        let _files = lock(&self.files);
        compare()
    }
}
