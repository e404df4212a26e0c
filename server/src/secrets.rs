//! Keeps a misplaced secret out of all messages.
//!
//! A password has no mark, and may stand in place of any word. So a message repeats a word of the operator only
//! after its flag has accepted it, and the name of a file only if that file exists.

use std::fmt::Display;
use std::path::Path;

/// Why a flag refuses a value. The text is fixed, so it cannot repeat the value. The program prints no other error
/// of a flag's parser.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) struct BadValue(pub(crate) &'static str);

impl From<BadValue> for String {
    fn from(error: BadValue) -> String {
        error.0.to_owned()
    }
}

/// Reads a file, which the error calls "the `kind` file".
pub(crate) fn read_secret(kind: &str, file: &Path) -> Result<Vec<u8>, String> {
    std::fs::read(file).map_err(|error| unreadable(kind, file, &error))
}

/// The error for a file that cannot be read. It calls the file "the `kind` file".
pub(crate) fn unreadable(kind: &str, file: &Path, error: &dyn Display) -> String {
    let advice = match file == Path::new("-") || file.exists() {
        true => "",
        false => {
            ". Check that the file exists, and give its path, not its content. The name is hidden, because it may be a secret"
        }
    };
    format!("cannot read the {kind} file {}: {error}{advice}", shown(file))
}

/// As much of a path as exists.
pub(crate) fn shown(file: &Path) -> String {
    if file == Path::new("-") || file.symlink_metadata().is_ok() {
        return file.display().to_string();
    }

    // The root does not count, because base64 can begin with a slash.
    let folder = file.ancestors().find(|it| *it != Path::new("/") && it.exists());
    folder.unwrap_or(Path::new("")).join("<hidden>").display().to_string()
}
