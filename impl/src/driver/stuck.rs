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
use crate::telemetry::obstacle::CommitObstacle;

/// The longest time between two attempts.
const LONGEST_PAUSE: Duration = Duration::from_secs(60);

/// After so many election timeouts without a commit, a leader says why.
const COMMIT_PATIENCE: u64 = 3;

impl<H: NodeHost> Driver<H> {
    /// One slow command makes all nodes look stuck. So the pause doubles with each attempt, and leadership
    /// changes hands only a few times.
    pub(super) fn hand_over_if_stuck(&mut self) -> Result<(), StopReason> {
        let Some(now) = self.observer.woken() else { return Ok(()) };
        if !self.node.is_leader() || now < self.next_stuck_handover {
            return Ok(());
        }
        let Some(stuck) = self.observer.stalls.of_machine(now) else { return Ok(()) };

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

    /// Shows why this leader commits nothing, once its writes have waited for long.
    pub(super) fn watch_commit(&mut self) {
        let Some(now) = self.observer.woken() else { return };
        let since = self.note_awaited_commit(now);

        let patience = self.protocol.params.election_timeout.0.saturating_mul(COMMIT_PATIENCE);
        let is_overdue = now.0.saturating_sub(since.0) >= patience;
        let obstacle = if is_overdue { Some(self.snapshots.obstacle(&self.node)) } else { None };
        self.show_obstacle(obstacle);
    }

    /// Returns since when writes have waited at the present commit index. That is `now` if none waits.
    fn note_awaited_commit(&mut self, now: Instant) -> Instant {
        let commit = self.node.commit_index();
        let has_uncommitted = commit < self.node.log().last().index;
        let writes_wait = self.node.is_leader() && (has_uncommitted || self.snapshots.holds_log());
        if !writes_wait {
            self.awaited_commit = None;
            return now;
        }

        let since = match self.awaited_commit {
            Some((awaited, since)) if awaited == commit => since,
            _ => now,
        };
        self.awaited_commit = Some((commit, since));
        since
    }

    fn show_obstacle(&self, obstacle: Option<CommitObstacle>) {
        let shown = &self.observer.metrics.stored.commit_obstacle;
        let value = obstacle.map_or(0, |it| it as i64);
        if shown.get() == value {
            return;
        }

        shown.set(value);
        if let Some(reason) = obstacle {
            warn!(%reason, "the leader cannot commit");
        }
    }
}
