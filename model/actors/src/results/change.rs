//! What one step of a run has done, derived from the states before and after it.

use quorate_spec::role::{PendingRead, Progress};
use quorate_spec::{
    AppendOutcome, Body, Configuration, Durable, EntryId, Index, Kind, Log, Message, NodeId, Role,
    RoleName,
};
use stateright::actor::{Envelope, Network};

use super::story::Steps;
use crate::actor::node_id;
use crate::monitor::Rejection;
use crate::{Group, Msg, Server, State, servers_of};

/// One step of one server.
pub(super) struct Change<'a> {
    /// The server before the step.
    pub(super) old: &'a Server,
    /// The server after the step.
    pub(super) new: &'a Server,
    /// The whole cluster after the step.
    pub(super) after: &'a State,
    /// The protocol's message that arrived, and its sender.
    pub(super) received: Option<(NodeId, &'a Message)>,
    /// The messages that left.
    pub(super) sent: Vec<&'a Envelope<Msg>>,
}

impl<'a> Change<'a> {
    /// `None` if no server has changed or sent anything.
    pub(super) fn between(before: &'a State, after: &'a State) -> Option<Change<'a>> {
        let sent = more_copies(after, before);
        let changed = servers_of(before).zip(servers_of(after)).find(|(old, new)| old != new);
        let id = match changed {
            Some((old, _)) => old.node.id(),
            None => node_id(sent.first()?.src),
        };

        let received = delivered(before, after).and_then(|envelope| match &envelope.msg {
            Msg::Raft { message, .. } => Some((node_id(envelope.src), message)),
            Msg::Read(_) => None,
        });
        Some(Change { old: server(before, id), new: server(after, id), after, received, sent })
    }

    pub(super) fn id(&self) -> NodeId {
        self.new.node.id()
    }

    /// The monitor's finding, if it has rejected this step.
    pub(super) fn rejection(&self) -> Option<Rejection> {
        self.new.past.rejections.get(self.old.past.rejections.len()).copied()
    }

    pub(super) fn body(&self) -> Option<&'a Body> {
        self.received.map(|(_, message)| &message.body)
    }

    /// The sender of the message that arrived, if the message is of this kind.
    pub(super) fn sender_of(&self, kind: Kind) -> Option<NodeId> {
        let (from, message) = self.received?;
        if message.body.kind() == kind { Some(from) } else { None }
    }

    /// Whether the server is now as it would be after a crash. A clock's tick at an idle follower
    /// looks the same, but such a server has nothing to lose.
    pub(super) fn is_restart(&self) -> bool {
        if self.new.past.has_lost_disk && !self.old.past.has_lost_disk {
            return true;
        }

        let node = &self.new.node;
        let is_quiet = self.received.is_none() && self.sent.is_empty();
        let is_fresh = *node.role() == Role::Follower { leader: None }
            && node.commit_index() == node.log().base().index
            && self.new.writes.is_empty();

        is_quiet && is_fresh && memory(self.new) == *self.old.disk
    }

    pub(super) fn keeps_term(&self) -> bool {
        self.old.node.current_term() == self.new.node.current_term()
    }

    /// Whether the server has this role now, and did not have it in this term before.
    pub(super) fn becomes(&self, role: RoleName) -> bool {
        let had_it = self.old.node.role().name() == role && self.keeps_term();
        self.new.node.role().name() == role && !had_it
    }

    /// The candidate that gets the server's vote in this step, unless that is the server itself.
    pub(super) fn new_vote(&self) -> Option<NodeId> {
        if self.old.node.hard_state() == self.new.node.hard_state() {
            return None;
        }
        self.new.node.voted_for().filter(|candidate| *candidate != self.id())
    }

    /// The servers that have granted the round of votes or pre-votes that was open before the step.
    /// The candidate is among them if it is a voter.
    pub(super) fn granters(&self, grant: Kind) -> Group {
        let earlier = self.old.node.campaign().into_iter().flat_map(|it| &it.granted);
        let own = Some(self.id()).filter(|id| self.old.quorums.members.is_voter(*id));
        Group::of(earlier.copied().chain(self.sender_of(grant)).chain(own))
    }

    /// The entry up to which the server commits in this step.
    pub(super) fn commit(&self) -> Option<EntryId> {
        let index = self.new.view.commit_index;
        if index <= self.old.view.commit_index {
            return None;
        }
        entry_at(self.new.node.log(), index)
    }

    /// The highest index that the server acknowledges in this step.
    pub(super) fn acknowledgement(&self) -> Option<Index> {
        let indices = self.sent.iter().filter_map(|envelope| match &envelope.msg {
            Msg::Raft { message, .. } => acknowledged(&message.body),
            Msg::Read(_) => None,
        });
        indices.max()
    }

    /// Whether the server acts as a leader in this step. A removed leader commits and steps down.
    pub(super) fn leads(&self) -> bool {
        self.new.node.is_leader() || (self.old.node.is_leader() && self.keeps_term())
    }

    /// The peers that the leader counts for this entry, and the leader if its own disk has it.
    pub(super) fn holders(&self, entry: EntryId) -> Group {
        let counted = self.peers().filter(|peer| self.match_index(*peer) >= entry.index);
        let peers = Group::of(counted);
        if self.new.disk.log.covers(entry) { peers.with(self.id()) } else { peers }
    }

    /// The leader, and the peers that have answered this round of reads.
    pub(super) fn confirmers(&self, round: u64) -> Group {
        Group::of(self.peers().filter(|peer| self.heard_round(*peer) >= round)).with(self.id())
    }

    /// The configuration under which the leader commits this entry.
    ///
    /// One step can commit a joint configuration, append the new one, and commit that too.
    pub(super) fn voters_of_commit(&self, entry: EntryId) -> &'a Configuration {
        let end = self.old.node.log().last().index;
        let appended = self.new.node.log().configurations().filter(|(at, _)| *at > end);

        let in_force = appended.take_while(|(at, _)| *at <= entry.index).last();
        in_force.map_or(&self.old.quorums.members, |(_, members)| members)
    }

    /// The reads that the leader begins to confirm.
    pub(super) fn queued_reads(&self) -> impl Iterator<Item = &'a PendingRead> {
        let earlier = reads(self.old);
        reads(self.new).iter().filter(move |read| !earlier.contains(read))
    }

    /// The reads that waited at the leader, and that it answers now.
    pub(super) fn answered_reads(&self) -> impl Iterator<Item = &'a PendingRead> {
        // A server that stops leading fails its reads.
        let waited = if self.new.node.is_leader() { reads(self.old) } else { &[] };
        let waiting = reads(self.new);
        waited.iter().filter(move |read| !waiting.contains(read))
    }

    /// The servers other than this one.
    fn peers(&self) -> impl Iterator<Item = NodeId> {
        servers_of(self.after).map(|it| it.node.id()).filter(|id| *id != self.id())
    }

    fn match_index(&self, peer: NodeId) -> Index {
        if let Some(progress) = progress(self.new, peer) {
            return progress.match_index;
        }

        // The leader has forgotten the peer in this step, perhaps after its last answer.
        let earlier = progress(self.old, peer).map_or(Index::ZERO, |it| it.match_index);
        let answer = self.answer_of(peer).and_then(|message| acknowledged(&message.body));
        earlier.max(answer.unwrap_or(Index::ZERO))
    }

    fn heard_round(&self, peer: NodeId) -> u64 {
        if let Some(progress) = progress(self.new, peer) {
            return progress.heard.round;
        }

        let earlier = progress(self.old, peer).map_or(0, |it| it.heard.round);
        earlier.max(self.answer_of(peer).map_or(0, |message| message.stamp.round))
    }

    /// The message that arrived, if this peer answers a request of the leader's term with it.
    fn answer_of(&self, peer: NodeId) -> Option<&'a Message> {
        let (from, message) = self.received?;
        let is_answer = matches!(message.body.kind(), Kind::AppendAccepted | Kind::AppendConflict);
        let is_current = message.term == self.new.node.current_term();
        if from == peer && is_answer && is_current { Some(message) } else { None }
    }
}

/// The step with this number. `None` for 0, and for a step that changes no server.
pub(super) fn change_in(run: &Steps, step: usize) -> Option<Change<'_>> {
    Change::between(&run[step.checked_sub(1)?].0, &run[step].0)
}

/// The message that a step delivers or loses.
fn delivered<'a>(before: &'a State, after: &'a State) -> Option<&'a Envelope<Msg>> {
    match (&before.network, &after.network) {
        // This network keeps the message, and remembers the latest delivery.
        (Network::UnorderedDuplicating(_, earlier), Network::UnorderedDuplicating(_, latest)) => {
            if earlier == latest {
                None
            } else {
                latest.as_ref()
            }
        }
        _ => more_copies(before, after).pop(),
    }
}

/// The messages of which `state` has more copies in flight than `other`.
fn more_copies<'a>(state: &'a State, other: &State) -> Vec<&'a Envelope<Msg>> {
    let mut more = Vec::new();
    match (&state.network, &other.network) {
        (Network::UnorderedDuplicating(these, _), Network::UnorderedDuplicating(those, _)) => {
            more.extend(these.iter().filter(|envelope| !those.contains(envelope)));
        }
        (Network::UnorderedNonDuplicating(these), Network::UnorderedNonDuplicating(those)) => {
            for (envelope, copies) in these.iter() {
                if those.get(envelope) < Some(copies) {
                    more.push(envelope);
                }
            }
        }
        _ => unreachable!("no scenario has an ordered network"),
    }
    more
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

/// The index that this message acknowledges, if it is an acknowledgement.
fn acknowledged(body: &Body) -> Option<Index> {
    match body {
        Body::AppendEntriesReply(AppendOutcome::Accepted { match_index }) => Some(*match_index),
        _ => None,
    }
}

/// What a leader knows of each peer. Empty for any other server.
pub(super) fn progresses(server: &Server) -> impl Iterator<Item = (&NodeId, &Progress)> {
    server.node.leadership().into_iter().flat_map(|it| &it.peers)
}

pub(super) fn progress(server: &Server, peer: NodeId) -> Option<&Progress> {
    server.node.leadership()?.peers.get(&peer)
}

fn reads(server: &Server) -> &[PendingRead] {
    server.node.leadership().map_or(&[], |it| &it.reads)
}
