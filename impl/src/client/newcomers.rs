//! Makes a new member of a durable cluster begin with a snapshot, and not with entry 1.
//!
//! A snapshot replaces all that the member's store holds. Entries would be applied on top of it. They would
//! also lack the data with which an earlier release, or a storage of your own, let the founders begin.

use std::collections::BTreeSet;
use std::time::Duration;

use quorate_spec::{Index, NodeId};
use tokio::time::{sleep, timeout};

use super::shared::SharedParts;
use crate::driver::control::Control;

/// A follower that lags delays the compaction. It must not prevent its own replacement.
const PATIENCE: Duration = Duration::from_secs(5);
const PAUSE: Duration = Duration::from_millis(5);

impl SharedParts {
    /// Compacts the log of a durable leader, if it begins with entry 1 and one of these nodes is new.
    pub(super) async fn compact_for(&self, members: BTreeSet<NodeId>) {
        if self.is_durable {
            let _ = timeout(PATIENCE, self.compact_while_needed(&members)).await;
        }
    }

    /// Asks for one snapshot, and waits until the log is cut. `None` if the snapshot fails.
    async fn compact_while_needed(&self, members: &BTreeSet<NodeId>) -> Option<()> {
        let mut committed = Index::ZERO;
        while self.needs_compaction(members).await? {
            if committed == Index::ZERO {
                let answer = self.request(Control::Snapshot).await.ok()?;
                committed = answer.await.ok()?.ok()?;
            }
            sleep(PAUSE).await;
        }
        Some(())
    }

    /// `None` if the node has stopped.
    async fn needs_compaction(&self, members: &BTreeSet<NodeId>) -> Option<bool> {
        let answer = self.request(Control::Status).await.ok()?;
        let status = answer.await.ok()?;

        let has_newcomer = !members.is_subset(&status.configuration.members().collect());
        let leads = status.leader == Some(self.id) && status.commit_index > Index::ZERO;
        Some(has_newcomer && leads && status.base.index == Index::ZERO)
    }
}
