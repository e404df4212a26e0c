//! The chunks of snapshots: no file is removed that a snapshot uses, and no unused file stays.

use std::collections::BTreeMap;
use std::sync::Arc;

use loom::sync::Mutex;
use loom::thread;

use crate::explore::{finds, holds};
use crate::primitives::lock;
use crate::shared_files::SharedFiles;
use crate::{KeepsPromises, Promises};

/// A folder for one chunk. At first the chunk has a file, which no snapshot uses.
struct Folder<P> {
    files: SharedFiles<(), (), P>,
    has_file: Mutex<bool>,
}

impl<P: Promises + 'static> Folder<P> {
    fn new() -> Arc<Self> {
        let files = SharedFiles::new(&BTreeMap::from([((), Arc::new(()))]));
        Arc::new(Folder { files, has_file: Mutex::new(true) })
    }

    /// Reuses or writes the chunk, as a snapshot does.
    fn store(&self) -> Option<Arc<()>> {
        let write = |_| {
            *lock(&self.has_file) = true;
            Ok(())
        };
        self.files.get(()).or_else(|| self.files.put((), write).ok())
    }

    fn sweep(&self) {
        self.files.sweep(|| (), |()| *lock(&self.has_file) = false);
    }

    fn spawn(self: &Arc<Self>, work: fn(&Self)) -> thread::JoinHandle<()> {
        let folder = Arc::clone(self);
        thread::spawn(move || work(&folder))
    }
}

/// One snapshot stores the chunk. Another thread sweeps, stores it too, abandons its snapshot, and sweeps again.
fn two_snapshots<P: Promises + 'static>() {
    let folder = Folder::<P>::new();
    let other = folder.spawn(|folder| {
        folder.sweep();
        let chunk = folder.store();
        // Loom does not see the count of an `Arc`. This lock lets it switch threads before the drop.
        drop((folder.files.get(()), chunk));
        folder.sweep();
    });
    let chunk = folder.store();
    other.join().expect("the thread does not panic");
    assert!(*lock(&folder.has_file), "a used chunk is gone");
    drop(chunk);
    folder.sweep();
    assert!(!*lock(&folder.has_file), "an unused chunk stays");
}

fn closing<P: Promises + 'static>() {
    let folder = Folder::<P>::new();
    let other = folder.spawn(|folder| {
        folder.sweep();
        folder.store();
    });
    folder.files.close();
    let had_file = *lock(&folder.has_file);
    other.join().expect("the thread does not panic");
    assert_eq!(*lock(&folder.has_file), had_file, "a closed folder has changed");
}

#[test]
fn exactly_the_used_chunks_stay() {
    holds("two snapshots", None, 20, two_snapshots::<KeepsPromises>);
}

#[test]
fn a_closed_folder_stays_as_it_is() {
    holds("closing", None, 4, closing::<KeepsPromises>);
}

#[test]
fn each_way_to_remove_a_used_chunk_is_caught() {
    struct RemovesBlindly;
    impl Promises for RemovesBlindly {
        const LOOKS_BEFORE_REMOVING: bool = false;
    }
    struct RegistersLate;
    impl Promises for RegistersLate {
        const REGISTERS_WHILE_WRITING: bool = false;
    }
    struct ReplacesHandles;
    impl Promises for ReplacesHandles {
        const SHARES_HANDLES: bool = false;
    }
    finds("no second look", "is gone", None, two_snapshots::<RemovesBlindly>);
    finds("a removal after the end", "has changed", None, closing::<RemovesBlindly>);
    finds("a late handle", "is gone", None, two_snapshots::<RegistersLate>);
    finds("two handles", "is gone", None, two_snapshots::<ReplacesHandles>);
}

#[test]
fn a_file_is_removed_once_and_is_new_exactly_after_that() {
    fn sweep(folder: &Folder<KeepsPromises>) {
        let remove = |()| {
            let had_file = std::mem::take(&mut *lock(&folder.has_file));
            assert!(had_file, "a file is removed twice");
        };

        // A pause under the lock would be a deadlock here.
        folder.files.sweep(|| drop(folder.files.get(())), remove);
    }

    holds("two sweeps", None, 10, || {
        let folder = Folder::new();
        let other = folder.spawn(sweep);
        sweep(&folder);
        other.join().expect("the thread does not panic");
    });

    holds("new name", None, 4, || {
        let folder = Folder::new();
        let other = folder.spawn(sweep);
        let chunk = folder.files.put((), |is_new| {
            let had_file = std::mem::replace(&mut *lock(&folder.has_file), true);
            assert_eq!(is_new, !had_file);
            Ok(())
        });

        other.join().expect("the thread does not panic");
        assert!(chunk.is_ok(), "the folder is open");
    });
}
