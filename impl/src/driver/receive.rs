//! Passes the packets of peers to the protocol, and the news that a peer is gone.

use quorate_spec::{Body, Envelope, Input, NodeId};
use tracing::info;

use super::Driver;
use super::snapshots::SnapshotEvent;
use crate::driver::errors::StopReason;
use crate::peers::admission::Ruling;
use crate::runtime::host::NodeHost;
use crate::storage::record::{ContentSource, MachineState};
use crate::transport::Packet;

impl<H: NodeHost> Driver<H> {
    pub(super) fn receive(&mut self, packet: Packet) -> Result<(), StopReason> {
        if !self.accepts(&packet)? {
            return Ok(());
        }
        self.hold_snapshot(packet).map_or(Ok(()), |packet| self.take_packet(packet))
    }

    pub(super) fn accepts(&mut self, packet: &Packet) -> Result<bool, StopReason> {
        match self.judge(packet) {
            Ruling::Accept => return Ok(true),
            Ruling::HandOver => self.hand_over("a readmitted member needs a new term")?,
            _ => self.count_dropped(),
        }
        Ok(false)
    }

    pub(super) fn take_packet(&mut self, packet: Packet) -> Result<(), StopReason> {
        let Some(packet) = self.within_room(packet) else { return Ok(()) };

        self.follow_first_leader(&packet)?;

        let snapshot = snapshot_in(&packet);
        self.pass_to_protocol(packet)?;

        // A node that has lost its snapshot may restore this one.
        if let Some(state) = snapshot {
            self.tell_snapshots_of(SnapshotEvent::Arrived(state.last), Ok(&state))?;
        }
        Ok(())
    }

    pub(super) fn peer_lost(&mut self, peer: NodeId) -> Result<(), StopReason> {
        if self.node.leader() != Some(peer) {
            return Ok(());
        }

        let term = self.node.current_term();
        info!(leader = %peer, %term, "the leader's process is gone");
        self.step(Input::LeaderLost { leader: peer, term }, ContentSource::Protocol)
    }

    /// Whether the protocol may get this packet.
    fn judge(&mut self, packet: &Packet) -> Ruling {
        let envelope = &packet.envelope;
        let is_refused = self.members.agreement.refuses(self.node.id(), envelope.from);
        if !packet.is_complete() || is_refused {
            return Ruling::Ignore;
        }
        self.members.admits(&self.node, &self.protocol.params, envelope, || self.clock.now())
    }

    /// While the log waits for a snapshot, the node takes no entries.
    fn within_room(&mut self, packet: Packet) -> Option<Packet> {
        match &mut self.upkeep.room {
            Some(room) if self.snapshots.holds_log() => {
                room.without_entries(packet, &self.protocol.params, &*self.clock)
            }
            _ => Some(packet),
        }
    }

    fn pass_to_protocol(&mut self, packet: Packet) -> Result<(), StopReason> {
        let Packet { mut envelope, records, state } = packet;
        if let Body::SnapshotCopy(_) = envelope.message.body {
            return self.receive_copy(envelope);
        }

        self.members.received(&self.node, &envelope.message);
        self.members.agreement.limit_lease(&mut envelope);
        let source = match state {
            Some(bytes) => ContentSource::Snapshot(bytes),
            None if records.is_empty() => ContentSource::Protocol,
            None => ContentSource::Message(records),
        };
        self.step(Input::Receive(envelope), source)
    }

    /// A copy says nothing about who leads. Its bytes are for the snapshots, and not for the log.
    fn receive_copy(&mut self, envelope: Envelope) -> Result<(), StopReason> {
        if !self.snapshots.takes_copies() {
            return Ok(());
        }
        if self.members.shown().is_old_copy() {
            self.count_dropped();
            return Ok(());
        }

        self.step(Input::Receive(envelope), ContentSource::Protocol)
    }
}

fn snapshot_in(packet: &Packet) -> Option<MachineState> {
    let snapshot = packet.envelope.message.body.snapshot()?;
    Some(MachineState { last: snapshot.last, bytes: packet.state.clone()? })
}
