//! Hands leadership over if the leader's state machine is stuck. Its followers could still commit, but the
//! leader's own clients get no answers, and their commands fill its queues.
//!
//! Also reports a leader that commits nothing.

use std::time::Duration;

use quorate_spec::{Index, Instant, Node, Params};
use tracing::warn;

use crate::driver::snapshots::Snapshots;
use crate::runtime::clock::span;
use crate::telemetry::observer::Observer;
use crate::telemetry::obstacle::CommitObstacle;

/// The longest time between two attempts.
const LONGEST_PAUSE: Duration = Duration::from_secs(60);

/// After so many election timeouts without a commit, a leader says why.
const COMMIT_PATIENCE: u64 = 3;

/// Watches a leader's progress.
pub(crate) struct StuckWatch {
    next_handover: Instant,
    /// Since when this leader's writes wait at this commit index.
    awaited_commit: Option<(Index, Instant)>,
    /// [`COMMIT_PATIENCE`] in nanoseconds.
    patience: u64,
}

impl StuckWatch {
    pub(crate) fn new(params: &Params, now: Instant) -> StuckWatch {
        let patience = params.election_timeout.0.saturating_mul(COMMIT_PATIENCE);
        StuckWatch { next_handover: now, awaited_commit: None, patience }
    }

    /// One slow command makes all nodes look stuck. So the pause doubles with each attempt, and leadership
    /// changes hands only a few times.
    pub(super) fn is_handover_due(&mut self, node: &Node, observer: &Observer) -> bool {
        let Some(now) = observer.woken() else { return false };
        if !node.is_leader() || now < self.next_handover {
            return false;
        }
        let Some(stuck) = observer.stalls.of_machine(now) else { return false };

        self.next_handover = now.after(span(stuck.min(LONGEST_PAUSE)));
        warn!(seconds = stuck.as_secs(), "the leader's state machine makes no progress");
        true
    }

    /// Shows why this leader commits nothing, once its writes have waited for long.
    pub(super) fn watch_commit(&mut self, node: &Node, snapshots: &Snapshots, observer: &Observer) {
        let Some(now) = observer.woken() else { return };
        let since = self.note_awaited_commit(node, snapshots, now);

        let is_overdue = now.0.saturating_sub(since.0) >= self.patience;
        let obstacle = if is_overdue { Some(snapshots.obstacle(node)) } else { None };
        show_obstacle(observer, obstacle);
    }

    /// Returns since when writes have waited at the present commit index. That is `now` if none waits.
    fn note_awaited_commit(&mut self, node: &Node, snapshots: &Snapshots, now: Instant) -> Instant {
        let commit = node.commit_index();
        let has_uncommitted = commit < node.log().last().index;
        let writes_wait = node.is_leader() && (has_uncommitted || snapshots.holds_log());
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
}

fn show_obstacle(observer: &Observer, obstacle: Option<CommitObstacle>) {
    let shown = &observer.metrics.stored.commit_obstacle;
    let value = obstacle.map_or(0, |it| it as i64);
    if shown.get() == value {
        return;
    }

    shown.set(value);
    if let Some(reason) = obstacle {
        warn!(%reason, "the leader cannot commit");
    }
}
