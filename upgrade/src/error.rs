//! Why a directory was not converted.

use std::io;
use std::path::{Path, PathBuf};

use quorate::Index;
use thiserror::Error;

#[derive(Debug, Error)]
pub(crate) enum UpgradeError {
    #[error("cannot {action} {}: {source}. No data is lost: remove the cause, and run the command again", .path.display())]
    Io { action: &'static str, path: PathBuf, source: io::Error },
    #[error("{} is not a data directory of Quorate: choose a directory with the file `identity`", .0.display())]
    NotADirectory(PathBuf),
    #[error("{} is open in another process: stop that node first", .0.display())]
    InUse(PathBuf),
    #[error("{} belongs to another user, who could not write the new files: run the command as that user", .0.display())]
    OtherOwner(PathBuf),
    #[error("{} has format {found}, which this command does not know: use the command of a newer release, or the program that wrote the directory", .path.display())]
    UnknownFormat { path: PathBuf, found: u64 },
    #[error(
        "`{file}` is damaged: {what}. The directory is unchanged. Keep it, and check its disk and its mount. Then upgrade the other nodes. Replace this node under a new id only while a majority runs with the right data. Otherwise recover the data of an upgraded node (`quorate recover`, or `Salvage`), or restore a backup. Both can lose writes"
    )]
    Damaged { file: &'static str, what: String },
    #[error(
        "entry {0} belongs to a session with too many open commands, and the new version would apply it differently. The directory is unchanged. Run the old program until it has taken its next snapshot (a low `Limits::entries_per_snapshot` brings that about), then run this command again"
    )]
    OtherAdmission(Index),
    #[error(
        "cannot write the new files: {0}. The old files are unchanged: remove the cause, and run the command again"
    )]
    NotWritten(String),
}

impl UpgradeError {
    pub(crate) fn io(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> UpgradeError {
        move |source| UpgradeError::Io { action, path: path.to_path_buf(), source }
    }

    pub(crate) fn damaged(file: &'static str, what: impl ToString) -> UpgradeError {
        UpgradeError::Damaged { file, what: what.to_string() }
    }

    pub(crate) fn not_written(reason: impl ToString) -> UpgradeError {
        UpgradeError::NotWritten(reason.to_string())
    }
}
