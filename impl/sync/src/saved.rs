//! A value that readers see only once it is durable, such as a node's register.

use std::marker::PhantomData;
use std::sync::Arc;

use crate::primitives::{Mutex, MutexGuard, lock};
use crate::promises::{KeepsPromises, Promises};

/// A writer holds `file` as long as the disk takes, but locks `value` only to read or replace it. So readers
/// never wait for the disk.
#[derive(Debug, Default)]
pub struct SavedValue<T, F, P = KeepsPromises> {
    value: Mutex<Arc<T>>,
    file: Mutex<F>,
    promises: PhantomData<fn() -> P>,
}

impl<T, F, P: Promises> SavedValue<T, F, P> {
    /// The file has this value.
    pub fn new(value: T, file: F) -> Self {
        let (value, file) = (Mutex::new(Arc::new(value)), Mutex::new(file));
        SavedValue { value, file, promises: PhantomData }
    }

    /// The latest durable value.
    pub fn get(&self) -> Arc<T> {
        Arc::clone(&lock(&self.value))
    }

    /// Keeps all other writers out.
    pub fn file(&self) -> MutexGuard<'_, F> {
        lock(&self.file)
    }

    /// Replaces the value. `save` gets the old value and the new one.
    ///
    /// # Errors
    /// Those of `save`. Readers keep the old value then.
    pub fn update<R, E>(
        &self,
        change: impl FnOnce(&T) -> T,
        save: impl FnOnce(&F, &T, &T) -> Result<R, E>,
    ) -> Result<R, E> {
        let early = (!P::CHANGES_THE_LATEST_VALUE).then(|| self.get());
        let file = self.file();
        let old = early.unwrap_or_else(|| self.get());
        let new = Arc::new(change(&old));
        if !P::SAVES_BEFORE_SHOWING {
            *lock(&self.value) = Arc::clone(&new);
        }
        let saved = save(&file, &old, &new)?;
        *lock(&self.value) = new;
        Ok(saved)
    }
}
