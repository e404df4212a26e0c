//! Prepares the process that serves the Explorer: its working directory, and its exit code.

use std::path::Path;
use std::{env, io, process};

/// The exit code that a shell reports for a process that Ctrl-C has ended.
const INTERRUPTED: i32 = 130;

/// Moves to a folder without `ui`. Stateright would serve the files in `./ui` in place of its own page.
///
/// The folder exists already, so the process leaves nothing behind, however it ends.
pub(super) fn avoid_ui_folder() -> io::Result<()> {
    let ui = Path::new("ui");
    if !ui.exists() {
        return Ok(());
    }

    let here = env::current_dir()?;
    let temporary = env::temp_dir();
    for folder in here.ancestors().chain([temporary.as_path()]) {
        let has_entered = env::set_current_dir(folder).is_ok();
        if has_entered && !ui.exists() {
            return Ok(());
        }
    }
    Err(io::Error::other("no folder without `ui` can be entered"))
}

/// Ends the process with the code 130 at Ctrl-C, SIGTERM or SIGHUP.
pub fn exit_at_signal() {
    // Without the handler, the signal itself ends the process.
    let _ = ctrlc::set_handler(|| process::exit(INTERRUPTED));
}
