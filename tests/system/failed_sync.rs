//! A sync fails. The storage acknowledges nothing more, and loses nothing that it has acknowledged.

use crate::child::{nothing_is_lost, write_until_it_fails};
use crate::copies::Copies;
use crate::strace;

#[tokio::test]
async fn a_failed_sync_stops_the_writer_without_losing_acknowledged_writes() {
    let Some(mut strace) = strace() else { return };
    let disk = Copies::new();
    let inject = "inject=fdatasync:error=EIO:when=25+";
    strace.args(["-f", "-o", "/dev/null", "-e", "trace=fdatasync", "-e", inject]);
    let said = write_until_it_fails(&disk, strace).await;
    nothing_is_lost(disk.path(), &said, "Input/output error").await;
}
