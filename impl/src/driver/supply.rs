//! Sends a snapshot to a peer that has lost its own. Any member does this, because the cluster may have no
//! leader until that peer is whole again.
//!
//! The snapshot is always a new one. The last one may end too early, may be a stub, or may have rotted too.

use quorate_spec::lost_snapshot::{self, LostSnapshotRules};
use quorate_spec::role::Pace;
use quorate_spec::{Instant, NodeId, Outgoing, WriteId};
use tracing::info;

use super::Driver;
use super::errors::StopReason;
use super::lost_snapshot::Lack;
use crate::machine::snapshots::TakenSnapshot;
use crate::runtime::host::NodeHost;
use crate::storage::record::MachineState;

/// The help for one peer.
#[derive(Debug)]
pub(super) struct Supply {
    lack: Lack,
    /// The peer asks again and again. It has lost interest if it is silent until then.
    wanted_until: Instant,
    stage: SupplyStage,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum SupplyStage {
    /// The state machine has yet to write the snapshot.
    Writing,
    /// The transfer has failed if the transport's byte counter still has this value then.
    Sent {
        moved: u64,
        until: Instant,
    },
    Failed,
}

impl<H: NodeHost> Driver<H> {
    /// Returns whether the peer may expect a snapshot from this node. Otherwise it asks another one.
    pub(super) fn asked_for_snapshot(&mut self, peer: NodeId, lack: Lack) -> bool {
        let now = self.clock.now();
        if self.delivery.lacks_state
            || self.observer.stalls.of_machine(now).is_some()
            || !self.removal.members.contains(peer)
            || !self.protocol.rules.may_apply_for_peer(self.node.log(), lack.lost)
        {
            self.upkeep.supplies.remove(&peer);
            return false;
        }
        let (moved, until) = (self.outbox.moved(peer), now.after(self.patience()));
        let progress = self.node.leadership().and_then(|it| it.peers.get(&peer));
        let is_on_its_way = progress
            .is_some_and(|it| matches!(it.pace, Pace::Snapshot(last) if last >= lack.lost.index));
        let known = self.upkeep.supplies.remove(&peer).filter(|it| it.lack.life == lack.life);
        let stage = match known.map(|supply| supply.stage) {
            None if is_on_its_way => SupplyStage::Sent { moved, until },
            None => {
                info!(%peer, "a peer has lost its snapshot, so the node takes one for it");
                self.delivery.commit(lack.lost.index);
                SupplyStage::Writing
            }
            Some(SupplyStage::Sent { moved: before, .. }) if before != moved => {
                SupplyStage::Sent { moved, until }
            }
            Some(SupplyStage::Sent { until, .. }) if until <= now => return false,
            Some(SupplyStage::Failed) => return false,
            Some(stage) => stage,
        };
        self.upkeep.supplies.insert(peer, Supply { lack, wanted_until: until, stage });
        true
    }

    /// Asks the state machine for the snapshot, once it has applied enough.
    pub(super) fn continue_supplies(&mut self) -> Result<(), StopReason> {
        if self.upkeep.supplies.is_empty() {
            return Ok(());
        }
        let (now, applied) = (self.clock.now(), self.published.last_applied());
        self.upkeep.supplies.retain(|_, supply| now < supply.wanted_until);
        let is_due =
            |it: &Supply| it.stage == SupplyStage::Writing && it.lack.lost.index <= applied;
        if self.upkeep.supplies.values().any(is_due)
            && !std::mem::replace(&mut self.wanted.is_asked, true)
        {
            self.delivery.wants_copy = true;
        }
        self.deliver()
    }

    pub(super) fn supply_with(&mut self, taken: &TakenSnapshot) {
        let mut supplies = std::mem::take(&mut self.upkeep.supplies);
        for (peer, supply) in supplies.iter_mut().filter(|(_, it)| it.stage == SupplyStage::Writing)
        {
            supply.stage = match taken {
                Ok(state) if state.bytes.is_stub() || state.last.index < supply.lack.lost.index => {
                    continue;
                }
                Ok(state) => self.send_copy(*peer, supply.lack, state),
                Err(_) => SupplyStage::Failed,
            };
        }
        self.upkeep.supplies = supplies;
    }

    /// A copy helps only a peer whose log reaches it. Otherwise a leader compacts its log, and the protocol
    /// sends the snapshot.
    fn send_copy(&mut self, peer: NodeId, lack: Lack, state: &MachineState) -> SupplyStage {
        let last = state.last.index;
        let next =
            self.node.leadership().and_then(|it| it.peers.get(&peer)).map(|it| it.next_index);
        let installs = next.is_some_and(|next| next <= last);
        if installs {
            self.upkeep.repairs.urgent = self.upkeep.repairs.urgent.max(last);
        }
        let is_reached = last <= lack.last || next.is_some_and(|next| next > last);
        match self.node.log().snapshot_at(last).filter(|_| is_reached) {
            Some(snapshot) => {
                let copy = Outgoing {
                    needs: WriteId::NONE,
                    to: peer,
                    message: lost_snapshot::copy(snapshot),
                };
                self.outbox.post(copy, Vec::new(), Some(state.bytes.clone()));
            }
            None if installs => {}
            None => return SupplyStage::Failed,
        }
        SupplyStage::Sent {
            moved: self.outbox.moved(peer),
            until: self.clock.now().after(self.patience()),
        }
    }
}
