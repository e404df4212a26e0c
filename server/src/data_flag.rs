//! Notices a `--data` that is one level too deep. The node's files lie in the folder `node` below `--data`, and
//! logs and errors print that longer path. As `--data`, it would give the node a new, empty directory inside its real one.

use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};

use tracing::warn;

use crate::settings::WrongSetting;

/// How the file `identity` begins in every format.
const SIGNATURE: &[u8] = b"quorate format ";

/// Refuses a `--data` that has the files of a node itself. If a further node exists below it, this only warns.
pub(crate) fn check(data: &Path) -> Result<(), WrongSetting> {
    if !has_identity(data) {
        return Ok(());
    }

    let inner = data.join("node");
    let remedy = remedy(data);
    let data = data.display();

    if holds_node(&inner) {
        let inner = inner.display();
        warn!(
            "--data may be one level too deep: it chooses the node in {inner}, but {data} has the files \
             of a node too. Keep both. Take these steps only if keys are missing. First back up this \
             cluster, stop each node with this warning, and move {inner} out of {data}. {remedy}. Once \
             the old keys are back, `quorate restore` can add the backup"
        );
        return Ok(());
    }

    Err(WrongSetting(format!(
        "--data is one level too deep: {data} has the files of a node, which belong in a folder `node` \
         below --data. {remedy}"
    )))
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
