//! Shows the current condition of a node: role, term, leader and log positions.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use quorate_spec::{Index, Node, NodeId, RoleName, Term};
use tokio::sync::watch;

use crate::runtime::lock::PlainFlag;
use crate::telemetry::health::{Stalls, Unhealthy};

/// The condition of a node at one moment.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Vitals {
    /// The node's role.
    pub role: RoleName,
    /// The node's current term.
    pub term: Term,
    /// The leader of this term, if the node knows it.
    pub leader: Option<NodeId>,
    /// The last entry of the node's log.
    pub last: Index,
    /// The last durable entry.
    pub durable: Index,
    /// The last entry known to be committed.
    pub commit: Index,
    /// The last entry that the state machine has applied.
    pub applied: Index,
}

impl Vitals {
    pub(crate) fn of(node: &Node, applied: Index) -> Vitals {
        Vitals {
            role: node.role().name(),
            term: node.current_term(),
            leader: node.leader(),
            last: node.log().last().index,
            durable: node.durable_index(),
            commit: node.commit_index(),
            applied,
        }
    }

    /// The number of log entries that are not known to be committed.
    #[must_use]
    pub fn commit_lag(&self) -> u64 {
        self.last.0.saturating_sub(self.commit.0)
    }

    /// The number of committed entries that the state machine has not applied yet.
    #[must_use]
    pub fn apply_lag(&self) -> u64 {
        self.commit.0.saturating_sub(self.applied.0)
    }
}

/// Follows the condition of a node. A slow reader gets the latest values and may skip earlier ones.
#[derive(Clone, Debug)]
pub struct VitalsWatch {
    /// The owner of the node updates everything here except `applied`.
    pub(crate) owner: watch::Receiver<Vitals>,
    pub(crate) applied: watch::Receiver<Index>,
    pub(crate) stalls: Arc<Stalls>,
    /// Only a typed machine sets this.
    pub(crate) snapshot_has_failed: Arc<PlainFlag>,
}

impl VitalsWatch {
    /// The current condition. A node that has stopped shows its last positions, and is a follower without
    /// a leader.
    #[must_use]
    pub fn now(&self) -> Vitals {
        let last = Vitals { applied: *self.applied.borrow(), ..*self.owner.borrow() };
        if self.has_stopped() {
            Vitals { role: RoleName::Follower, leader: None, ..last }
        } else {
            last
        }
    }

    /// Whether all parts of this node work. A node without a leader can be healthy. This never waits.
    ///
    /// # Errors
    /// [`Unhealthy`] names the part, and says what to do next.
    pub fn health(&self) -> Result<(), Unhealthy> {
        self.can_serve()?;
        if self.snapshot_has_failed.load(Ordering::Acquire) {
            Err(Unhealthy::NoSnapshot)
        } else {
            Ok(())
        }
    }

    pub(crate) fn can_serve(&self) -> Result<(), Unhealthy> {
        if self.has_stopped() { Err(Unhealthy::Stopped) } else { self.stalls.check() }
    }

    fn has_stopped(&self) -> bool {
        self.owner.has_changed().is_err() || self.stalls.has_stopped()
    }

    /// Waits for the next change and returns the new condition. None once the node has stopped.
    pub async fn changed(&mut self) -> Option<Vitals> {
        tokio::select! {
            biased;
            changed = self.owner.changed() => changed.ok()?,
            // The state machine may end before the node does.
            Ok(()) = self.applied.changed() => {}
        }

        self.applied.mark_unchanged();
        self.owner.mark_unchanged();
        Some(self.now())
    }
}
