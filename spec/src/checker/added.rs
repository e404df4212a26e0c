//! Renames the servers of added inputs and messages, and renumbers their terms and indices.

use crate::added::{AddedBody, AddedEnvelope, AddedInput};
use crate::types::NodeId;
use crate::{Numbers, Rename, Renumber};

impl Rename for AddedInput {
    fn rename(&mut self, to: &dyn Fn(NodeId) -> NodeId) {
        match self {
            AddedInput::Receive(envelope) => envelope.rename(to),
            AddedInput::Committed(_) => {}
        }
    }
}

impl Renumber for AddedInput {
    fn renumber(&mut self, to: Numbers<'_>) {
        match self {
            AddedInput::Receive(envelope) => envelope.renumber(to),
            AddedInput::Committed(entry) => *entry = to.id(*entry),
        }
    }
}

impl Rename for AddedEnvelope {
    fn rename(&mut self, to: &dyn Fn(NodeId) -> NodeId) {
        (self.from, self.to) = (to(self.from), to(self.to));
        match &mut self.body {
            AddedBody::RemovalInquiry | AddedBody::RemovalInquiryReply { .. } => {}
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
        }
    }
}
