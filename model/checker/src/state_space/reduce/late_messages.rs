//! Removes information from a leader's late messages, and from their replies, that the receiver no
//! longer needs. This merges states of timed slices. `delivery` tests that nothing is lost by it, and
//! `model/tests/clocks.rs` compares the verdicts with and without it.

use quorate_spec::role::Leadership;
use quorate_spec::{AppendOutcome, Body, EntryId, Envelope, Index, Kind, Node, NodeId};
use quorate_testbed::server::Server;

use crate::server::intern::Interned;
use crate::state_space::reduce::dead_messages::stays_settled;
use crate::state_space::reduce::watched::Watched;

/// The message without information that its receiver already has.
pub(crate) fn still_told(
    envelope: Interned<Envelope>,
    sender: &Watched,
    receiver: &Server,
) -> Interned<Envelope> {
    match envelope.message.body {
        Body::AppendEntries { .. } | Body::InstallSnapshot { .. } => {
            let told = unstamped(envelope, &sender.node, envelope.to);
            sated(told, &sender.node, receiver)
        }
        Body::AppendEntriesReply(_) => {
            let told = unstamped(envelope, &receiver.node, envelope.from);
            known(told, &receiver.node)
        }
        Body::PreVote { .. }
        | Body::PreVoteReply { .. }
        | Body::RequestVote { .. }
        | Body::RequestVoteReply { .. }
        | Body::TimeoutNow
        | Body::ReadIndex { .. }
        | Body::ReadIndexReply { .. } => envelope,
    }
}

/// Removes the leader's timestamp from a request or its reply, if that timestamp can no longer
/// extend the leader's lease. Either the peer has answered a later request, or this kind of reply
/// never confirms a lease.
fn unstamped(envelope: Interned<Envelope>, leader: &Node, peer: NodeId) -> Interned<Envelope> {
    let Some(sent) = envelope.message.stamp.sent else { return envelope };
    let kind = envelope.message.body.kind();
    let heard = |it: &Leadership| it.peers.get(&peer).is_some_and(|it| it.heard.sent >= Some(sent));
    let of_term = envelope.message.term == leader.current_term();
    // A server that has stopped leading a term never leads it again.
    let known = leader.leadership().filter(|_| of_term).is_none_or(heard);
    if known || kind == Kind::AppendStale {
        let mut told = (*envelope).clone();
        told.message.stamp.sent = None;
        return Interned::new(told);
    }
    envelope
}

/// Shortens an AppendEntries whose entries the receiver already has. The receiver only learns that
/// the leader is alive, and what is committed. A heartbeat after the last of the entries tells the
/// same. If the leader knows that the receiver has the entries, the heartbeat follows the last
/// committed one.
fn sated(envelope: Interned<Envelope>, leader: &Node, receiver: &Server) -> Interned<Envelope> {
    let Body::AppendEntries { prev, entries, leader_commit } = &envelope.message.body else {
        return envelope;
    };
    let (term, log) = (envelope.message.term, receiver.node.log());
    if !stays_settled(&envelope, receiver) {
        return envelope;
    }
    let has = |id: EntryId| id == EntryId::ZERO || log.contains(id);
    if !has(*prev) || !entries.ids(prev.index).all(has) {
        return envelope;
    }
    let validated = entries.last_index(prev.index);
    let commits = validated.min(*leader_commit);
    let knows = leader.leadership().filter(|_| leader.current_term() == term).is_none_or(|it| {
        let peer = it.peers.get(&receiver.node.id());
        peer.is_some_and(|peer| peer.match_index >= validated)
    });
    let last = if knows { commits } else { validated };
    let Some(term_of) = log.term_at(last) else { return envelope };
    let body = Body::AppendEntries {
        prev: EntryId { term: term_of, index: last },
        entries: quorate_spec::Entries::default(),
        leader_commit: commits,
    };
    if body == envelope.message.body {
        return envelope;
    }
    let mut told = (*envelope).clone();
    told.message.body = body;
    Interned::new(told)
}

/// Clears the index of a successful reply that tells the leader nothing new about the follower's
/// log.
fn known(envelope: Interned<Envelope>, leader: &Node) -> Interned<Envelope> {
    let Body::AppendEntriesReply(AppendOutcome::Accepted { match_index }) = envelope.message.body
    else {
        return envelope;
    };
    let peer = leader.leadership().and_then(|it| it.peers.get(&envelope.from));
    let of_term = envelope.message.term == leader.current_term();
    let Some(peer) = peer.filter(|_| of_term && match_index > Index::ZERO) else { return envelope };
    if match_index > peer.match_index {
        return envelope;
    }
    let mut told = (*envelope).clone();
    let outcome = AppendOutcome::Accepted { match_index: Index::ZERO };
    told.message.body = Body::AppendEntriesReply(outcome);
    Interned::new(told)
}
