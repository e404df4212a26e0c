//! Unpacks samples, and runs the command.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use tempfile::TempDir;

pub(crate) fn samples() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/samples")
}

/// A folder with the directories `1`, `2` and `3` of a sample.
pub(crate) fn unpack(name: &str) -> TempDir {
    let folder = tempfile::tempdir().expect("there is room");
    let mut tar = Command::new("tar");
    tar.args(["--no-same-owner", "-xzf"]).arg(samples().join(format!("{name}.tar.gz")));
    assert!(tar.current_dir(folder.path()).status().expect("tar is installed").success());
    folder
}

/// The description of a sample that its release wrote.
pub(crate) fn recorded(name: &str) -> String {
    fs::read_to_string(samples().join(format!("{name}.txt"))).expect("the file exists")
}

/// The description of format 2, with the two changes that its snapshots get.
pub(crate) fn recorded_after_upgrade() -> String {
    let upgraded = |line: &str| match line.strip_prefix("sessions QSESSIO1 ") {
        Some(sessions) => format!("sessions QSESSIO2 {sessions}0000000000000000\n"),
        None => format!("{line}\n"),
    };
    recorded("format-2").lines().map(upgraded).collect()
}

pub(crate) fn command(directory: &Path) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_quorate-upgrade"));
    command.arg(directory);
    command
}

/// Runs the command, which must succeed, and returns its JSON.
pub(crate) fn upgrade(directory: &Path) -> String {
    let output = command(directory).arg("--json").output().expect("the command starts");
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).expect("UTF-8")
}

pub(crate) fn upgrade_all(folder: &Path) {
    for id in ["1", "2", "3"] {
        assert_eq!(upgrade(&folder.join(id)), "{\"converted\":true,\"format\":6}\n");
    }
}

/// The hash of each file in a folder and below it.
pub(crate) fn files(folder: &Path) -> BTreeMap<PathBuf, u64> {
    let mut found = BTreeMap::new();
    for file in fs::read_dir(folder).expect("the folder exists") {
        let path = file.expect("the folder is readable").path();
        if path.is_dir() {
            found.extend(files(&path));
            found.insert(path, 0);
        } else {
            let bytes = fs::read(&path).expect("the file is readable");
            found.insert(path, xxhash_rust::xxh3::xxh3_64(&bytes));
        }
    }
    found
}
