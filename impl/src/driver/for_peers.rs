//! Has a durable state machine write a snapshot when a peer needs one. At other times, its log begins with
//! a stub: see `machine/durable.rs`.

use quorate_spec::{Index, Instant, NodeId, role};

use super::Driver;
use crate::driver::errors::StopReason;
use crate::runtime::host::NodeHost;

/// What the driver knows of the snapshots that it asks for.
#[derive(Debug, Default)]
pub(crate) struct SnapshotsForPeers {
    /// The peer that needed a snapshot most recently, and got none.
    pub(super) waiting: Option<NodeId>,
    /// The last entry of the latest failed snapshot, and when the next attempt may begin.
    failed: Option<(Index, Instant)>,
    /// How many snapshots have failed since the last one that was written.
    pub(super) failures: u32,
}

/// The pause after a failed snapshot doubles this often.
const DOUBLINGS: u32 = 7;

impl<H: NodeHost> Driver<H> {
    /// Asks the machine for a snapshot, if a peer waits for one.
    pub(super) fn ask_for_snapshot_for_peer(&mut self) -> Result<(), StopReason> {
        if self.for_peers.waiting.take().is_none() {
            return Ok(());
        }
        let (base, failed) = (self.node.log().base().index, self.for_peers.failed);
        let is_coming = self.snapshots.durable > base || self.snapshots.is_writing();
        if is_coming || failed.is_some_and(|(_, next)| self.clock.now() < next) {
            return Ok(());
        }
        // The waiting peer may be the only one who could commit a further entry.
        if self.replace_stub() {
            return Ok(());
        }
        let after =
            base.max(self.snapshots.submitted).max(failed.map_or(Index::ZERO, |(last, _)| last));
        self.propose_nothing_after(after)?;
        self.delivery.snapshot_for_peer(after);
        self.deliver()
    }

    /// Delays the next attempt, because each one may read the whole state and fill the disk. Returns whether
    /// a peer had better get its snapshot from another leader.
    pub(super) fn snapshot_has_failed(&mut self, last: Index) -> bool {
        let times = 1 << self.for_peers.failures.min(DOUBLINGS);
        let next = (0..times).fold(self.clock.now(), |at, _| at.after(self.patience()));
        self.for_peers.failed = Some((last, next));
        self.for_peers.failures = self.for_peers.failures.saturating_add(1);
        self.delivery.is_durable() && self.for_peers.failures > 1
    }

    /// Whether the peer waits for a snapshot that is not written yet. The log is of no use to it.
    pub(super) fn waits_for_snapshot(&self, peer: NodeId, progress: &role::Progress) -> bool {
        self.delivery.is_durable()
            && progress.next_index <= self.node.log().base().index
            && !self.snapshots_in_flight.contains_key(&peer)
    }

    /// Whether the peer has answered within an election timeout.
    pub(super) fn has_answered(&self, peer: NodeId, now: Instant) -> bool {
        let progress = self.node.leadership().and_then(|it| it.peers.get(&peer));
        let timeout = self.protocol.params.election_timeout;
        progress.and_then(|it| it.last_contact).is_some_and(|at| at.after(timeout) > now)
    }
}
