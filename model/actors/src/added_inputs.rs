//! Gives a server the four inputs that only `Protocol::step_any` takes. Only some families have them.
//!
//! Each function names its counterpart in a node's driver, `impl/src/driver/snapshots`. The model
//! allows more than that driver: any peer may get a snapshot or the report of a loss at any time, and
//! the protocol hears of each. It allows less in three ways: a store never lags, a sent snapshot ends
//! at the commit index, and a received snapshot is durable at once.

use quorate_spec::lost_snapshot::LostSnapshotRules;
use quorate_spec::{
    AddedBody, AddedInput, AnyInput, Effects, EntryId, Index, Input, NodeId, Rules, Sound,
};

use crate::journal::Trigger;
use crate::server::Reaction;
use crate::{Msg, Server, carriers};

impl Server {
    /// The form in which the protocol gets this input, if at all (`Snapshots::admit`).
    pub(crate) fn admit(&self, input: AnyInput) -> Option<AnyInput> {
        match input {
            input if self.snapshot_lost_in.is_none() => Some(input),
            AnyInput::Base(Input::Receive(envelope)) => {
                Some(AddedInput::ReceiveWithoutSnapshot(envelope).into())
            }
            input => Some(input).filter(|it| Sound.takes_without_snapshot(&it.base())),
        }
    }

    /// A server that starts notices that its snapshot is gone, if it had one (`StoredSnapshots::lose`).
    pub(crate) fn lose_snapshot(&mut self) {
        if self.node.log().base().index > Index::ZERO {
            self.snapshot_lost_in = Some(self.node.current_term());
        }
    }

    /// After a restart, the store may be ahead of the commit index (`commit_of_store`).
    pub(crate) fn tell_commit_of_store(
        &mut self,
        reaction: &mut Reaction<impl Rules>,
        applied: Index,
    ) {
        if applied > self.node.commit_index()
            && let Some(term) = self.node.log().term_at(applied)
        {
            let entry = EntryId { term, index: applied };
            self.step(reaction, AddedInput::Committed { entry, term: self.node.current_term() });
        }
    }

    /// The state machine has a snapshot for this peer, unless it has no state (`PeerSnapshots::send`).
    pub(crate) fn send_snapshot(&mut self, reaction: &mut Reaction<impl Rules>, to: NodeId) {
        if self.snapshot_lost_in.is_some() {
            return;
        }
        let committed = self.view.commit_index;

        // The protocol must refuse this snapshot, because it covers an uncommitted entry.
        self.step(reaction, AddedInput::SendSnapshot { to, index: committed.next() });

        // After a wrong message, a second one would exceed the bounds, and so hide the first.
        if reaction.sent.is_empty() {
            self.step(reaction, AddedInput::SendSnapshot { to, index: committed });
        }
    }

    /// Asks a peer for a snapshot (`StoredSnapshots::lack`). The peer's protocol gets that request as
    /// `SnapshotLost`, with the term in which this server noticed its loss (`PeerSnapshots::asks`).
    pub(crate) fn report_loss(&self, reaction: &mut Reaction<impl Rules>, to: NodeId) {
        let Some(term) = self.snapshot_lost_in else { return };

        let lost = AddedBody::SnapshotLost(self.node.log().base());
        let message = carriers::message(term, lost).expect("this message has a carrier");
        reaction.sent.push((to, Msg::Raft { message: message.into(), backs: false }));
    }

    /// Runs after the protocol has had a leader's snapshot or a copy. If that snapshot fits, it replaces
    /// the lost one (`StoredSnapshots::arrived`), and the log is cut there (`StoredSnapshots::cut`).
    pub(crate) fn snapshot_arrived(&mut self, reaction: &mut Reaction<impl Rules>, last: EntryId) {
        let is_committed = last.index <= self.node.commit_index();
        let fits = is_committed && Sound.replaces_lost_snapshot(self.node.log(), last);
        if self.snapshot_lost_in.is_none() || !fits {
            return;
        }

        self.snapshot_lost_in = None;
        reaction.record(self, Trigger::Repair, Effects::default());

        if last.index > self.node.log().base().index {
            self.step(reaction, Input::SnapshotTaken { index: last.index });
        }
    }
}
