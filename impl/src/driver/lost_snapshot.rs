//! Runs a node that has started without its snapshot, until it has a peer's. What the node may do meanwhile is
//! decided in [`quorate_spec::lost_snapshot`].

use quorate_spec::lost_snapshot::LostSnapshotRules;
use quorate_spec::{EntryId, Index, Input, NodeId, Outgoing};
use serde::{Deserialize, Serialize};
use tracing::info;

use super::Driver;
use super::errors::StopReason;
use crate::runtime::host::NodeHost;
use crate::runtime::safeguards::Safeguard;
use crate::storage::record::MachineState;

/// What a node without its snapshot tells its peers.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Lack {
    /// The last entry of the lost snapshot.
    pub(super) lost: EntryId,
    /// The last entry of the node's log.
    pub(super) last: Index,
    /// Differs with each start of the node. What a helper has sent to an earlier one is of no use.
    pub(super) life: u64,
}

impl<H: NodeHost> Driver<H> {
    pub(super) fn begin_loss(&mut self) {
        self.upkeep.lost = Some(self.node.log().base());
        (self.delivery.lacks_state, self.upkeep.life) = (true, self.host.unique());
        self.observer.metrics.stored.snapshot_lost.set(1);
    }

    /// Once the founders have chosen their first state, a founder that has borrowed it lacks its snapshot. No
    /// packet or letter arrives before that choice.
    pub(super) fn follow_founders(&mut self) {
        let chosen = self.upkeep.choosing.take_if(|register| !register.choice().is_open());
        if chosen.is_some_and(|register| register.choice().is_borrowed) {
            self.begin_loss();
        }
    }

    pub(super) fn may_lack_state(&self) -> bool {
        self.upkeep.lost.is_some() || self.upkeep.choosing.is_some()
    }

    /// Whether the protocol gets this input.
    pub(super) fn takes(&self, input: &Input) -> bool {
        !self.may_lack_state() || self.protocol.rules.takes_without_snapshot(input)
    }

    /// The message that leaves in the place of this one.
    pub(super) fn says(&self, mut outgoing: Outgoing) -> Outgoing {
        if self.upkeep.lost.is_some() && Safeguard::WithholdsAcknowledgements.is_on() {
            outgoing.message.body =
                self.protocol.rules.says_without_snapshot(outgoing.message.body);
        }
        outgoing
    }

    /// What to ask for, and the members to ask, the leader first. `None` once the machine has a state. There is
    /// nobody to ask while the founders choose.
    pub(super) fn lack(&self) -> Option<(Lack, Vec<NodeId>)> {
        if self.upkeep.choosing.is_some() {
            return Some((Lack::default(), Vec::new()));
        }
        let lost = self.upkeep.lost.filter(|_| self.delivery.lacks_state)?;
        let (log, leader) = (self.node.log(), self.node.leader());
        let others =
            log.configuration().members().filter(|id| *id != self.node.id() && Some(*id) != leader);
        Some((
            Lack { lost, last: log.last().index, life: self.upkeep.life },
            leader.into_iter().chain(others).collect(),
        ))
    }

    /// A snapshot has arrived that the protocol has not installed. It may replace the lost one.
    pub(super) fn take_copy(&mut self, state: MachineState) -> Result<(), StopReason> {
        let log = self.node.log();
        if !self.delivery.lacks_state
            || !self.protocol.rules.replaces_lost_snapshot(log, state.last)
        {
            return Ok(());
        }
        match state.last == log.base() {
            true => self.rewrite(state.clone()),
            false => self.submit_snapshot(state.clone()),
        }
        self.delivery.restore(state);
        self.deliver()
    }

    /// Ends the loss if a later snapshot is durable.
    pub(super) fn end_loss_if_replaced(&mut self) {
        let is_kept = !self.snapshots.is_writing();
        if is_kept && self.upkeep.lost.is_some_and(|lost| lost.index < self.snapshots.durable) {
            self.upkeep.repairs.urgent = self.snapshots.durable;
            self.end_loss();
        }
    }

    pub(super) fn end_loss(&mut self) {
        if self.upkeep.lost.take_if(|_| !self.delivery.lacks_state).is_some() {
            info!(index = self.snapshots.durable.0, "a peer's snapshot has replaced the lost one");
            self.observer.metrics.stored.snapshot_lost.set(0);
            self.observer.metrics.stored.repairs.inc();
        }
    }
}
