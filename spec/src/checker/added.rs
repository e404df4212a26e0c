//! Renames the servers of added inputs and messages, and renumbers their terms and indices.

use crate::added::{AddedBody, AddedEnvelope, AddedInput};
use crate::types::NodeId;
use crate::{Numbers, Rename, Renumber};

impl Rename for AddedInput {
    fn rename(&mut self, to: &dyn Fn(NodeId) -> NodeId) {
        match self {
            AddedInput::Receive(envelope) => envelope.rename(to),
            AddedInput::Committed { .. } => {}
            AddedInput::ReceiveWithoutSnapshot(envelope) => envelope.rename(to),
            AddedInput::SendSnapshot { to: peer, .. } => peer.rename(to),
        }
    }
}

impl Renumber for AddedInput {
    fn renumber(&mut self, to: Numbers<'_>) {
        match self {
            AddedInput::Receive(envelope) => envelope.renumber(to),
            AddedInput::Committed { entry, term } => {
                (*entry, *term) = (to.id(*entry), (to.term)(*term))
            }
            AddedInput::ReceiveWithoutSnapshot(envelope) => envelope.message.renumber(to),
            AddedInput::SendSnapshot { index, .. } => *index = (to.index)(*index),
        }
    }
}

impl Rename for AddedEnvelope {
    fn rename(&mut self, to: &dyn Fn(NodeId) -> NodeId) {
        (self.from, self.to) = (to(self.from), to(self.to));
        match &mut self.body {
            AddedBody::RemovalInquiry
            | AddedBody::RemovalInquiryReply { .. }
            | AddedBody::SnapshotLost(_) => {}
            AddedBody::SnapshotCopy(snapshot) => snapshot.rename(to),
        }
    }
}

impl Renumber for AddedEnvelope {
    fn renumber(&mut self, to: Numbers<'_>) {
        self.term = (to.term)(self.term);
        match &mut self.body {
            AddedBody::RemovalInquiry => {}
            AddedBody::RemovalInquiryReply { asked_in, .. } => *asked_in = (to.term)(*asked_in),
            AddedBody::SnapshotCopy(snapshot) => snapshot.renumber(to),
            AddedBody::SnapshotLost(last) => *last = to.id(*last),
        }
    }
}
