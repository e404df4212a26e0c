//! Keeps a state that differs, which may be the only right one.
//!
//! The leader's snapshot replaces a node's snapshot and log at once. So the protocol gets that snapshot only after
//! the node's own state is in a durable export.

#[cfg(test)]
mod model;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use quorate_spec::{EntryId, Index};
use tokio::sync::oneshot;
use tokio::task::spawn_blocking;
use tracing::{error, warn};

use super::Comparison;
use super::standing::{SharedStanding, Standing, StandingEvent};
use crate::machine::descent::Descent;
use crate::machine::export::Exporter;
use crate::machine::level::ClusterLevel;
use crate::runtime::host::NodeHost;
use crate::runtime::safeguards::Safeguard;
use crate::storage::state::StateBytes;

impl Standing {
    /// The mark since which this node's state differs. A node that was killed or cut
    /// off may not know its verdict, but the comparison in the leader's snapshot has it.
    fn verdict(&self, offered: &Comparison) -> Option<Index> {
        let id = self.id.filter(|_| Safeguard::SavesBeforeInstall.is_on())?;
        let told = offered.differing.get(&id).filter(|_| Safeguard::ReadsOfferedVerdict.is_on());
        self.differs_since.or(told.copied())
    }
}

/// Exports a node's state, and keeps a state that differs apart from all others.
#[derive(Clone, Debug)]
pub(crate) struct OddCopy {
    pub(crate) standing: Arc<SharedStanding>,
    pub(crate) exporter: Exporter,
}

impl OddCopy {
    /// Whether the node can export its state by itself.
    pub(crate) fn has_directory(&self) -> bool {
        self.standing.takes_part() && self.standing.directory.is_some()
    }

    /// For a node without a directory: whether its program has yet to export a state that differs.
    pub(crate) fn awaits_program(&self) -> bool {
        let awaits = self.standing.look(|it| {
            it.verdict(&Comparison::default()).is_some_and(|since| it.exported != Some(since))
        });
        if awaits {
            error!(
                "this node refuses the leader's snapshot, which would replace a state that differs. \
                 Save that state with `Handle::export` and `ReadLevel::Stale`, or replace the node"
            );
        }
        awaits
    }

    /// Saves the state in the node's directory if it differs. Returns whether this snapshot may then replace it.
    pub(crate) async fn make_way_for(
        &self,
        snapshot: StateBytes,
        applied: Index,
        host: &impl NodeHost,
    ) -> bool {
        let Some(offered) = comparison_in(snapshot, host).await else { return false };
        let since = self.standing.look(|it| it.verdict(&offered));
        let Some((since, directory)) = since.zip(self.standing.directory.as_ref()) else {
            return true;
        };

        // The file gets its name only when it is durable. An empty one is the operator's permission.
        let file = directory.join(format!("differing-{since}.export"));
        if on_file(&file, |file| Ok(file.is_file())).await.unwrap_or(false) {
            return true;
        }

        // A node that is so far behind learns of no commit after a restart, so only its log has that state.
        if applied < since {
            error!(
                file = %file.display(),
                "this node refuses the leader's snapshot, which would replace the log of a state that \
                 differs. Stop the node, and save that state with `quorate recover` or `Salvage`. Then \
                 create this file empty"
            );
            return false;
        }

        let Some(saved) = self.export_apart(file.clone(), since).await else { return false };
        let file = file.display();
        match &saved {
            Ok(_) => warn!(
                %file,
                "the leader's snapshot replaces this node's state, which differs, and is saved as an export"
            ),
            Err(error) => error!(
                %file, %error,
                "this node refuses the leader's snapshot, because it cannot save its own state, which \
                 differs. Correct this error. To give that state up, create this file empty"
            ),
        }
        saved.is_ok()
    }

    /// Exports the state, whether it differs or not. `None` if the node has stopped.
    pub(crate) async fn export(&self, file: PathBuf) -> Option<io::Result<EntryId>> {
        match self.standing.look(|it| it.differs_since) {
            Some(since) => self.export_apart(file, since).await,
            None => self.exporter.export(file).await,
        }
    }

    /// The export of a state that differs replaces no data. It is read-only, so that no other export replaces it.
    async fn export_apart(&self, file: PathBuf, since: Index) -> Option<io::Result<EntryId>> {
        if let Err(error) = on_file(&file, refuse_data).await {
            return Some(Err(error));
        }

        let saved = self.exporter.export(file.clone()).await?;
        if saved.is_ok() {
            self.standing.step(StandingEvent::Exported(since));
            if let Err(error) = on_file(&file, make_read_only).await {
                warn!(file = %file.display(), %error, "cannot make the export read-only");
            }
        }
        Some(saved)
    }
}

/// `None` if the system has no thread left. The restore reports a snapshot that cannot be read.
async fn comparison_in(snapshot: StateBytes, host: &impl NodeHost) -> Option<Comparison> {
    let (answer, result) = oneshot::channel();
    let read = move || {
        let (_, rest) = ClusterLevel::read(snapshot.reader())?;
        let (_, rest) = Descent::read(rest)?;
        Comparison::read(rest).map(|(comparison, _)| comparison)
    };
    host.spawn(move || drop(answer.send(read().unwrap_or_default()))).ok()?;
    result.await.ok()
}

async fn on_file<T: Send + 'static>(
    file: &Path,
    work: fn(&Path) -> io::Result<T>,
) -> io::Result<T> {
    let file = file.to_owned();
    spawn_blocking(move || work(&file)).await?
}

fn refuse_data(file: &Path) -> io::Result<()> {
    if !file.metadata().is_ok_and(|it| it.len() > 0) {
        return Ok(());
    }
    let why =
        "it exists, and the export of a state that differs replaces nothing. Choose another name";
    Err(io::Error::new(io::ErrorKind::AlreadyExists, why))
}

fn make_read_only(file: &Path) -> io::Result<()> {
    let mut permissions = file.metadata()?.permissions();
    permissions.set_readonly(true);
    std::fs::set_permissions(file, permissions)
}
