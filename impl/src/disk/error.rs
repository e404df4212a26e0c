//! Why a data directory cannot be opened.

use std::io;
use std::path::{Path, PathBuf};

use quorate_spec::NodeId;
use thiserror::Error;

use crate::runtime::advice::{RECOVER, REPLACE};

/// Why a data directory cannot be opened, and what to do.
#[derive(Debug, Error)]
pub enum OpenError {
    /// The file system reported an error.
    #[error("cannot {action} {}: {source}{}", .path.display(), advice_on_access(.source))]
    Io {
        /// What was tried.
        action: &'static str,
        /// The file or directory concerned.
        path: PathBuf,
        /// The file system's error.
        source: io::Error,
    },
    /// The directory is already open, in this process or another one.
    #[error(
        "{} is already open in this process or in another one: check the path, or stop that node \
         first",
        .0.display()
    )]
    InUse(PathBuf),
    /// The directory belongs to another program.
    #[error(
        "{} is not a data directory of Quorate: it contains {found:?}, but no file `identity`. Check \
         the path and the mount, and keep these files. Choose an empty directory for the node only if \
         the node is new",
        .path.display()
    )]
    NotOurs {
        /// The directory.
        path: PathBuf,
        /// A file found in it.
        found: String,
    },
    /// Another version of this program wrote the directory.
    #[error(
        "{} has format {found}, but this program reads format {known}: {}",
        .path.display(),
        advice(*.found, *.known)
    )]
    OtherFormat {
        /// The directory.
        path: PathBuf,
        /// The format of the directory.
        found: u64,
        /// The only format that this program reads.
        known: u64,
    },
    /// The directory belongs to another cluster.
    #[error(
        "{} belongs to cluster {found:016x}, not to {expected:016x}: check the path, and use the \
         cluster of this node's first start. Keep the directory",
        .path.display()
    )]
    OtherCluster {
        /// The directory.
        path: PathBuf,
        /// The requested cluster.
        expected: u64,
        /// The cluster that owns the directory.
        found: u64,
    },
    /// The directory belongs to another node.
    #[error(
        "{} belongs to node {found}, not to node {expected}: check the id, the path and the mount. \
         Keep the directory for node {found}. A node that has never stored a write can take a new \
         directory on the same volume. If its whole cluster has stored none, give each founder a new \
         directory, because the others may remember the wrong id",
        .path.display()
    )]
    OtherNode {
        /// The directory.
        path: PathBuf,
        /// The requested node.
        expected: NodeId,
        /// The node that owns the directory.
        found: NodeId,
    },
    /// Durable data is missing or corrupted. The log is not cut to what is left: a node without the
    /// entries that it acknowledged must not vote.
    #[error(
        "{} is damaged: {what}. A node that has lost acknowledged entries must not vote. Keep the \
         directory, and check its disk and its mount. {REPLACE}. {RECOVER}",
        .path.display()
    )]
    Damaged {
        /// The damaged file or directory.
        path: PathBuf,
        /// What is wrong with it, and up to which entry the log is intact.
        what: String,
    },
}

impl OpenError {
    pub(super) fn io<'a>(
        action: &'static str,
        path: &'a Path,
    ) -> impl FnOnce(io::Error) -> OpenError + 'a {
        move |source| OpenError::Io { action, path: path.to_path_buf(), source }
    }

    pub(super) fn damaged(path: &Path, what: impl Into<String>) -> OpenError {
        OpenError::Damaged { path: path.to_path_buf(), what: what.into() }
    }
}

/// What to do if the file system denies access. Empty for any other error.
fn advice_on_access(error: &io::Error) -> &'static str {
    match error.kind() {
        io::ErrorKind::PermissionDenied => {
            ". Check the owner and the permissions: the node's user must be able to enter each folder, \
             and to read and write each file (`chmod -R u+rwX DIRECTORY`)"
        }
        _ => "",
    }
}

/// What to do with a directory of another format.
fn advice(found: u64, known: u64) -> &'static str {
    match found {
        _ if found > known => "start the newer program again",
        2 => "convert it with `quorate-upgrade DIRECTORY`, on every node that ran release 1",
        _ => "run the older program that wrote it, and keep the directory",
    }
}
