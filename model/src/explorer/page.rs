//! Holds the files of the project's own page, and the server's working directory.

use std::sync::Mutex;
use std::{io, process};

use tempfile::TempDir;

/// The path of each file, its type and its content.
pub(super) const FILES: [(&str, &str, &str); 3] = [
    ("", "text/html", include_str!("../../ui/index.htm")),
    ("app.css", "text/css", include_str!("../../ui/app.css")),
    ("app.js", "text/javascript", SCRIPT),
];

const SCRIPT: &str = concat!(
    include_str!("../../ui/grid.js"),
    include_str!("../../ui/picture.js"),
    include_str!("../../ui/step.js"),
    include_str!("../../ui/app.js"),
);

/// The exit code that a shell reports for a process that Ctrl-C has ended.
const INTERRUPTED: i32 = 130;

/// The working directory, while the process serves.
static FOLDER: Mutex<Option<TempDir>> = Mutex::new(None);

/// Moves into an empty temporary folder, once. Stateright would serve a folder `ui` of the working directory
/// in place of its own page.
pub(super) fn leave_working_directory() -> io::Result<()> {
    let mut folder = FOLDER.lock().expect("no thread panics here");
    if folder.is_some() {
        return Ok(());
    }

    let fresh = tempfile::Builder::new().prefix("quorate-explorer-").tempdir()?;
    std::env::set_current_dir(fresh.path())?;
    *folder = Some(fresh);
    Ok(())
}

/// Removes the temporary folder.
pub fn clean_up() {
    if let Ok(mut folder) = FOLDER.lock() {
        drop(folder.take());
    }
}

/// Removes the temporary folder when Ctrl-C or a signal ends the process.
pub fn clean_up_at_the_end() {
    // If the handler cannot be set, the process still ends, but leaves the folder behind.
    let _ = ctrlc::set_handler(|| {
        clean_up();
        process::exit(INTERRUPTED);
    });
}
