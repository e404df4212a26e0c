//! The disk is full, or a sync fails. The storage acknowledges nothing more, and everything that it
//! acknowledged is still there when the directory is opened again.

use std::env;
use std::path::Path;
use std::process::{Command, Output};

use crate::child::{acknowledged, arguments, holds, prepare};
use quorate::storage::Storage;

use crate::copies::Copies;

const LENGTH: u64 = 60_000;

/// Runs the writer through a helper program, on an existing directory.
async fn write_until_it_fails(disk: &Copies, mut helper: Command) -> String {
    disk.open().expect("the directory is new").close().await;
    helper.arg(env::current_exe().expect("the path of this program is known")).args(arguments());
    let Output { stdout, .. } =
        prepare(&mut helper, disk.path(), LENGTH).output().expect("the program can be started");
    String::from_utf8(stdout).expect("the output is UTF-8")
}

async fn nothing_is_lost(folder: &Path, said: &str, reason: &str) {
    let failed = said.lines().find(|line| line.starts_with("failed "));
    let failed = failed.unwrap_or_else(|| panic!("the write did not fail: {said}"));
    assert!(failed.contains(reason) && failed.contains("make room or check the disk"), "{failed}");
    assert!(said.contains("acknowledged after it: 0"), "{said}");
    let durable = acknowledged(said);
    assert!(durable > 0, "no write was durable before the failure: {said}");
    holds(folder, durable, LENGTH).await;
}

#[cfg(unix)]
#[tokio::test]
async fn a_full_disk_stops_the_writer_without_losing_acknowledged_writes() {
    let disk = Copies::new();
    // Limits files to about 10 MiB, less than a segment. A write beyond that fails, because the signal for it is
    // ignored.
    let mut shell = Command::new("sh");
    shell.args(["-c", "trap '' XFSZ; ulimit -f 20000; exec \"$@\"", "sh"]);
    let said = write_until_it_fails(&disk, shell).await;
    nothing_is_lost(disk.path(), &said, "File too large").await;
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn a_failed_sync_stops_the_writer_without_losing_acknowledged_writes() {
    let Some(mut strace) = crate::child::strace() else { return };
    let disk = Copies::new();
    let inject = "inject=fdatasync:error=EIO:when=25+";
    strace.args(["-f", "-o", "/dev/null", "-e", "trace=fdatasync", "-e", inject]);
    let said = write_until_it_fails(&disk, strace).await;
    nothing_is_lost(disk.path(), &said, "Input/output error").await;
}
