//! Names the files in which a node keeps what it knows of its peers. `disk` reads and writes them.

use xxhash_rust::xxh3::xxh3_64;

pub(crate) const REGISTER: &str = "register";
pub(crate) const FOUNDING: &str = "founding";
pub(crate) const ADDRESSES: &str = "addresses";
pub(crate) const HISTORY: &str = "history";
pub(crate) const EVIDENCE: &str = "evidence";
pub(crate) const SETTINGS: &str = "settings";

/// The contents of these files. Directories of earlier releases have only the register.
#[derive(Default)]
pub(crate) struct SavedTexts {
    pub(crate) register: String,
    pub(crate) founding: Option<String>,
    pub(crate) addresses: Option<String>,
    pub(crate) history: Option<String>,
    pub(crate) evidence: Option<String>,
    pub(crate) settings: Option<String>,
}

pub(crate) type SaveError = Box<dyn std::error::Error + Send + Sync>;

/// Replaces the file with this name by this text, durably and atomically.
pub(crate) type SaveFile = Box<dyn Fn(&str, &str) -> Result<(), SaveError> + Send>;

/// Appends a line with the checksum of the text.
pub(crate) fn sealed(text: String) -> String {
    format!("{text}checksum {:016x}\n", xxh3_64(text.as_bytes()))
}
