//! The scrub checks the list of a snapshot while a repair replaces it, and the driver looks the snapshot up.

use std::sync::Arc;

use loom::sync::Mutex;
use loom::thread;

use crate::explore::{finds, holds};
use crate::file_index::FileIndex;
use crate::primitives::lock;
use crate::{KeepsPromises, Promises};

fn a_scrub_beside_a_repair<P: Promises + 'static>() {
    let files = Arc::new((FileIndex::<u8, P>::default(), Mutex::new(0)));
    let shared = Arc::clone(&files);
    let scrub = thread::spawn(move || {
        let (index, disk) = &*shared;
        index.check(|| {
            let expected = *index.lock();
            assert_eq!(*lock(disk), expected, "a healthy file looks damaged");
        });
    });

    let (index, disk) = &*files;
    let write = || {
        *lock(disk) = 1;
        // A lookup that waited for the disk would be a deadlock here.
        assert_eq!(*index.lock(), 0);
        Ok::<_, ()>(1)
    };
    assert_eq!(index.write(write, |known, list| *known = list), Ok(()));
    scrub.join().expect("it does not panic");
}

struct NotesLater;

impl Promises for NotesLater {
    const NOTES_WHILE_WRITING: bool = false;
}

#[test]
fn a_file_that_is_being_replaced_never_looks_damaged() {
    holds("scrub and repair", None, 2, a_scrub_beside_a_repair::<KeepsPromises>);
    finds("notes later", "looks damaged", None, a_scrub_beside_a_repair::<NotesLater>);
}
