//! Adds to errors about stored data what only the operator's command knows: its flags, and its purpose.

use std::path::Path;

use quorate::disk::OpenError;
use quorate::tcp::ClusterId;
use quorate::{NodeError, SalvageError, StartError};

use crate::CommandError;

/// A directory stores only a hash of the name, so an error cannot give the right one.
fn other_cluster(directory: &Path, cluster: &ClusterId) -> String {
    format!(
        "{} does not belong to cluster {cluster}: check --data, and give --cluster the name of this \
         node's first start. If that start had no --cluster, the name is `quorate`",
        directory.display()
    )
}

/// Why `serve` cannot open its node.
pub(crate) fn for_serve(error: NodeError) -> CommandError {
    match error {
        NodeError::OtherCluster { directory, cluster } => format!(
            "{}. Keep the directory, because only a backup moves its data to another name. A node that \
             has never stored a write can take a new directory on the same volume",
            other_cluster(&directory, &cluster)
        ).into(),
        error => error.into(),
    }
}

/// Why `recover` has saved nothing. The library's advice is for a node that should start.
pub(crate) fn for_recover(error: SalvageError, cluster: &ClusterId) -> CommandError {
    const ELSEWHERE: &str = "Nothing was saved. Keep the directory, and check its disk and its mount. \
        If that does not help, recover another node, or restore a backup";

    let text = match error {
        SalvageError::Directory(OpenError::OtherCluster { path, .. }) => {
            other_cluster(&path, cluster)
        }
        SalvageError::Directory(OpenError::OtherNode { path, expected, found }) => format!(
            "{} belongs to node {found}, not to node {expected}: check --id, --data and the mount",
            path.display()
        ),
        SalvageError::Directory(OpenError::Damaged { path, what }) => {
            format!("{} is damaged: {what}. {ELSEWHERE}", path.display())
        }
        SalvageError::Start(StartError::NotRestored { last, why }) => {
            format!("cannot restore the snapshot up to entry {}: {why}. {ELSEWHERE}", last.index)
        }
        error => return error.into(),
    };
    text.into()
}

/// Why `restore` has failed. The store's refusal is a replicated answer, so its words cannot change.
pub(crate) fn for_restore(error: CommandError) -> CommandError {
    if !error.to_string().ends_with("use --overwrite") {
        return error;
    }
    format!("{error}. That flag also replaces newer values, so first back up this cluster into another file").into()
}
