//! Reads and writes `counts.txt`, which pins the number of states of each slice and one-server check.

use std::collections::BTreeMap;
use std::sync::LazyLock;

/// The count that this program was built with.
#[must_use]
pub fn pinned(name: &str) -> Option<u64> {
    static COUNTS: LazyLock<BTreeMap<&str, u64>> =
        LazyLock::new(|| parse(include_str!("../../counts.txt")));
    COUNTS.get(name).copied()
}

/// The counts in this text. Other lines are skipped, so `record` can repair a merge conflict.
#[must_use]
pub fn parse(text: &str) -> BTreeMap<&str, u64> {
    let rows = text.lines().filter_map(|line| line.split_once(' '));
    rows.filter_map(|(name, count)| Some((name, count.parse().ok()?))).collect()
}

/// The text of the file.
#[must_use]
pub fn text(counts: &BTreeMap<&str, u64>) -> String {
    let header = "# The number of unique states of each check. `just record` writes this file.\n";
    counts.iter().fold(header.to_owned(), |text, (name, count)| text + &format!("{name} {count}\n"))
}
