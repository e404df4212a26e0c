//! Files that several snapshots share. One thread removes the unused ones while others write or reuse them.

use std::collections::BTreeMap;
use std::io;
use std::marker::PhantomData;
use std::sync::{Arc, Weak};

use crate::primitives::{Mutex, lock};
use crate::promises::{KeepsPromises, Promises};

/// Knows which files exist, by their names `N`. A file stays for as long as somebody holds its handle, an `Arc<T>`.
#[derive(Debug)]
pub struct SharedFiles<N, T, P = KeepsPromises> {
    /// Files are written and removed while this is locked.
    table: Mutex<Table<N, T>>,
    promises: PhantomData<fn() -> P>,
}

#[derive(Debug)]
struct Table<N, T> {
    handles: BTreeMap<N, Weak<T>>,
    is_open: bool,
}

impl<N: Ord + Copy, T, P: Promises> SharedFiles<N, T, P> {
    /// Begins with these files.
    #[must_use]
    pub fn new(found: &BTreeMap<N, Arc<T>>) -> Self {
        let handles = found.iter().map(|(name, it)| (*name, Arc::downgrade(it))).collect();
        SharedFiles { table: Mutex::new(Table { handles, is_open: true }), promises: PhantomData }
    }

    /// The handle of a file that is in use.
    pub fn get(&self, name: N) -> Option<Arc<T>> {
        lock(&self.table).handles.get(&name)?.upgrade()
    }

    /// Writes a file. `write` hears whether the name is new. A file that is in use keeps its handle.
    ///
    /// # Errors
    /// That of `write`, or [`BrokenPipe`](io::ErrorKind::BrokenPipe) after [`close`](Self::close).
    pub fn put(&self, name: N, write: impl FnOnce(bool) -> io::Result<T>) -> io::Result<Arc<T>> {
        let mut table = lock(&self.table);
        if !table.is_open {
            return Err(io::ErrorKind::BrokenPipe.into());
        }
        let written = write(!table.handles.contains_key(&name))?;
        if !P::REGISTERS_WHILE_WRITING {
            drop(table);
            table = lock(&self.table);
        }
        let known = table.handles.get(&name).and_then(Weak::upgrade).filter(|_| P::SHARES_HANDLES);
        let handle = known.unwrap_or_else(|| Arc::new(written));
        table.handles.insert(name, Arc::downgrade(&handle));
        Ok(handle)
    }

    /// Removes the files without a handle. Before each one, it calls `pause` and lets other threads write.
    pub fn sweep(&self, pause: impl Fn(), remove: impl Fn(N)) {
        let is_unused = |handle: &Weak<T>| handle.strong_count() == 0;
        let table = lock(&self.table);
        let unused =
            Vec::from_iter(table.handles.iter().filter(|it| is_unused(it.1)).map(|it| *it.0));
        drop(table);
        for name in unused {
            pause();
            let mut table = lock(&self.table);
            let may_go = table.is_open && table.handles.get(&name).is_some_and(is_unused);
            if may_go || !P::LOOKS_BEFORE_REMOVING {
                table.handles.remove(&name);
                remove(name);
            }
        }
    }

    /// No file is written or removed after this returns.
    pub fn close(&self) {
        lock(&self.table).is_open = false;
    }
}
