//! A salvage changes nothing in the directory, and saves the part before a damage.

use std::assert_matches;
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use quorate::disk::OpenError;
use quorate::{Salvage, SalvageError, SessionLimits};
use quorate_spec::NodeId;
use tempfile::TempDir;

use crate::rig::{Journal, cluster, open, propose, site};

const SEGMENT: &str = "log/0000000001";

fn commands(count: usize) -> Vec<Vec<u8>> {
    (0..count).map(|number| format!("command {number:02}").into_bytes()).collect()
}

/// A stopped node with a snapshot, and with entries after it.
async fn stopped_node() -> (TempDir, Salvage) {
    let folder = tempfile::tempdir().expect("a temporary directory can be created");
    let directory = folder.path().join("node");
    let node = open(1, site(&directory), &Journal::default()).await.expect("the directory is new");
    for (number, command) in commands(6).into_iter().enumerate() {
        propose(&node, command).await;
        if number == 1 {
            node.handle().snapshot().await.expect("the disk has room");
        }
    }
    let sessions = SessionLimits::default();
    let salvage = Salvage { directory, cluster: cluster(), id: NodeId(1), sessions };
    let running = salvage.clone().read(Journal::default()).await;
    assert_matches!(running, Err(SalvageError::Directory(OpenError::InUse(_))));
    node.shutdown().await;
    (folder, salvage)
}

/// Every file with its bytes, and every folder with none.
fn files(folder: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut found = BTreeMap::from([(folder.to_path_buf(), Vec::new())]);
    for file in fs::read_dir(folder).expect("the folder exists") {
        let path = file.expect("the folder is readable").path();
        match fs::read(&path) {
            Ok(bytes) => drop(found.insert(path, bytes)),
            Err(_) => found.extend(files(&path)),
        }
    }
    found
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_torn_tail_and_stray_files_stay_as_they_are() {
    let (folder, salvage) = stopped_node().await;
    let mut log = fs::read(salvage.directory.join(SEGMENT)).expect("the segment exists");
    log.extend([7; 100]);
    for (file, bytes) in
        [(SEGMENT, &log[..]), ("log/spare-0000000000", b"x"), ("states/list.part", b"x")]
    {
        fs::write(salvage.directory.join(file), bytes).expect("there is room");
    }
    fs::remove_file(salvage.directory.join("lock")).expect("the file exists");
    let (before, journal) = (files(folder.path()), Journal::default());
    salvage.read(journal.clone()).await.expect("a torn tail is no damage");
    assert_eq!(*journal.lines(), commands(6));
    assert!(files(folder.path()) == before);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_part_before_a_flipped_bit_is_saved() {
    let (folder, salvage) = stopped_node().await;
    let mut log = fs::read(salvage.directory.join(SEGMENT)).expect("the segment exists");
    let at = log.windows(10).position(|it| it == b"command 04").expect("the log has the command");
    log[at] ^= 1;
    fs::write(salvage.directory.join(SEGMENT), log).expect("there is room");
    let (before, journal) = (files(folder.path()), Journal::default());

    let refused = salvage.clone().read(journal.clone()).await;
    assert_matches!(refused, Err(SalvageError::Directory(OpenError::Damaged { .. })));
    let salvaged = salvage.read_intact(journal.clone()).await.expect("a part is intact");
    assert_eq!(*journal.lines(), commands(4));
    let intact = format!("intact up to entry {}", salvaged.last.index);
    assert!(salvaged.damage.as_ref().is_some_and(|it| it.contains(&intact)), "{salvaged:?}");
    assert!(files(folder.path()) == before);
}

#[cfg(unix)]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_the_owner_can_read_a_new_directory() {
    use std::os::unix::fs::PermissionsExt;
    let (_folder, salvage) = stopped_node().await;
    let files = files(&salvage.directory);
    assert!(files.len() >= 10, "{:?}", files.keys());
    for path in files.keys() {
        let mode = fs::metadata(path).expect("the file exists").permissions().mode();
        assert_eq!(mode & 0o077, 0, "{}", path.display());
    }
}
