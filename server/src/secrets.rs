//! Reads the files of keys and passwords, and keeps a secret out of all messages if it was given in
//! place of its file's name.

use std::ffi::OsString;
use std::path::Path;

use tracing::warn;

/// It begins with dashes, so clap treats it like the text that it replaces.
const HIDDEN_PEM: &str = "-----PEM text in place of a file name-----";

/// Replaces PEM text, or a Redis URL with a password, in a value or in `--flag=value`. Every setting
/// passes through here before it is parsed, so no error and no log line can repeat that text.
pub(crate) fn hide_secret(word: OsString) -> OsString {
    let text = word.to_string_lossy();

    // PEM text also begins with dashes, and may contain `=`.
    let is_flag = text.starts_with("--") && !text.starts_with("---");
    let equals = text.find('=').filter(|_| is_flag);
    let (flag, value) = text.split_at(equals.map_or(0, |at| at + 1));

    let is_pem = value.contains("KEY-----") || value.contains("CERTIFICATE-----");
    let is_url = value.starts_with("redis") && value.contains("://") && value.contains('@');
    let is_secret = (is_pem || is_url) && !Path::new(value).exists();

    let substitute = if is_pem { HIDDEN_PEM } else { "redis://HOST:PORT" };
    if is_secret { format!("{flag}{substitute}").into() } else { word }
}

/// A PEM file without what editors add: byte order marks, the zeros of UTF-16, and spaces around lines.
pub(crate) fn read_pem(flag: &str, file: &Path) -> Result<Vec<u8>, String> {
    let bytes = read_secret(flag, file)?;
    if String::from_utf8_lossy(&bytes).split(['\r', '\n']).any(has_ignored_mark) {
        warn!(
            file = %file.display(),
            "a mark outside ASCII before -----BEGIN does not disable that part of a PEM file: \
             delete the part, or the mark"
        );
    }

    let ascii: Vec<u8> = bytes.iter().copied().filter(|byte| (1..128).contains(byte)).collect();
    let lines = ascii.split(|byte| b"\r\n".contains(byte)).map(<[u8]>::trim_ascii);
    let lines: Vec<_> = lines.filter(|line| !line.is_empty()).collect();
    Ok(lines.join(&b'\n'))
}

/// Whether BEGIN follows text that looks like a comment, but that [`read_pem`] removes entirely.
fn has_ignored_mark(line: &str) -> bool {
    let Some((before, _)) = line.split_once("-----BEGIN ") else { return false };

    let is_visible = before.chars().any(|it| !it.is_whitespace() && it != '\u{feff}');
    is_visible && !before.chars().any(|it| it.is_ascii_graphic())
}

/// Reads a file, which the error calls "the `kind` file".
pub(crate) fn read_secret(kind: &str, file: &Path) -> Result<Vec<u8>, String> {
    std::fs::read(file).map_err(|error| match is_file_name(file) {
        true => format!("cannot read the {kind} file {}: {error}", file.display()),
        false => format!(
            "cannot read the {kind} file: {error}. Its name is hidden, because it may be a secret. \
             Give the file's path, not its content"
        ),
    })
}

/// A password or a key in base64 has no mark. So a value counts as a secret unless it exists, begins
/// with a folder that exists, or has an extension such as `.pem`.
fn is_file_name(value: &Path) -> bool {
    // The root does not count, because base64 can begin with a slash.
    let is_known = value.ancestors().any(|it| it != Path::new("/") && it.exists());
    is_known || value.extension().is_some_and(|it| it.len() == 3 || it == "toml")
}
