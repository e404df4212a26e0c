//! The root of an ordinary volume works as a data directory.

use std::fs;
use std::path::Path;
use std::process::Command;

use quorate::{NodeId, Salvage, SessionLimits};

use crate::rig::{Journal, cluster, open, propose, site};

const FOLDER: &str = "QUORATE_TEST_VOLUME";

/// Locks as on NFS, and no sync for directories as on SMB.
const NETWORK_VOLUME: &str = r#"
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>
int flock(int file, int operation) {
    int mode = fcntl(file, F_GETFL) & O_ACCMODE;
    if ((operation & LOCK_EX && mode == O_RDONLY) || (operation & LOCK_SH && mode == O_WRONLY))
        return errno = EBADF, -1;
    return syscall(SYS_flock, file, operation);
}
int fsync(int file) {
    struct stat status;
    if (fstat(file, &status) == 0 && S_ISDIR(status.st_mode))
        return errno = EINVAL, -1;
    return syscall(SYS_fsync, file);
}
"#;

/// A node starts, takes a snapshot, starts again and is salvaged. `between` runs while it is down.
async fn lives_on(directory: &Path, between: impl Fn()) {
    for command in ["first", "second"] {
        let node = open(1, site(directory), &Journal::default()).await.expect("the node starts");
        propose(&node, command).await;
        node.handle().snapshot().await.expect("the disk has room");
        node.shutdown().await;
        between();
    }
    let (directory, sessions, journal) =
        (directory.into(), SessionLimits::default(), Journal::default());
    let salvage = Salvage { directory, cluster: cluster(), id: NodeId(1), sessions };
    salvage.read(journal.clone()).await.expect("the directory can be salvaged");
    assert_eq!(*journal.lines(), [&b"first"[..], b"second"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_files_of_a_volume_are_left_alone() {
    let volume = tempfile::tempdir().expect("a temporary directory can be created");
    let litter = |folder: &str| {
        for name in ["lost+found", ".snapshot", ".Trash-1000"] {
            fs::create_dir_all(volume.path().join(folder).join(name)).expect("it is writable");
        }
        fs::write(volume.path().join(folder).join(".nfs000000000001"), "").expect("it is writable");
    };
    litter("");
    lives_on(volume.path(), || ["log", "states"].into_iter().for_each(litter)).await;
    assert!(volume.path().join("lost+found").is_dir());
}

/// Does nothing, unless the next test starts it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lives_on_the_given_volume() {
    let Ok(folder) = std::env::var(FOLDER) else { return };
    lives_on(folder.as_ref(), || {}).await;
    println!("the data is salvaged");
}

#[test]
fn a_network_volume_can_be_used_and_salvaged() {
    let folder = tempfile::tempdir().expect("a temporary directory can be created");
    let [source, library, volume] =
        ["volume.c", "volume.so", "volume"].map(|it| folder.path().join(it));
    fs::write(&source, NETWORK_VOLUME).expect("it is writable");
    let built =
        Command::new("cc").args(["-shared", "-fPIC", "-o"]).args([&library, &source]).status();
    assert!(built.expect("the C compiler `cc` is installed").success());
    let output = Command::new(std::env::current_exe().expect("the path of this program is known"))
        .args(["--exact", "volumes::lives_on_the_given_volume", "--nocapture"])
        .env("LD_PRELOAD", library)
        .env(FOLDER, volume)
        .output()
        .expect("the program can be started");
    let [said, errors] = [&output.stdout, &output.stderr].map(|it| String::from_utf8_lossy(it));
    assert!(said.contains("the data is salvaged"), "{said}{errors}");
}
