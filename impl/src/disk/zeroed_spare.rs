//! Fills a file with zeros on a thread of its own, so that the log can go on in a file that does not grow.
//!
//! A sync takes about twice as long if its file has grown. So a growing segment writes zeros ahead, but then one
//! write in a hundred waits for those zeros.

use std::io;
use std::sync::{Arc, Weak};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use crate::disk::device::{DiskFile, DiskFolder};

/// The zeros reach the disk in small pieces, with pauses, because a sync of the log waits for what is under way.
/// This rate keeps up with 7,000 syncs a second.
const PIECE: usize = 32 << 10;
const PAUSE: Duration = Duration::from_millis(1);

/// A file that is being filled. Dropping this value ends the work.
pub(super) struct ZeroedSpare<F> {
    filling: JoinHandle<io::Result<F>>,
    _is_wanted: Arc<()>,
}

impl<F: DiskFile> ZeroedSpare<F> {
    /// The thread gets only the open file, so it cannot harm a directory that was closed meanwhile.
    pub(super) fn begin<D: DiskFolder<File = F>>(disk: &D, name: &str) -> io::Result<Self> {
        let file = disk.create(name)?;
        let is_wanted = Arc::new(());
        let wanted = Arc::downgrade(&is_wanted);

        let work = move || fill(file, D::SEGMENT, &wanted);
        let filling = thread::Builder::new().name("quorate-zeros".to_owned()).spawn(work)?;
        Ok(ZeroedSpare { filling, _is_wanted: is_wanted })
    }

    pub(super) fn has_ended(&self) -> bool {
        self.filling.is_finished()
    }

    /// `None` if the file is not full yet, or if the disk has failed.
    pub(super) fn into_file(self) -> Option<F> {
        if !self.has_ended() {
            return None;
        }
        self.filling.join().ok()?.ok()
    }
}

fn fill<F: DiskFile>(file: F, length: u32, wanted: &Weak<()>) -> io::Result<F> {
    let zeros = vec![0; PIECE];
    for at in (0..length).step_by(PIECE) {
        if wanted.upgrade().is_none() {
            return Err(io::ErrorKind::Interrupted.into());
        }

        file.write_at(at.into(), &zeros)?;
        // This starts the write, and spares the disk a flush for each piece.
        file.uncache()?;
        thread::sleep(PAUSE);
    }

    file.sync()?;
    Ok(file)
}
