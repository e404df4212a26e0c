//! Asks the other members for a snapshot, if this node has started without its own.

use quorate_spec::NodeId;
use tokio::time::{sleep, timeout};
use tracing::warn;

use super::membership::Errand;
use super::shared::SharedParts;
use crate::driver::control::Control;
use crate::driver::snapshots::Lack;
use crate::driver::upkeep::UpkeepEvent;

/// The answer of a member that sends a snapshot.
const COMING: [u8; 1] = *b"y";

/// The node warns after this many rounds without a helper.
const FIRST_WARNING: u32 = 10;
/// From then on, it warns once in this many rounds.
const ROUNDS_PER_WARNING: u32 = 120;

impl SharedParts {
    /// Stays with the first member that helps, for as long as it does. Ends when the snapshot has come.
    pub(super) async fn ask_for_snapshot(&self) {
        let mut helper = None;
        let mut rounds_in_vain = 0;

        while let Some((lack, mut members)) = self.lack().await {
            // The present helper comes first.
            members.sort_by_key(|id| Some(*id) != helper);
            helper = self.find_helper(&members, lack).await;

            let is_in_vain = helper.is_none() && !members.is_empty();
            rounds_in_vain = if is_in_vain { rounds_in_vain + 1 } else { 0 };
            if rounds_in_vain % ROUNDS_PER_WARNING == FIRST_WARNING {
                warn!("no member can replace the lost snapshot: start one that has the data");
            }
            sleep(self.election_timeout / 2).await;
        }
    }

    /// Asks one member after the other, until one sends a snapshot.
    async fn find_helper(&self, members: &[NodeId], lack: Lack) -> Option<NodeId> {
        for &id in members {
            if timeout(self.election_timeout, self.is_helped_by(id, lack)).await == Ok(true) {
                return Some(id);
            }
        }
        None
    }

    /// What to ask for, and whom. `None` once the machine has a state, or if the node has stopped.
    async fn lack(&self) -> Option<(Lack, Vec<NodeId>)> {
        let answer =
            self.request(|answer| Control::Upkeep(UpkeepEvent::Lack(answer))).await.ok()?;
        answer.await.ok()?
    }

    async fn is_helped_by(&self, id: NodeId, lack: Lack) -> bool {
        let Some(forwarder) = &self.forwarder else { return false };
        let answer = forwarder.send_errand(id, Errand::Snapshot(lack).to_bytes()).await;
        answer.is_ok_and(|answer| answer == COMING)
    }

    /// The answer to a member that has lost its snapshot.
    pub(super) async fn supply(&self, to: NodeId, lack: Lack) -> Vec<u8> {
        let asked =
            self.request(|answer| Control::Upkeep(UpkeepEvent::Supply(to, lack, answer))).await;
        let Ok(answer) = asked else { return Vec::new() };
        if answer.await == Ok(true) { COMING.to_vec() } else { Vec::new() }
    }
}
