//! Refuses a `--data` that would start an empty node beside the real data.
//!
//! The node's files lie in the folder `node` below `--data`, and logs and errors print that longer path. As
//! `--data`, it would give the node a new, empty directory inside its real one.

use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};

use crate::secrets::BadValue;
use crate::settings::WrongSetting;
use crate::settings::paths::looks_like_secret;

/// How the file `identity` begins in every format.
const SIGNATURE: &[u8] = b"quorate format ";
/// Release 16 has used these folders in place of a `--data` that looked like a secret.
const PLACEHOLDERS: [(&str, BadValue); 2] = [
    (
        "-----PEM text in place of a file name-----",
        BadValue(
            "an earlier release has kept the data in the folder `-----PEM text in place of a file name-----`, \
             in the working directory. Rename that folder, and give its new name",
        ),
    ),
    (
        "redis:/HOST:PORT",
        BadValue(
            "an earlier release has kept the data in the folder `redis:/HOST:PORT`, in the working directory. \
             Rename that folder, and give its new name",
        ),
    ),
];

/// Refuses a value for which an earlier release has kept the data in another place.
pub(crate) fn check_typed(data: &Path) -> Result<(), BadValue> {
    if data.starts_with("~") && holds_data(data) {
        return Err(BadValue(
            "`~` means the home directory, but the data lies below a folder named `~` in the working \
             directory. Write `./` before the `~`",
        ));
    }

    let was_replaced = looks_like_secret(&data.to_string_lossy()) && !holds_data(data);
    match PLACEHOLDERS.iter().find(|(folder, _)| was_replaced && holds_data(Path::new(folder))) {
        Some((_, remedy)) => Err(*remedy),
        None => Ok(()),
    }
}

/// Whether `quorate serve` or `quorate dev` has used this `--data`.
fn holds_data(data: &Path) -> bool {
    ["node", "1/node"].iter().any(|folder| holds_node(&data.join(folder)))
}

/// Refuses a `--data` that has the files of a node itself, or that lies among them.
pub(crate) fn check(data: &Path) -> Result<(), WrongSetting> {
    let (mistake, outer) = match enclosing_node(data) {
        _ if has_identity(data) => ("one level too deep", data.to_owned()),
        Some(outer) => ("too deep", outer),
        None => return Ok(()),
    };

    let inner = data.join("node");
    let has_inner_node = holds_node(&inner);
    let remedy = remedy(&outer);
    let inner = inner.display();
    let outer = outer.display();

    Err(WrongSetting(if has_inner_node {
        format!(
            "--data is {mistake}: {outer} has the files of a node, and {inner} has the files of a second one. \
             Keep both folders. First move {inner} into a new folder outside {outer}. To serve the second \
             node, give that new folder as --data. Or serve the first node: {remedy}. The manual's page \
             on recovery says how to merge their keys"
        )
    } else {
        format!(
            "--data is {mistake}: {outer} has the files of a node, which belong in a folder `node` below \
             --data. {remedy}"
        )
    }))
}

/// The nearest folder around `data` that has the files of a node.
fn enclosing_node(data: &Path) -> Option<PathBuf> {
    // The folder may not exist yet, and its path may have links or `..`.
    let absolute = std::path::absolute(data).ok()?;
    let existing = absolute.ancestors().find_map(|folder| folder.canonicalize().ok())?;

    existing.ancestors().find(|folder| has_identity(folder)).map(Path::to_path_buf)
}

/// Whether the folder has Quorate's file `identity`, and not another program's file of that name.
fn has_identity(folder: &Path) -> bool {
    let file = folder.join("identity");
    let mut beginning = [0; SIGNATURE.len()];

    // Opening a pipe would wait for its writer.
    let is_read =
        file.is_file() && File::open(file).and_then(|mut it| it.read_exact(&mut beginning)).is_ok();
    is_read && beginning == SIGNATURE
}

/// A damaged or unreadable node counts, so that it gets the library's advice. An interrupted first start does not.
fn holds_node(folder: &Path) -> bool {
    let may_have = |name: &str| folder.is_dir() && folder.join(name).try_exists().unwrap_or(true);
    may_have("identity") || may_have("register") && !may_have("identity.new")
}

fn remedy(data: &Path) -> String {
    match folder_around(data) {
        Some(around) => format!("Use --data {}", around.display()),
        None => format!(
            "Check the path and the mount. If both are right, move the contents of {} into a new folder \
             `node` there, while no node runs on them",
            data.display()
        ),
    }
}

/// The folder whose `node` is `data`. A symbolic link may add that name, or hide it.
fn folder_around(data: &Path) -> Option<PathBuf> {
    let spellings = [std::path::absolute(data), data.canonicalize()];
    let node = spellings.into_iter().flatten().find(|path| path.ends_with("node"))?;
    node.parent().map(Path::to_path_buf)
}
