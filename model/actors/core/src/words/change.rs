//! Reads from the servers' journals what a step of a run has done.

use quorate_spec::role::{PendingRead, Progress};
use quorate_spec::{
    AppendOutcome, Body, Durable, EntryId, Envelope, HardState, Index, Input, Kind, Log, NodeId,
    RoleName, Term,
};

use super::story::Steps;
use crate::journal::{Change, Trigger};
use crate::{Group, Server, State, servers_of};

impl Change {
    pub(super) fn id(&self) -> NodeId {
        self.new.node.id()
    }

    pub(super) fn input(&self) -> Option<&Input> {
        let Trigger::Input(input) = &self.trigger else { return None };
        Some(input)
    }

    /// The protocol's message that arrived.
    pub(super) fn received(&self) -> Option<&Envelope> {
        self.input()?.received()
    }

    /// Whether a store or a peer says that an entry is committed, so that the server counts no copies.
    pub(super) fn is_told_of_commit(&self) -> bool {
        matches!(self.input(), Some(Input::Committed { .. }))
            || matches!(self.body(), Some(Body::SnapshotCopy(_) | Body::SnapshotLost(_)))
    }

    pub(super) fn body(&self) -> Option<&Body> {
        self.received().map(|envelope| &envelope.message.body)
    }

    pub(super) fn receives(&self, kind: Kind) -> bool {
        self.body().is_some_and(|body| body.kind() == kind)
    }

    pub(super) fn keeps_term(&self) -> bool {
        self.old.node.current_term() == self.new.node.current_term()
    }

    /// Whether the server has this role now, and did not have it in this term before.
    pub(super) fn becomes(&self, role: RoleName) -> bool {
        let had_it = self.old.node.role().name() == role && self.keeps_term();
        self.new.node.role().name() == role && !had_it
    }

    /// The vote that the server casts: it campaigns, accepts a request, or sends a grant.
    pub(super) fn vote(&self) -> Option<(NodeId, Term)> {
        let mut replies = self.effects.send.iter();
        if let Some(grant) = replies.find(|it| it.message.body.kind() == Kind::VoteGrant) {
            return Some((grant.to, grant.message.term));
        }

        let state @ HardState { current_term, voted_for } = self.new.node.hard_state();
        let candidate = voted_for.filter(|_| state != self.old.node.hard_state())?;

        let stands = self.becomes(RoleName::Candidate) || self.becomes(RoleName::Leader);
        let asker = self.received().filter(|_| self.receives(Kind::RequestVote));
        let wanted = if stands { self.id() } else { asker?.from };
        (candidate == wanted).then_some((candidate, current_term))
    }

    /// The servers that a winner has counted: the senders of earlier grants, the sender of the reply
    /// that makes it leader, and the winner itself if it is a voter.
    pub(super) fn electors(&self) -> Group {
        let earlier = self.old.node.campaign().into_iter().flat_map(|it| &it.granted);
        let own = Some(self.id()).filter(|id| self.old.quorums.members.is_voter(*id));

        let reply = self.received().filter(|it| !it.message.body.kind().is_request());
        Group::of(earlier.copied().chain(reply.map(|it| it.from)).chain(own))
    }

    /// Whether the server acts as a leader. A removed leader commits and steps down.
    pub(super) fn leads(&self) -> bool {
        self.new.node.is_leader() || (self.old.node.is_leader() && self.keeps_term())
    }

    /// The servers that have stored this index, by the leader's match indices and its durable index.
    pub(super) fn holders(&self, index: Index) -> Group {
        let peers = progresses(&self.old).chain(progresses(&self.new)).map(|(id, _)| *id);
        let peers = Group::of(peers.filter(|peer| self.match_index(*peer) >= index));
        if self.new.node.durable_index() >= index { peers.with(self.id()) } else { peers }
    }

    fn match_index(&self, peer: NodeId) -> Index {
        if let Some(progress) = progress(&self.new, peer) {
            return progress.match_index;
        }

        // The leader has just forgotten the peer, perhaps after its last answer.
        let earlier = progress(&self.old, peer).map_or(Index::ZERO, |it| it.match_index);
        let term = self.new.node.current_term();
        let answer = self.received().filter(|it| it.from == peer && it.message.term == term);

        match answer.map(|it| &it.message.body) {
            Some(Body::AppendEntriesReply(AppendOutcome::Accepted { match_index })) => {
                earlier.max(*match_index)
            }
            _ => earlier,
        }
    }
}

/// The changes of the step between these states. Only a model `with_monitor` records them.
pub(super) fn changes_between<'a>(before: &State, after: &'a State) -> Vec<&'a Change> {
    let mut changes = Vec::new();
    for (old, new) in servers_of(before).zip(servers_of(after)) {
        changes.extend(changes_of(new).skip(old.past.journal.changes.len()));
    }
    changes
}

/// The changes of the step with this number. 0 has the rejected changes of the first election.
pub(super) fn changes_in(run: &Steps, step: usize) -> Vec<&Change> {
    match step {
        0 => servers_of(&run[0].0).flat_map(changes_of).collect(),
        _ => changes_between(&run[step - 1].0, &run[step].0),
    }
}

pub(super) fn changes_of(server: &Server) -> impl Iterator<Item = &Change> {
    server.past.journal.changes.iter().map(|change| &**change)
}

pub(super) fn server(state: &State, id: NodeId) -> &Server {
    &state.actor_states[id.0 as usize]
}

/// The term, the vote and the log that the server has in memory.
pub(super) fn memory(server: &Server) -> Durable {
    Durable { hard_state: server.node.hard_state(), log: server.node.log().clone() }
}

/// The server's disk once all pending writes are durable.
pub(super) fn written(server: &Server) -> Durable {
    let mut disk = Durable::clone(&server.disk);
    for pending in &server.writes {
        disk.apply(&pending.write);
    }
    disk
}

pub(super) fn entry_at(log: &Log, index: Index) -> Option<EntryId> {
    Some(EntryId { term: log.term_at(index)?, index })
}

/// The entries of `log` that `other` has neither as entries nor in its snapshot.
pub(super) fn extra_entries(log: &Log, other: &Log) -> Vec<EntryId> {
    log.ids().filter(|entry| !other.covers(*entry)).collect()
}

/// What a leader knows of each peer. Empty for any other server.
pub(super) fn progresses(server: &Server) -> impl Iterator<Item = (&NodeId, &Progress)> {
    server.node.leadership().into_iter().flat_map(|it| &it.peers)
}

pub(super) fn progress(server: &Server, peer: NodeId) -> Option<&Progress> {
    server.node.leadership()?.peers.get(&peer)
}

pub(super) fn waiting_reads(server: &Server) -> &[PendingRead] {
    server.node.leadership().map_or(&[], |it| &it.reads)
}
