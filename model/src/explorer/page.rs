//! Unpacks the project's own page. If the working directory has a folder `ui`, Stateright serves
//! that folder instead of its built-in page.

use std::path::Path;
use std::sync::Mutex;
use std::{fs, io, process};

use tempfile::TempDir;

const FILES: [(&str, &str); 4] = [
    ("index.htm", include_str!("../../ui/index.htm")),
    ("app.css", include_str!("../../ui/app.css")),
    ("app.js", SCRIPT),
    // The page does not need this library. Without the empty file, Stateright would serve its own
    // copy.
    ("knockout-3.5.0.js", ""),
];

/// Stateright serves only one script with this name, so it contains all of the page's scripts.
const SCRIPT: &str = concat!(
    include_str!("../../ui/grid.js"),
    include_str!("../../ui/picture.js"),
    include_str!("../../ui/step.js"),
    include_str!("../../ui/app.js"),
);

/// The folder with the unpacked page, while the process serves it.
static FOLDER: Mutex<Option<TempDir>> = Mutex::new(None);

/// Unpacks the page into a temporary folder, once, and makes that folder the working directory.
pub(super) fn unpack() -> io::Result<()> {
    let mut folder = FOLDER.lock().expect("no thread panics here");
    if folder.is_some() {
        return Ok(());
    }
    let fresh = tempfile::Builder::new().prefix("quorate-explorer-").tempdir()?;
    write(fresh.path())?;
    std::env::set_current_dir(fresh.path())?;
    *folder = Some(fresh);
    Ok(())
}

fn write(folder: &Path) -> io::Result<()> {
    let ui = folder.join("ui");
    fs::create_dir(&ui)?;
    FILES.iter().try_for_each(|(name, content)| fs::write(ui.join(name), content))
}

/// Removes the unpacked page. The Explorer can serve nothing after that.
pub fn clean_up() {
    if let Ok(mut folder) = FOLDER.lock() {
        drop(folder.take());
    }
}

/// Removes the unpacked page when Ctrl-C or a signal ends the process.
pub fn clean_up_at_the_end() {
    // If the handler cannot be set, the process still ends, but leaves the folder behind.
    let _ = ctrlc::set_handler(|| {
        clean_up();
        process::exit(130);
    });
}
