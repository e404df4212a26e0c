//! Gets a state from a peer if this node cannot use its own, and supplies peers that lack theirs.
//!
//! A node lacks its state if its snapshot is damaged, or if it joins with a machine that may hold data.

use quorate_spec::{EntryId, Index, NodeId};
use tracing::info;

use super::Driver;
use super::errors::StopReason;
use super::snapshots::{Lack, SnapshotEvent};
use crate::runtime::host::NodeHost;
use crate::telemetry::metrics::Metrics;
use crate::transport::Packet;

/// The reasons why the machine's state may not be the cluster's.
pub(crate) struct LostState {
    /// The last entry of the node's snapshot, if the node has started without it.
    snapshot: Option<EntryId>,
    /// The node joins with a machine that may hold data, and has neither a snapshot nor an entry yet.
    refuses_entry_1: bool,
    /// See [`Lack`].
    life: u64,
}

impl LostState {
    /// The arguments are the fields of the same names.
    pub(crate) fn new(
        snapshot: Option<EntryId>,
        refuses_entry_1: bool,
        metrics: &Metrics,
    ) -> LostState {
        metrics.stored.snapshot_lost.set(snapshot.is_some().into());
        metrics.stored.damages.inc_by(snapshot.is_some_and(|last| last != EntryId::ZERO).into());
        LostState { snapshot, refuses_entry_1, life: 0 }
    }

    /// Until the machine has applied this entry, its state is not the cluster's.
    pub(crate) fn until(&self) -> Option<Index> {
        let lost = self.snapshot.or(self.refuses_entry_1.then_some(EntryId::ZERO));
        lost.map(|last| last.index.max(Index(1)))
    }
}

impl<H: NodeHost> Driver<H> {
    /// Begins to wait for a peer's snapshot, if the starting node needs one.
    pub(super) fn look_for_lost_state(&mut self) -> Result<(), StopReason> {
        if self.lost_state.snapshot.is_some() { self.begin_loss() } else { Ok(()) }
    }

    fn begin_loss(&mut self) -> Result<(), StopReason> {
        self.delivery.lacks_state = true;
        self.lost_state.life = self.host.unique();
        self.observer.metrics.stored.snapshot_lost.set(1);
        self.tell_snapshots(SnapshotEvent::Lost)
    }

    /// The leader's entries must not be applied on top of the data of a node that joins. So that node lacks its
    /// snapshot once it gets entry 1, and asks for one.
    pub(super) fn follow_first_leader(&mut self, packet: &Packet) -> Result<(), StopReason> {
        if !self.lost_state.refuses_entry_1 {
            return Ok(());
        }

        let has_snapshot = self.node.log().base() != EntryId::ZERO;
        let has_entry_1 = packet.records.first().is_some_and(|it| it.id.index == Index(1));
        self.lost_state.refuses_entry_1 = !has_snapshot && !has_entry_1;
        if has_entry_1 && !has_snapshot { self.begin_loss() } else { Ok(()) }
    }

    /// What to ask for, and the members to ask, the leader first. `None` once the machine has a state. There is
    /// nobody to ask before the node has heard a leader.
    pub(super) fn lack(&self) -> Option<(Lack, Vec<NodeId>)> {
        if self.lost_state.refuses_entry_1 {
            return Some((Lack::default(), Vec::new()));
        }

        let mut lack = self.snapshots.lack(&self.node)?;
        lack.life = self.lost_state.life;

        let leader = self.node.leader();
        let members = self.node.log().configuration().members();
        let others = members.filter(|id| *id != self.node.id() && Some(*id) != leader);
        Some((lack, leader.into_iter().chain(others).collect()))
    }

    /// Takes the request of a peer that lacks its snapshot. Returns whether this node sends one.
    pub(super) fn supplies(&mut self, peer: NodeId, lack: Lack) -> Result<bool, StopReason> {
        let is_stuck = self.observer.stalls.of_machine(self.clock.now()).is_some();
        let is_refused = self.members.agreement.refuses(self.node.id(), peer);
        if is_stuck
            || is_refused
            || self.delivery.state_differs()
            || !self.members.shown().contains(peer)
        {
            return Ok(false);
        }

        let is_new = self.snapshots.request_of(peer).is_none();
        self.tell_snapshots(SnapshotEvent::PeerAsks(peer, lack))?;
        let helps = self.snapshots.request_of(peer).is_some();
        if helps && is_new {
            info!(%peer, "a peer has lost its snapshot, so the node sends it one");
        }
        Ok(helps)
    }
}
