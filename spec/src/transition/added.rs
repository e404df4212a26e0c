//! Handles the inputs and messages that `Input` and `Body` lack.

use crate::added::{AddedBody, AddedEnvelope, AddedInput};
use crate::protocol::Step;
use crate::refusal::Refusal;
use crate::role::RoleName;
use crate::rules::Rules;
use crate::types::EntryId;

impl<R: Rules> Step<'_, R> {
    pub(crate) fn added(&mut self, input: AddedInput) {
        match input {
            AddedInput::Receive(envelope) => self.receive_added(&envelope),
            AddedInput::Committed(entry) => self.learn_commit(entry),
        }
    }

    /// The term of an added message raises no server's term: the proof has no such step.
    fn receive_added(&mut self, envelope: &AddedEnvelope) {
        if let Err(refusal) = self.admits(envelope.from, envelope.to, envelope.term) {
            return self.refuse(refusal);
        }
        match envelope.body {
            AddedBody::RemovalInquiry | AddedBody::RemovalInquiryReply { .. } => {
                envelope.as_inquiry().into_iter().for_each(|inquiry| self.receive(inquiry));
            }
            // A copy replaces the state machine's data, and changes no node.
            AddedBody::SnapshotCopy(_) => {}
        }
    }

    /// The step `learn` of the proof, as for a heartbeat that names and commits `entry` (rule S17). A
    /// candidate must not learn of its own removal, and a leader commits only by counting (§3.6.2).
    fn learn_commit(&mut self, entry: EntryId) {
        if self.node.role.name() != RoleName::Follower {
            return self.refuse(Refusal::NotInThatRole);
        }
        if self.node.log.contains(entry) {
            self.node.commit_index = self.node.commit_index.max(entry.index);
        }
    }
}
