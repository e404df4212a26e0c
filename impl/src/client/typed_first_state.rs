//! Puts the first state of a typed value into the log, so that a later change of `Default` alters no replay.
//!
//! Any node may propose its default value. The log decides: every node takes the earliest first state, and skips the
//! others. A new cluster's leader proposes one at once. A write or a read that comes earlier proposes one itself, so no
//! command precedes it.
//!
//! Earlier releases logged commands without a first state. A node that applies such a log takes a snapshot instead.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::sleep;

use super::handle::Handle;
use super::long_commands::BegunCommand;
use super::shared::SharedParts;
use crate::driver::clients::reads::ReadLevel;
use crate::driver::errors::Stopped;
use crate::machine::errors::ProposeError;
use crate::machine::sessions::{self, pieces};
use crate::machine::typed::TypedParts;

/// The pause after a failed attempt.
const PAUSE: Duration = Duration::from_millis(20);

struct FirstStateTask {
    node: Arc<SharedParts>,
    typed: TypedParts,
}

/// Starts the task of a node whose typed value has no first state yet. The task ends with the node.
pub(crate) fn start(node: &Arc<SharedParts>) {
    let Some(typed) = node.typed.clone().filter(|typed| !typed.is_used()) else { return };
    let task = FirstStateTask { node: Arc::clone(node), typed };
    node.spawn_until_stopped("storing the first state", task, |task| Box::pin(task.run()));
}

impl FirstStateTask {
    async fn run(&self) {
        let mut view = self.node.view.clone();
        while !self.typed.is_used()
            && view.wait_for(|view| view.leader == Some(self.node.id)).await.is_ok()
        {
            let turn = self.typed.first_state_turn().await;
            // After a restart, the log may already have a first state.
            if self.node.reads.read(ReadLevel::ReadIndex).await.is_ok() && !self.typed.is_used() {
                let entry = sessions::first_state(&self.typed.encode_default().unwrap_or_default());
                // Only a handle can log an entry in pieces, or replace one that is too large.
                if entry.len() > pieces::PIECE.min(self.node.proposer.most_bytes) {
                    return;
                }
                // After an error, the next round tries again.
                let _ = self.node.proposer.propose(entry).await;
            }

            drop(turn);
            sleep(PAUSE).await;
        }
    }
}

impl Handle {
    /// Whether this node has a typed value that is still the default of its own program.
    pub(super) fn lacks_first_state(&self) -> bool {
        self.shared.typed.as_ref().is_some_and(|typed| !typed.is_used())
    }

    /// Returns once this node has applied a first state, and proposes one if the log has none.
    pub(super) async fn store_first_state(&self) -> Result<(), Stopped> {
        let Some(typed) = &self.shared.typed else { return Ok(()) };
        let _turn = typed.first_state_turn().await;

        let mut own_default = None;
        while !typed.is_used() {
            self.catch_up(ReadLevel::ReadIndex).await?;
            if typed.is_used() {
                break;
            }

            let state =
                own_default.get_or_insert_with(|| typed.encode_default().unwrap_or_default());
            let entry = sessions::first_state(state);
            match self.propose_entry(entry, &BegunCommand::default(), None).await {
                // A leader of an earlier release logs the entry too, but cannot read it.
                Ok(_) | Err(ProposeError::Unreadable) => {
                    return self.catch_up(ReadLevel::ReadIndex).await;
                }
                // Without letters, only the leader can propose, and this node can log no command either.
                Err(ProposeError::NotLeader { leader: Some(_) })
                    if self.shared.forwarder.is_none() =>
                {
                    break;
                }
                // An entry without the value lets each node store its own in a snapshot.
                Err(ProposeError::TooLarge { .. }) => state.clear(),
                Err(ProposeError::Stopped) => return Err(Stopped),
                Err(_) => sleep(PAUSE).await,
            }
        }
        Ok(())
    }
}
