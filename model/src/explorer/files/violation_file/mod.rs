//! Reads the file of a node's failed step, and reads and writes its export as JSON.
//!
//! Format 2 has the names of the fields and variants of [`BrokenStep`]. So its types may gain variants, and
//! fields with `#[serde(default)]`. A new name for an old field needs `#[serde(alias)]`.

mod format_1;
mod format_1_parts;

use quorate_spec::monitor::BrokenStep;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The field that marks an export. Its value is the version of the format. Format 1 has no such field.
const MARK: &str = "quorate_violation";

const VERSION: u64 = 2;

/// Why a file of a node cannot be explained.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum ViolationFileError {
    /// The file has another version.
    #[error("it has the format `{0}`: use the quorate-model of the node's version")]
    Version(String),
    /// The file is not as the node wrote it.
    #[error("it is incomplete or was changed: copy it from the node again")]
    Damaged,
    /// This program's checks find no fault in the step.
    #[error(
        "the node found that {0}, but this program finds that {1}: copy the file again, or use the \
         quorate-model of the node's version"
    )]
    Disagrees(String, String),
}

/// The step in a node's file, or in its export. `None` if the text is neither.
pub(super) fn read(text: &str) -> Option<Result<BrokenStep, ViolationFileError>> {
    let text = text.trim_start_matches('\u{feff}').trim_start();
    let (name, _) = BrokenStep::FILE_HEADER.split_once(' ')?;
    if text.starts_with(name) {
        return Some(read_file(text));
    }

    let export: Value = text.parse().ok()?;
    let step = match export.get(MARK) {
        Some(version) if *version == VERSION => BrokenStep::deserialize(&export).ok(),
        Some(version) => return Some(Err(unknown_version(&format!("{MARK} {version}")))),
        None if export.get("monitor").is_some() => format_1::of_export(&export),
        None => return None,
    };
    Some(step.ok_or(ViolationFileError::Damaged))
}

/// The export of a step, with all that its file contains.
pub(super) fn export(step: &BrokenStep) -> String {
    #[derive(Serialize)]
    struct Marked<'a> {
        quorate_violation: u64,
        #[serde(flatten)]
        step: &'a BrokenStep,
    }

    let marked = Marked { quorate_violation: VERSION, step };
    serde_json::to_string_pretty(&marked).expect("a step has no maps")
}

fn read_file(text: &str) -> Result<BrokenStep, ViolationFileError> {
    let mut lines = text.lines().map(str::trim);
    let decode = match lines.next().unwrap_or_default() {
        BrokenStep::FILE_HEADER => of_cbor,
        format_1::HEADER => format_1::of_postcard,
        other => return Err(unknown_version(other)),
    };

    let digits: String = lines.filter(|line| !line.starts_with('#')).collect();
    let byte = |at: usize| u8::from_str_radix(digits.get(at..at + 2)?, 16).ok();
    let bytes: Option<Vec<u8>> = (0..digits.len()).step_by(2).map(byte).collect();
    bytes.and_then(|bytes| decode(&bytes)).ok_or(ViolationFileError::Damaged)
}

fn of_cbor(mut bytes: &[u8]) -> Option<BrokenStep> {
    let step = ciborium::from_reader(&mut bytes).ok()?;
    bytes.is_empty().then_some(step)
}

fn unknown_version(name: &str) -> ViolationFileError {
    ViolationFileError::Version(name.escape_debug().take(40).collect())
}
