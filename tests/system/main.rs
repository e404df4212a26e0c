//! The library's tests that need more than Rust: bash, strace, or the right to mount a small disk.
#![cfg(target_os = "linux")]
#![allow(dead_code, reason = "the library's other tests use the rest of the shared helpers")]

mod failed_sync;
mod interrupted;
mod small_disk;
#[allow(clippy::unwrap_used)]
mod tutorial;

#[path = "../../impl/tests/common/members.rs"]
mod changes;
#[path = "../../impl/tests/storage/child.rs"]
mod child;
#[path = "../../impl/tests/storage/copies.rs"]
mod copies;
#[path = "../../impl/tests/common/journal.rs"]
mod journal;
#[path = "../../server/tests/server/page.rs"]
mod page;
#[path = "../../impl/tests/open/rig.rs"]
mod rig;

use std::process::Command;

use quorate_test_support::patience;

/// The command `strace`, which makes system calls of the writer fail. `None` skips the test.
fn strace() -> Option<Command> {
    let tried = Command::new("strace").args(["-f", "-o", "/dev/null", "true"]).status();
    if !tried.is_ok_and(|status| status.success()) {
        quorate_test_support::skip::skipped(
            "strace is missing, or may not trace. Install strace, and allow ptrace",
        );
        return None;
    }
    Some(Command::new("strace"))
}
