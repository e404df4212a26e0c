//! Asks the other members for a snapshot, if this node has started without its own.

use std::time::Duration;

use quorate_spec::NodeId;
use tokio::time::{sleep, timeout};
use tracing::warn;

use super::membership::{Errand, WeakHandle};
use crate::driver::control::Control;
use crate::driver::snapshots::Lack;
use crate::driver::upkeep::UpkeepEvent;

/// The answer of a member that sends a snapshot. An earlier release answers otherwise.
const COMING: [u8; 1] = *b"y";

/// The node warns once in this many rounds without a helper.
const ROUNDS_PER_WARNING: u32 = 120;

impl WeakHandle {
    /// Stays with the first member that helps, for as long as it does. Ends when the snapshot has come.
    pub(super) async fn ask_for_snapshot(self, election_timeout: Duration) {
        let (mut helper, mut in_vain) = (None, 0);
        while let Some((lack, mut members)) = self.lack().await {
            members.sort_by_key(|id| Some(*id) != helper);
            helper = None;
            for &id in &members {
                if timeout(election_timeout, self.is_helped_by(id, lack)).await == Ok(true) {
                    helper = Some(id);
                    break;
                }
            }
            in_vain = if helper.is_some() || members.is_empty() { 0 } else { in_vain + 1 };
            if in_vain % ROUNDS_PER_WARNING == 10 {
                warn!("no member can replace the lost snapshot: start one that has the data");
            }
            sleep(election_timeout / 2).await;
        }
    }

    async fn lack(&self) -> Option<(Lack, Vec<NodeId>)> {
        self.request(|answer| Control::Upkeep(UpkeepEvent::Lack(answer))).await.ok()?.await.ok()?
    }

    async fn is_helped_by(&self, id: NodeId, lack: Lack) -> bool {
        let Some(forwarder) = &self.forwarder else { return false };
        forwarder
            .send_errand(id, Errand::Snapshot(lack).to_bytes())
            .await
            .is_ok_and(|it| it == COMING)
    }

    /// The answer to a member that has lost its snapshot.
    pub(super) async fn supply(&self, to: NodeId, lack: Lack) -> Vec<u8> {
        let asked =
            self.request(|answer| Control::Upkeep(UpkeepEvent::Supply(to, lack, answer))).await;
        let Ok(answer) = asked else { return Vec::new() };
        if answer.await == Ok(true) { COMING.to_vec() } else { Vec::new() }
    }
}
