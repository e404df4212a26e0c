//! Gives the room of removed files back in small steps, on a thread of its own.
//!
//! Freeing a whole segment can keep the disk busy for many milliseconds, and one compaction may remove
//! hundreds of segments. Commits would wait for each of them.

use std::fs::File;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::sync::OnceLock;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::thread;

use crate::disk::device::{DiskFolder, Folder};
use crate::runtime::background::{pause, slowly};

const BYTES_PER_STEP: u64 = 256 << 10;

/// Limits the room that removed files still take: 4 GiB of segments.
const MOST_WAITING: u64 = 256;

/// The waiting files are still open, so they get only this part of the process's limit of open files.
const PART_OF_OPEN_FILES: u64 = 16;

/// One thread serves all nodes of the process.
static QUEUE: OnceLock<SyncSender<(File, Folder)>> = OnceLock::new();

fn start_thread(most_open_files: Option<u64>) -> SyncSender<(File, Folder)> {
    let share = most_open_files.unwrap_or(u64::MAX) / PART_OF_OPEN_FILES;
    let (queue, files) = sync_channel::<(File, Folder)>(share.min(MOST_WAITING) as usize);
    let work = move || {
        for (file, folder) in files {
            free(file, &folder);
        }
    };
    let _ = thread::Builder::new().name("quorate-remove".to_owned()).spawn(work);
    queue
}

fn free(file: File, folder: &Folder) {
    let goes_on = || {
        pause();
        !folder.is_nearly_full()
    };
    // Closing the file frees the rest.
    let _ = slowly(|| shrink(&file, goes_on));
}

/// Frees the file in the background. Frees it at once if the queue is full or has no thread.
pub(super) fn free_slowly(removed: File, folder: Folder) {
    let queue = QUEUE.get_or_init(|| start_thread(folder.most_open_files()));
    let _ = queue.try_send((removed, folder));
}

/// Shortens the file step by step, as long as `goes_on` allows it.
fn shrink(file: &File, mut goes_on: impl FnMut() -> bool) -> io::Result<()> {
    let metadata = file.metadata()?;
    // An operator may have made a hard link to the file.
    if metadata.nlink() == 0 {
        for steps_left in (0..metadata.len().div_ceil(BYTES_PER_STEP)).rev() {
            file.set_len(steps_left * BYTES_PER_STEP)?;
            if !goes_on() {
                break;
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_shrinks_in_steps_once_it_has_no_name() -> io::Result<()> {
        let (file, name) = tempfile::NamedTempFile::new()?.into_parts();
        file.set_len(2 * BYTES_PER_STEP + 1)?;
        shrink(&file, || panic!("the file still has a name"))?;
        name.close()?;
        let mut lengths = Vec::new();
        shrink(&file, || {
            lengths.extend(file.metadata().map(|it| it.len()));
            lengths.len() < 2
        })?;
        assert_eq!(lengths, [2 * BYTES_PER_STEP, BYTES_PER_STEP]);
        Ok(())
    }
}
