//! Passes the packets of peers to the protocol.

use quorate_spec::{AddedBody, AddedEnvelope, AddedInput, Body, Input, MessageView};

use super::Driver;
use super::snapshots::SnapshotEvent;
use crate::driver::errors::StopReason;
use crate::peers::admission::Ruling;
use crate::runtime::host::NodeHost;
use crate::storage::record::{ContentSource, MachineState};
use crate::transport::Packet;

impl<H: NodeHost> Driver<H> {
    pub(super) fn receive(&mut self, packet: Packet) -> Result<(), StopReason> {
        self.follow_founders()?;

        match self.judge(&packet) {
            Ruling::Accept => {}
            Ruling::HandOver => return self.hand_over("a readmitted member needs a new term"),
            _ => {
                self.count_dropped();
                return Ok(());
            }
        }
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

    /// Whether the protocol may get this packet.
    fn judge(&mut self, packet: &Packet) -> Ruling {
        let envelope = &packet.envelope;
        let is_refused = self.members.agreement.refuses(self.node.id(), envelope.from);
        if !packet.is_complete() || is_refused || self.lost_state.founders_choose() {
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
        let Packet { envelope, records, state } = packet;
        if let MessageView::Added(body @ AddedBody::SnapshotCopy(_)) = envelope.message.view() {
            if !self.snapshots.takes_copies() {
                return Ok(());
            }
            let term = envelope.message.term;
            return self.receive_added(AddedEnvelope {
                from: envelope.from,
                to: envelope.to,
                term,
                body,
            });
        }

        self.members.received(&self.node, &envelope.message);
        let source = match state {
            Some(bytes) => ContentSource::Snapshot(bytes),
            None if records.is_empty() => ContentSource::Protocol,
            None => ContentSource::Message(records),
        };
        self.step(Input::Receive(envelope), source)
    }

    pub(super) fn receive_added(&mut self, envelope: AddedEnvelope) -> Result<(), StopReason> {
        let is_refused = self.members.agreement.refuses(self.node.id(), envelope.from);
        if is_refused || self.members.shown().is_old_copy() {
            self.count_dropped();
            return Ok(());
        }

        self.step(AddedInput::Receive(envelope), ContentSource::Protocol)
    }
}

fn snapshot_in(packet: &Packet) -> Option<MachineState> {
    let Body::InstallSnapshot { snapshot } = &packet.envelope.message.body else { return None };
    Some(MachineState { last: snapshot.last, bytes: packet.state.clone()? })
}
