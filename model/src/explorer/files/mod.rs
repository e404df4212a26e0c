//! Writes and reads runs as files.

pub(super) mod export;
pub(super) mod import;
pub(super) mod itf;
pub(super) mod scenario;
pub(super) mod violation;
pub(super) mod violation_file;
