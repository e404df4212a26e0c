//! Why a data directory cannot be opened.

use std::io;
use std::path::{Path, PathBuf};

use quorate_spec::NodeId;
use thiserror::Error;

/// Why a data directory cannot be opened, and what to do.
#[derive(Debug, Error)]
pub enum OpenError {
    /// The file system reported an error.
    #[error("cannot {action} {}: {source}", .path.display())]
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
        "{} is already open in this process or in another one: stop that node, or choose another \
         directory",
        .0.display()
    )]
    InUse(PathBuf),
    /// The directory belongs to another program.
    #[error(
        "{} is not a data directory of Quorate: it contains {found:?}, but no file `identity`. \
         Choose an empty directory for the node",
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
        "{} belongs to cluster {found:016x}, not to {expected:016x}: choose the right directory \
         for this node",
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
        "{} belongs to node {found}, not to node {expected}: start node {found} on it, or choose \
         another directory for node {expected}",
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
         directory for an investigation, remove this node from the cluster, and add one with a \
         new id on an empty directory",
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

/// What to do with a directory of another format.
fn advice(found: u64, known: u64) -> &'static str {
    match found {
        _ if found > known => "start the newer program again",
        2 => "convert it with `quorate-upgrade DIRECTORY`, on every node that ran release 1",
        _ => {
            "run the older program, or add this server again under a new id, on an empty directory"
        }
    }
}
