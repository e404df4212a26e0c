//! Holds a leader's snapshot back until the node has saved a state that differs: see `machine/comparison/odd_copy.rs`.
//! To the protocol, the network has only delayed or lost the snapshot.

use quorate_spec::{Body, Index};
use tracing::Instrument;

use super::Driver;
use super::errors::StopReason;
use super::upkeep::{UpkeepEvent, tell};
use crate::runtime::host::NodeHost;
use crate::transport::Packet;

impl<H: NodeHost> Driver<H> {
    /// Returns the packet, unless it could replace a state that differs.
    pub(super) fn hold_snapshot(&mut self, packet: Packet) -> Option<Packet> {
        let (Body::InstallSnapshot { .. }, Some(snapshot)) =
            (&packet.envelope.message.body, packet.state.clone())
        else {
            return Some(packet);
        };
        if self.delivery.lacks_state || self.node.log().last().index == Index::ZERO {
            return Some(packet);
        }

        let odd_copy = self.delivery.odd_copy.clone();
        if !odd_copy.has_directory() {
            return if odd_copy.awaits_program() { None } else { Some(packet) };
        }
        // The leader repeats a snapshot that is not acknowledged.
        if std::mem::replace(&mut self.upkeep.holds_snapshot, true) {
            return None;
        }

        let applied = self.clients.published.last_applied();
        let host = self.host.clone();
        let control = self.upkeep.control.clone();
        let task = async move {
            let may_pass = odd_copy.make_way_for(snapshot, applied, &host).await;
            tell(&control, UpkeepEvent::HeldSnapshot(may_pass.then(|| Box::new(packet)))).await;
        };
        tokio::spawn(task.in_current_span());
        None
    }

    pub(super) fn release_snapshot(
        &mut self,
        packet: Option<Box<Packet>>,
    ) -> Result<(), StopReason> {
        self.upkeep.holds_snapshot = false;
        let Some(packet) = packet else { return Ok(()) };
        if self.accepts(&packet)? { self.take_packet(*packet) } else { Ok(()) }
    }
}
