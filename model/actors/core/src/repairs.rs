//! Lets a server lose its snapshot, get it back from a peer, and keep a durable store. Only some families do.
//!
//! Each function names its counterpart in a node's driver, `impl/src/driver/snapshots`. The model
//! allows more than that driver: any peer may get a snapshot or the report of a loss at any time, and
//! the protocol hears of each. It allows less in three ways: a store never lags, a sent snapshot ends
//! at the commit index, and a received snapshot is durable at once.

use quorate_spec::{Body, Effects, EntryId, Index, Input, Message, NodeId, Rules};

use crate::journal::Trigger;
use crate::server::Reaction;
use crate::{Msg, Server};

impl Server {
    /// The form in which the protocol gets this input, if at all (`Snapshots::admit`).
    pub(crate) fn admit(&self, rules: &impl Rules, input: Input) -> Option<Input> {
        match input {
            input if self.snapshot_lost_in.is_none() => Some(input),
            Input::Receive(envelope) => Some(Input::ReceiveWithoutSnapshot(envelope)),
            input => Some(input).filter(|it| rules.takes_without_snapshot(it)),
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
            self.step(reaction, Input::Committed { entry, term: self.node.current_term() });
        }
    }

    /// The state machine has a snapshot for this peer, unless it has no state (`PeerSnapshots::send`).
    pub(crate) fn send_snapshot(&mut self, reaction: &mut Reaction<impl Rules>, to: NodeId) {
        if self.snapshot_lost_in.is_some() {
            return;
        }
        let committed = self.view.commit_index;

        // The protocol must refuse this snapshot, because it covers an uncommitted entry.
        self.step(reaction, Input::SendSnapshot { to, index: committed.next() });

        // After a wrong message, a second one would exceed the bounds, and so hide the first.
        if reaction.sent.is_empty() {
            self.step(reaction, Input::SendSnapshot { to, index: committed });
        }
    }

    /// Asks a peer for a snapshot (`StoredSnapshots::lack`). The peer's protocol gets that request as
    /// `SnapshotLost`, with the term in which this server noticed its loss (`PeerSnapshots::asks`).
    pub(crate) fn report_loss(&self, reaction: &mut Reaction<impl Rules>, to: NodeId) {
        let Some(term) = self.snapshot_lost_in else { return };

        let message = Message::new(term, Body::SnapshotLost(self.node.log().base()));
        reaction.sent.push((to, Msg::Raft { message: message.into(), backs: false }));
    }

    /// Runs after the protocol has had a leader's snapshot or a copy. If that snapshot fits, it replaces
    /// the lost one (`StoredSnapshots::arrived`), and the log is cut there (`StoredSnapshots::cut`).
    pub(crate) fn snapshot_arrived(&mut self, reaction: &mut Reaction<impl Rules>, last: EntryId) {
        let is_committed = last.index <= self.node.commit_index();
        let fits =
            is_committed && reaction.raft.rules.replaces_lost_snapshot(self.node.log(), last);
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
