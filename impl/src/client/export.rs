//! Exports a node's state to a file, as a backup.

use std::io;
use std::path::PathBuf;

use quorate_spec::EntryId;
use thiserror::Error;

use super::handle::Handle;
use crate::driver::clients::reads::{ReadError, ReadLevel};
use crate::driver::errors::Stopped;
use crate::peers::Register;

/// Why [`Handle::export`] has written no export.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ExportError {
    /// The node could not serve the read that comes first, or it has stopped.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// The state machine or the disk has failed, or the file must not be replaced. The node goes on.
    #[error("cannot export to {}: {source}", .file.display())]
    #[non_exhaustive]
    Write {
        /// The file that was to be written.
        file: PathBuf,
        /// The error of the state machine or of the disk.
        source: io::Error,
    },
}

impl Handle {
    /// Writes the state after one entry to a file, and returns that entry once the file is durable. The
    /// node serves its clients meanwhile. [`Builder::found_from_export`](crate::Builder::found_from_export)
    /// founds a new cluster from the file.
    ///
    /// The export contains all that a [read](Handle::read) at this `level` would see. With
    /// [`ReadLevel::Stale`], a node needs no quorum for it, and also exports a [state that differs](Handle::state_differs).
    ///
    /// The file gets its name only when it is complete. It may replace an earlier export of this cluster, or one
    /// from which the cluster was restored. It replaces no other data, and no export of another
    /// [founding](Handle::founding): move such a file away first. The export of a state that differs replaces nothing.
    /// It is read-only, so no export replaces it. The call removes the `.part` files that dead exports to this name
    /// have left.
    /// A node writes one export at a time. Dropping the future cancels the export.
    ///
    /// # Errors
    /// [`ExportError`] says why there is no new export.
    pub async fn export(
        &self,
        level: ReadLevel,
        file: impl Into<PathBuf>,
    ) -> Result<EntryId, ExportError> {
        let file = file.into();
        // Without its id, the node could not tell whose file it replaces.
        if self.shared.register.as_ref().is_some_and(Register::is_founding) {
            let source = io::Error::other("the cluster has not begun. Start all its founders");
            return Err(ExportError::Write { file, source });
        }

        match self.read(level).await {
            Err(ReadError::StateDiffers) if level == ReadLevel::Stale => {
                tracing::warn!(node = %self.shared.id, "exports a state that differs from the other members' states");
            }
            read => drop(read?),
        }

        let written = self.shared.odd_copy.export(file.clone()).await;
        let written = written.ok_or(ReadError::from(Stopped))?;
        written.map_err(|source| ExportError::Write { file, source })
    }
}
