//! Finds the manual whose examples the tests run.

use std::path::{Path, PathBuf};

/// The folder in which `.ci/last-manual` has put the last release's manual, if that script runs this test.
/// The test then has a network of its own, in which the manual's addresses `10.0.0.N` are local.
#[must_use]
pub fn of_last_release() -> Option<PathBuf> {
    std::env::var_os("LAST_MANUAL").map(PathBuf::from)
}

/// The folder with `README.md` and `docs`: the last release's, or else today's.
#[must_use]
pub fn root() -> PathBuf {
    of_last_release().unwrap_or_else(|| Path::new(env!("CARGO_MANIFEST_DIR")).join("../.."))
}
