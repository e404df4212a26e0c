//! Notices a `--data` that is too deep. The node's files lie in the folder `node` below `--data`, and
//! logs and errors print that longer path. As `--data`, it would give the node a new, empty directory inside its real one.

use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};

use tracing::warn;

use crate::settings::WrongSetting;

/// How the file `identity` begins in every format.
const SIGNATURE: &[u8] = b"quorate format ";

/// Refuses a `--data` that has the files of a node itself. If a further node exists below it, this only warns.
/// It also warns of a deeper path, such as `DATA/node/log`, which an operator may have chosen on purpose.
pub(crate) fn check(data: &Path) -> Result<(), WrongSetting> {
    let inner = data.join("node");

    if !has_identity(data) {
        if let Some(outer) = enclosing_node(data) {
            warn_of_nesting("too deep", &inner, &outer);
        }
        return Ok(());
    }

    if holds_node(&inner) {
        warn_of_nesting("one level too deep", &inner, data);
        return Ok(());
    }

    let remedy = remedy(data);
    let data = data.display();
    Err(WrongSetting(format!(
        "--data is one level too deep: {data} has the files of a node, which belong in a folder `node` \
         below --data. {remedy}"
    )))
}

fn warn_of_nesting(mistake: &str, inner: &Path, outer: &Path) {
    let remedy = remedy(outer);
    let inner = inner.display();
    let outer = outer.display();

    warn!(
        "--data may be {mistake}: it chooses the node in {inner}, but {outer} has the files of a node \
         too. Keep both folders. Take these steps only if keys are missing. Stop the clients, back up this \
         cluster into FILE, stop each node with this warning, and move {inner} to a new place outside \
         {outer}. {remedy}. Once the old keys are back, back them up into another file. Then `quorate \
         restore --overwrite FILE` can add the newer keys. That replaces each old key that FILE has too"
    );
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
