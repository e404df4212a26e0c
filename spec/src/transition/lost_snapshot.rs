//! Repairs a server that has lost its snapshot, but not its term, its vote or its log (rules S13 to S18).
//!
//! Such a server lacks the state up to the beginning of its log. It still knows how it voted and where its
//! log ends, so it judges candidates as before. But it is no copy of the data, so no commit may count it.

use crate::effects::Input;
use crate::message::{Body, Envelope};
use crate::protocol::Step;
use crate::refusal::Refusal;
use crate::role::Cause;
use crate::rules::{Pledge, Rules};
use crate::types::{EntryId, Index, NodeId, Term};

impl<R: Rules> Step<'_, R> {
    /// The step `learn` of the proof, for an entry that a server in `term` knew to be committed (rule S17).
    pub(crate) fn learn_commit(&mut self, entry: EntryId, term: Term) {
        // Only the leaders from that term on are sure to have the entry. An earlier one could still be heard.
        let is_behind = self.node.current_term < term;
        // A leader is the first to know that an entry of its term is committed.
        let is_own = self.node.is_leader() && entry.term == self.node.current_term;

        let is_known = entry.index <= self.node.commit_index;
        if is_known || !self.rules().may_apply_for_peer(&self.node.log, entry) {
            return;
        }
        if is_behind || is_own {
            return self.refuse(Refusal::NotCommitted);
        }

        self.node.commit_index = entry.index;
        self.announce_commit();

        // The news may include a removal, as a leader's dismissal does.
        if self.node.campaign().is_some() && self.may_stand().is_err() {
            self.become_follower(None, Cause::LeaderAppears);
        }
        self.continue_change(None);
    }

    pub(crate) fn receive_without_snapshot(&mut self, envelope: Envelope) {
        if self.rules().takes_without_snapshot(&Input::Receive(envelope.clone())) {
            self.lacks_snapshot = true;
            self.receive(envelope);
        }
    }

    /// Changes nothing in the server: the peer's answer moves its progress like any other (rule S18).
    pub(crate) fn send_snapshot(&mut self, to: NodeId, index: Index) {
        if index > self.node.commit_index {
            return self.refuse(Refusal::NotCommitted);
        }

        let is_possible = index > Index::ZERO && to != self.node.id;
        let Some(snapshot) = self.node.log.snapshot_at(index).filter(|_| is_possible) else {
            return self.refuse(Refusal::Malformed);
        };

        // An InstallSnapshot can replace the peer's log, so only a leader may send one.
        if self.node.is_leader()
            && self.rules().knows_configuration(&snapshot.configuration).is_ok()
        {
            self.reply(to, Pledge::Term, Body::InstallSnapshot { snapshot });
        } else {
            self.reply(to, Pledge::Term, Body::SnapshotCopy(snapshot));
        }
    }
}
