//! Decides what happens when a test lacks a tool or a right.

use std::io::{Write, stderr};

/// Reports that the running test leaves out its checks, or some of them. The reason says what to install.
///
/// # Panics
/// If the variable `FAIL_ON_SKIP` is set, as it is in `.ci/run` and `.ci/long`.
#[track_caller]
pub fn skipped(reason: &str) {
    let is_forbidden = std::env::var_os("FAIL_ON_SKIP").is_some_and(|value| !value.is_empty());
    assert!(!is_forbidden, "FAIL_ON_SKIP is set, and this test cannot run: {reason}");
    let thread = std::thread::current();
    let line = format!("SKIPPED {}: {reason}\n", thread.name().unwrap_or("a test"));
    // The test harness hides what `eprintln!` prints in a test that passes.
    stderr().write_all(line.as_bytes()).expect("the message can be printed");
}
