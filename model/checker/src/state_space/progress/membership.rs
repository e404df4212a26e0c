//! Checks that a benign run completes a membership change, and that removed servers learn of it.

use quorate_spec::{Body, Configuration, Envelope, Node, NodeId};

use super::BenignRun;
use crate::server::Operation;

impl BenignRun<'_> {
    /// Whether no membership change is under way. The leader's latest configuration must be
    /// committed and simple, include the leader as a voter, and have no target.
    pub(super) fn has_completed_change(&self, leader: NodeId) -> bool {
        let node = self.node(leader);
        let (at, latest) = node.log().latest_configuration();
        let is_simple = !latest.is_joint() && latest.target.is_none();
        is_simple && at <= node.commit_index() && latest.voters.contains(&leader)
    }

    /// Whether each removed server that the leader reaches learns of its removal, at the latest after its
    /// next election timeout. A server in a later term is left out: its answer would depose the leader.
    pub(super) fn dismisses(&mut self, leader: NodeId) -> bool {
        if !self.model.slice.election.pre_vote {
            return true;
        }

        self.exchange();
        self.ids().all(|id| {
            let node = self.node(leader);
            node.log().configuration().is_member(id)
                || !self.is_reached(leader, id)
                || self.node(id).current_term() > node.current_term()
                || self.learns_of_removal(leader, id)
        })
    }

    /// Whether the server commits its removal. If its log lacks earlier entries, it must at least get the
    /// dismissal, from which a node learns of its removal too.
    fn learns_of_removal(&mut self, leader: NodeId, id: NodeId) -> bool {
        let log = self.node(leader).log();
        let removed = self.node(id);
        let (at, _) = log.latest_configuration();
        let knows =
            |node: &Node| node.commit_index() >= at || !is_in(node, Configuration::is_member);

        let before = log.term_at(at.previous());
        let can_append = before.is_some() && removed.log().term_at(at.previous()) == before;
        let known = removed.log().configuration();
        let campaigns = is_in(removed, Configuration::is_voter);
        let asks_leader = if campaigns { known.is_voter(leader) } else { known.is_member(leader) };
        let can_be_told = asks_leader && at > log.base().index;
        if knows(removed) || !(can_append || can_be_told) {
            return true;
        }

        self.dismissed[id.0 as usize] = false;
        self.act(id, Operation::Lapse);
        let reaction = self.act(id, Operation::Timeout);
        self.deliver(reaction);
        self.ask_uncached(id, leader);
        self.exchange();

        if can_append { knows(self.node(id)) } else { self.dismissed[id.0 as usize] }
    }
}

/// Whether the server has this part in its latest configuration, or in the previous one while it does not
/// know the latest to be committed.
fn is_in(node: &Node, has_part: fn(&Configuration, NodeId) -> bool) -> bool {
    let superseded = node.log().superseded_configuration(node.commit_index());
    superseded.into_iter().chain([node.log().configuration()]).any(|it| has_part(it, node.id()))
}

/// Whether the message brings its receiver a committed configuration without that receiver.
pub(super) fn is_dismissal(envelope: &Envelope) -> bool {
    let Body::AppendEntries { entries, leader_commit, .. } = &envelope.message.body else {
        return false;
    };
    let latest = entries.configurations.last();
    latest.is_some_and(|(at, members)| at <= leader_commit && !members.is_member(envelope.to))
}
