//! Reads a text file that a user names, as editors on any system write it.

use std::fs::File;
use std::io::Read;
use std::path::Path;

use super::Usage;

/// A larger file is a mistake, such as a device or a database.
const MOST_MIB: u64 = 256;

/// The text without its byte order mark. After the mark of UTF-16, the file is read as UTF-16.
pub(super) fn text_of(path: &Path) -> Result<String, Usage> {
    let refuse =
        |why: &dyn std::fmt::Display| Usage(format!("cannot read {}: {why}", path.display()));

    let mut bytes = Vec::new();
    let most_bytes = MOST_MIB << 20;
    let file = File::open(path).map_err(|error| refuse(&error))?;
    file.take(most_bytes + 1).read_to_end(&mut bytes).map_err(|error| refuse(&error))?;
    if bytes.len() as u64 > most_bytes {
        return Err(refuse(&format!("it is larger than {MOST_MIB} MiB; choose another file")));
    }

    let text = match bytes[..] {
        [0xFF, 0xFE, ..] => decode_utf16(&bytes, u16::from_le_bytes),
        [0xFE, 0xFF, ..] => decode_utf16(&bytes, u16::from_be_bytes),
        _ => String::from_utf8(bytes).ok(),
    };
    let text = text.ok_or_else(|| refuse(&"it is not text; save it as UTF-8"))?;
    Ok(text.trim_start_matches('\u{feff}').to_owned())
}

fn decode_utf16(bytes: &[u8], decode_unit: fn([u8; 2]) -> u16) -> Option<String> {
    let (units, []) = bytes.as_chunks() else { return None };
    let units: Vec<u16> = units.iter().copied().map(decode_unit).collect();
    String::from_utf16(&units).ok()
}
