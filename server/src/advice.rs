//! Adapts the library's errors about a data directory to the server's flags and commands.

use quorate::disk::OpenError;
use quorate::tcp::ClusterId;
use quorate::{NodeError, SalvageError, StartError};

use crate::CommandError;

/// A directory stores only a hash of the name, so an error cannot give the right one.
const DEFAULT_NAME: &str = "If the first start had no --cluster, the name is `quorate`";

/// Why `serve` cannot open its node.
pub(crate) fn for_serve(error: NodeError) -> CommandError {
    match error {
        NodeError::OtherCluster { .. } => format!("{error}. {DEFAULT_NAME}").into(),
        error => error.into(),
    }
}

/// Why `recover` has saved nothing. The library's advice is for a node that should start.
pub(crate) fn for_recover(error: SalvageError, cluster: &ClusterId) -> CommandError {
    const ELSEWHERE: &str = "Nothing was saved. Keep the directory, and check its disk and its mount. \
        If that does not help, recover another node, or restore a backup";

    let text = match error {
        SalvageError::Directory(OpenError::OtherCluster { path, .. }) => format!(
            "{} does not belong to cluster {cluster}: check --data, and give --cluster the name of the \
             node's first start. {DEFAULT_NAME}",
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
