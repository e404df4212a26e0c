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
        let (own, envelope) = ((&self.node, &self.protocol.params), &packet.envelope);
        if !packet.is_complete() || self.agreement.refuses(self.node.id(), envelope.from) {
            self.observer.metrics.dropped.inc();
            return Ok(());
        }
        match self.old_copies.admits(own, envelope, || self.clock.now()) {
            Ruling::Accept => {}
            Ruling::HandOver => return self.hand_over("a readmitted member needs a new term"),
            _ => {
                self.observer.metrics.dropped.inc();
                return Ok(());
            }
        }
        let Some(Packet { envelope, records, state }) = self.within_room(packet) else {
            return Ok(());
        };
        let copy = match (&envelope.message.body, &state) {
            (Body::InstallSnapshot { snapshot }, Some(bytes)) => {
                Some(MachineState { last: snapshot.last, bytes: bytes.clone() })
            }
            _ => None,
        };
        if let MessageView::Added(body @ AddedBody::SnapshotCopy(_)) = envelope.message.view() {
            let (from, to, term) = (envelope.from, envelope.to, envelope.message.term);
            if self.snapshots.takes_copies() {
                self.receive_added(AddedEnvelope { from, to, term, body })?;
            }
        } else {
            self.removal.received(&self.node, &envelope.message);
            let source = match state {
                Some(bytes) => ContentSource::Snapshot(bytes),
                None if records.is_empty() => ContentSource::Protocol,
                None => ContentSource::Message(records),
            };
            self.step(Input::Receive(envelope), source)?;
        }
        copy.map_or(Ok(()), |it| self.tell_snapshots_of(SnapshotEvent::Arrived(it.last), Ok(&it)))
    }

    pub(super) fn receive_added(&mut self, envelope: AddedEnvelope) -> Result<(), StopReason> {
        if self.agreement.refuses(self.node.id(), envelope.from)
            || self.removal.members.is_old_copy()
        {
            self.observer.metrics.dropped.inc();
            return Ok(());
        }
        self.step(AddedInput::Receive(envelope), ContentSource::Protocol)
    }
}
