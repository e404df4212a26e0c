//! Decides when the log is compacted: once a snapshot is durable and no active follower still needs
//! the entries that it covers.

use quorate_spec::{Index, Input, Instant, NodeId};

use super::Driver;
use crate::driver::errors::StopReason;
use crate::runtime::host::NodeHost;
use crate::storage::record::ContentSource;

impl<H: NodeHost> Driver<H> {
    /// Tells the node that its latest snapshot is durable, so that it can compact its log.
    ///
    /// The specification allows compaction at any time: a follower that lacks the entries gets the
    /// snapshot instead (rule S12). But a large snapshot takes a while to arrive. If the leader
    /// compacts again meanwhile, the follower needs the next snapshot, and so on for as long as
    /// clients write. So the leader keeps the entries for active followers until the log reaches
    /// `entries_kept_for_peers`, or its budget of bytes.
    pub(super) fn compact(&mut self) -> Result<(), StopReason> {
        if self.snapshots.durable <= self.snapshots.compacted
            // After a restart, a durable machine may be ahead of what the node knows to be committed.
            || self.snapshots.durable > self.node.commit_index()
            || self.upkeep.repairs.damaged == Some(self.snapshots.durable)
            || self.snapshots.compacted >= self.upkeep.repairs.urgent && self.is_needed(self.snapshots.durable, self.clock.now())
        {
            return Ok(());
        }
        (self.snapshots.compacted, self.logged_bytes) = (self.snapshots.durable, 0);
        self.compacted_padding = self.budget.padding();
        self.step(Input::SnapshotTaken { index: self.snapshots.durable }, ContentSource::Protocol)
    }

    /// Whether an active peer still needs entries up to `index` and the log is short enough to keep
    /// them.
    fn is_needed(&self, index: Index, now: Instant) -> bool {
        let (log, limit) = (self.node.log(), self.limits.entries_kept_for_peers);
        let padding = self.budget.padding() - self.compacted_padding;
        let is_long = log.last().index.0 - log.base().index.0 >= limit
            || self.logged_bytes + padding >= self.budget.kept_for_peers();
        let peers = self.node.leadership().filter(|_| !is_long).map(|it| &it.peers);
        peers.into_iter().flatten().any(|(peer, progress)| {
            progress.match_index < index
                && !self.waits_for_snapshot(*peer, progress)
                && (self.is_receiving_snapshot(*peer, now)
                    || progress.match_index > Index::ZERO && self.has_answered(*peer, now))
        })
    }

    /// Whether a part of a snapshot has already been sent to the peer. A new peer shares no entries with
    /// this log until it has the snapshot. A durable machine's next stub may come before the first part.
    fn is_receiving_snapshot(&self, peer: NodeId, now: Instant) -> bool {
        let is_expected = || self.delivery.is_durable() && self.has_answered(peer, now);
        let moving = self.snapshots_in_flight.get(&peer);
        moving.is_some_and(|moving| self.outbox.moved(peer) > moving.begun || is_expected())
    }
}
