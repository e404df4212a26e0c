//! The disk is full. The storage acknowledges nothing more, and everything that it acknowledged is
//! still there when the directory is opened again.

use std::process::Command;

use crate::child::{nothing_is_lost, write_until_it_fails};
use crate::copies::Copies;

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
