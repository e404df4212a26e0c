//! Knows which conditions were vetted for the symmetry reduction, by a hash of their source.
//!
//! A vetted condition is equally true in all states of one class: it names no server, and
//! reads nothing that `symmetry.rs` leaves out or fails to rename. An edit may end that, so any edit of
//! these sources turns the reduction off. A vetted condition also reads no more than its record says.

use std::sync::LazyLock;

use xxhash_rust::xxh3::xxh3_64;

/// The hash of [`code`] when its conditions were last vetted. A test prints the present hash.
pub(crate) const VETTED: u64 = 0x0a6f_2717_c9be_bb60;

pub(crate) const PROPERTIES: &str = include_str!("properties.rs");

const WITNESSES: [&str; 3] = [
    include_str!("witnesses/mod.rs"),
    include_str!("witnesses/stakes.rs"),
    include_str!("witnesses/events.rs"),
];

/// The records of users stand between these two texts.
const USERS_RECORDS: [&str; 2] = ["// Add your own properties here.", "name: REFINES,"];

/// Whether the built-in condition of this name is a vetted one, and unchanged.
pub(crate) fn is_vetted(name: &str) -> bool {
    static CODE: LazyLock<Option<String>> =
        LazyLock::new(|| Some(code(PROPERTIES)).filter(|code| hash(code) == VETTED));

    // No two conditions may share a name, so the quoted name locates the condition. A record without a
    // name gets the empty one.
    !name.is_empty() && CODE.as_ref().is_some_and(|code| code.contains(&format!("\"{name}\"")))
}

/// The source of the project's conditions, without comments, indentation and the records of users.
pub(crate) fn code(properties: &str) -> String {
    let [start, end] = USERS_RECORDS;
    let (before, rest) = properties.split_once(start).unwrap_or((properties, ""));
    let after = rest.rsplit_once(end).map_or(rest, |(_, after)| after);

    let lines = [before, after].into_iter().chain(WITNESSES).flat_map(str::lines);
    lines.map(str::trim).filter(|line| !line.starts_with("//")).collect()
}

pub(crate) fn hash(code: &str) -> u64 {
    xxh3_64(code.as_bytes())
}
