//! The file `origin`, which says with what a directory began.
//!
//! The file is written once. A directory of an earlier release may have none. A damaged file counts as missing.

use std::path::Path;

use xxhash_rust::xxh3::{Xxh3, xxh3_64};

use crate::peers::files::sealed;
use crate::storage::state::StateBytes;

pub(crate) const ORIGIN: &str = "origin";

/// With what a directory began.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Origin {
    /// The program has named no first state.
    Plain,
    /// The machine's snapshot had no bytes.
    Empty,
    /// The node joins with a machine that may hold data, so it must begin with a peer's snapshot.
    Joined { saves_data: bool },
    /// Release 17 noted the founder's own state, which another one could replace. `snapshot` is [`name_of`] its bytes.
    Own { digest: u64, snapshot: u64 },
    /// `Builder::found_from_machine`.
    Machine,
    /// `Builder::found_from_export`. `file` and `path` are hashes. The log began after the index `first`.
    Export { file: u64, path: u64, first: u64 },
}

impl Origin {
    pub(crate) fn read(directory: &Path) -> Option<Origin> {
        Origin::parse(&std::fs::read_to_string(directory.join(ORIGIN)).ok()?)
    }

    pub(crate) fn print(self) -> String {
        let line = match self {
            Origin::Plain => "blank".to_owned(),
            Origin::Empty => "empty".to_owned(),
            Origin::Joined { saves_data } => format!("joined {}", u8::from(saves_data)),
            Origin::Own { digest, snapshot } => format!("own {digest:x} {snapshot:x}"),
            Origin::Machine => "machine".to_owned(),
            Origin::Export { file, path, first } => format!("export {file:x} {path:x} {first:x}"),
        };
        sealed(format!("quorate origin 1\n{line}\n"))
    }

    fn parse(text: &str) -> Option<Origin> {
        let mut words = text.lines().nth(1)?.split(' ');
        let kind = words.next()?;
        let mut number = || u64::from_str_radix(words.next()?, 16).ok();
        let origin = match kind {
            "blank" => Origin::Plain,
            "empty" => Origin::Empty,
            "joined" => Origin::Joined { saves_data: number()? == 1 },
            "own" => Origin::Own { digest: number()?, snapshot: number()? },
            "machine" => Origin::Machine,
            "export" => Origin::Export { file: number()?, path: number()?, first: number()? },
            _ => return None,
        };

        // Printing the origin again checks the rest of the text, with its checksum.
        if origin.print() == text { Some(origin) } else { None }
    }
}

/// A hash of a snapshot. It reads nothing from the disk.
pub(crate) fn name_of(snapshot: &StateBytes) -> u64 {
    let mut hasher = Xxh3::new();
    snapshot.names().for_each(|name| hasher.update(name.to_string().as_bytes()));
    hasher.digest()
}

pub(crate) fn hash_of(path: &Path) -> u64 {
    xxh3_64(path.to_string_lossy().as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_text_of_an_origin_never_changes_and_a_damaged_one_is_not_read() {
        for (origin, line) in [
            (Origin::Plain, "blank"),
            (Origin::Empty, "empty"),
            (Origin::Joined { saves_data: false }, "joined 0"),
            (Origin::Joined { saves_data: true }, "joined 1"),
            (Origin::Own { digest: 10, snapshot: 11 }, "own a b"),
            (Origin::Machine, "machine"),
            (Origin::Export { file: 1, path: 2, first: 255 }, "export 1 2 ff"),
        ] {
            let text = sealed(format!("quorate origin 1\n{line}\n"));
            assert_eq!(origin.print(), text);
            assert_eq!(Origin::parse(&text), Some(origin));
            assert_eq!(Origin::parse(&text[..text.len() - 2]), None);
        }
    }
}
