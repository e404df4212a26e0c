//! The creation of a directory is killed at any point. The next start then creates the directory
//! again, or finds it complete. The names of all new directories are durable.

use std::env;
use std::fs;
use std::path::Path;
use std::process::Output;

use quorate::disk::DiskOptions;
use quorate::disk::DiskStorage;
use quorate::storage::Storage;
use quorate_spec::Configuration;

use crate::child::{acknowledged, arguments, holds, prepare};
use crate::copies::{Copies, configuration, options};
use crate::strace;

const LENGTH: u64 = 60;

/// Runs the writer under strace. Returns the trace of its file operations, and the writer's output.
fn traced(folder: &Path, inject: &str) -> Option<(String, String)> {
    let mut strace = strace()?;
    let log = tempfile::NamedTempFile::new().expect("a temporary file can be created");
    strace.args(["-f", "-y", "-e", "trace=mkdir,rename,fsync,fdatasync", "-e", inject]);
    strace
        .arg("-o")
        .arg(log.path())
        .arg(env::current_exe().expect("the path of this program is known"));
    let writer = prepare(strace.args(arguments()), folder, LENGTH);
    let Output { stdout, .. } = writer.output().expect("the program can be started");
    let said = String::from_utf8(stdout).expect("the output is UTF-8");
    Some((fs::read_to_string(log.path()).expect("the file is UTF-8"), said))
}

#[tokio::test]
async fn an_interrupted_creation_is_repeated_or_was_complete() {
    let mut finished = 0;
    for call in ["fsync", "rename"] {
        for when in 1.. {
            let disk = Copies::new();
            let Some((_, said)) =
                traced(disk.path(), &format!("inject={call}:signal=SIGKILL:when={when}"))
            else {
                return;
            };
            // The first configuration is only for a new directory.
            let is_there = DiskStorage::is_at(disk.path());
            let configuration = if is_there { Configuration::default() } else { configuration() };
            let opened = DiskStorage::open(disk.path(), DiskOptions { configuration, ..options() });
            let storage = opened.unwrap_or_else(|error| panic!("{call} {when}: {error}"));
            let found = storage.recovered().log;
            assert_eq!(*found.configuration(), crate::copies::configuration(), "{call} {when}");
            storage.close().await;
            holds(disk.path(), acknowledged(&said), LENGTH).await;
            if acknowledged(&said) > 0 {
                assert!(is_there && when > 2, "{call} {when}");
                finished += 1;
                break;
            }
        }
    }
    assert_eq!(finished, 2);
}

#[tokio::test]
async fn directory_names_are_synced_before_the_first_acknowledgement() {
    let disk = Copies::new();
    let above = disk.path().join("a");
    let folder = above.join("b");
    let inject = "inject=fdatasync:signal=SIGKILL:when=25";
    let Some((trace, said)) = traced(&folder, inject) else { return };
    assert!(acknowledged(&said) > 0, "{said}");
    let made = [
        (above.clone(), disk.path().to_path_buf()),
        (folder.clone(), above),
        (folder.join("states"), folder.clone()),
    ];
    for (made, within) in made {
        let line = format!("mkdir(\"{}\"", made.display());
        let (_, after) = trace.split_once(&line).unwrap_or_else(|| panic!("{line}: {trace}"));
        let synced = |line: &str| {
            line.contains("fsync(") && line.contains(&format!("<{}>", within.display()))
        };
        assert!(after.lines().any(synced), "{} in {trace}", made.display());
    }
}
