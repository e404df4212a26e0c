//! Hands leadership over if the leader's state machine is stuck. Its followers could still commit, but the
//! leader's own clients get no answers, and their commands fill its queues.
//!
//! Also reports a leader that commits nothing.

use std::time::Duration;

use quorate_spec::{Input, Instant};
use tracing::warn;

use super::Driver;
use super::leadership_transfers::successor;
use crate::driver::errors::StopReason;
use crate::runtime::clock::span;
use crate::runtime::host::NodeHost;
use crate::storage::record::ContentSource;

/// The longest time between two attempts.
const LONGEST_PAUSE: Duration = Duration::from_secs(60);

/// After so many election timeouts without a commit, a leader says why.
const COMMIT_PATIENCE: u64 = 3;

impl<H: NodeHost> Driver<H> {
    /// One slow command makes all nodes look stuck. So the pause doubles with each attempt, and leadership
    /// changes hands only a few times.
    pub(super) fn hand_over_if_stuck(&mut self) -> Result<(), StopReason> {
        let is_due = |now: &Instant| self.node.is_leader() && *now >= self.next_stuck_handover;
        let now = self.observer.woken().filter(is_due);
        let Some((now, stuck)) =
            now.and_then(|now| Some((now, self.observer.stalls.of_machine(now)?)))
        else {
            return Ok(());
        };
        self.next_stuck_handover = now.after(span(stuck.min(LONGEST_PAUSE)));
        warn!(seconds = stuck.as_secs(), "the leader's state machine makes no progress");
        self.hand_over("its state machine is stuck")
    }

    /// Lets a voter lead that may be in better order.
    pub(super) fn hand_over(&mut self, reason: &str) -> Result<(), StopReason> {
        let Some(to) = successor(&self.node, &self.protocol.params, self.clock.now()) else {
            return Ok(());
        };
        warn!(%to, reason, "the node hands its leadership over");
        self.step(Input::TransferLeadership(to), ContentSource::Protocol)
    }

    pub(super) fn watch_commit(&mut self) {
        let (node, Some(now)) = (&self.node, self.observer.woken()) else { return };
        let commit = node.commit_index();
        let waits =
            node.is_leader() && (commit < node.log().last().index || self.snapshots.holds_log());
        let since = self.awaited_commit.filter(|it| waits && it.0 == commit).map_or(now, |it| it.1);
        self.awaited_commit = waits.then_some((commit, since));
        let patience = self.protocol.params.election_timeout.0.saturating_mul(COMMIT_PATIENCE);
        let obstacle =
            (now.0.saturating_sub(since.0) >= patience).then(|| self.snapshots.obstacle(node));
        let (shown, value) =
            (&self.observer.metrics.stored.commit_obstacle, obstacle.map_or(0, |it| it as i64));
        if shown.get() != value {
            shown.set(value);
            obstacle.inspect(|reason| warn!(%reason, "the leader cannot commit"));
        }
    }
}
