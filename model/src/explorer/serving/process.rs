//! Sets the exit code of the process that serves the Explorer.

use std::process;

/// The exit code that a shell reports for a process that Ctrl-C has ended.
const INTERRUPTED: i32 = 130;

/// Ends the process with the code 130 at Ctrl-C, SIGTERM or SIGHUP.
pub fn exit_at_signal() {
    // Without the handler, the signal itself ends the process.
    let _ = ctrlc::set_handler(|| process::exit(INTERRUPTED));
}
