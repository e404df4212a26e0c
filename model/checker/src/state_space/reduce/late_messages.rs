//! Removes information from a leader's late messages, and from their replies, that the receiver no
//! longer needs. This merges states of timed slices.
//!
//! **This is a guess.** The message stays under way, and lacks only what its receiver knows or
//! ignores. As for `dead_messages`, `delivery` first tries both forms on samples of the receiver's future.

use quorate_spec::{AppendOutcome, Body, EntryId, Envelope, Index, Kind, Node, NodeId};
use quorate_testbed::server::Server;

use crate::server::intern::Interned;
use crate::state_space::reduce::dead_messages::is_append_of_durable_term;
use crate::state_space::reduce::watched::Watched;

/// The message without information that its receiver already has.
pub(crate) fn shortened(
    envelope: Interned<Envelope>,
    sender: &Watched,
    receiver: &Server,
) -> Interned<Envelope> {
    match envelope.message.body {
        Body::AppendEntries { .. } | Body::InstallSnapshot { .. } => {
            let short = without_old_stamp(envelope, &sender.node, envelope.to);
            without_known_entries(short, &sender.node, receiver)
        }
        Body::AppendEntriesReply(_) => {
            let short = without_old_stamp(envelope, &receiver.node, envelope.from);
            without_known_index(short, &receiver.node)
        }
        Body::PreVote { .. }
        | Body::PreVoteReply { .. }
        | Body::RequestVote { .. }
        | Body::RequestVoteReply { .. }
        | Body::TimeoutNow
        | Body::ReadIndex { .. }
        | Body::ReadIndexReply { .. }
        | Body::RemovalInquiry
        | Body::RemovalInquiryReply { .. }
        | Body::SnapshotCopy(_)
        | Body::SnapshotLost(_) => envelope,
    }
}

/// Removes the leader's timestamp from a request or its reply, if that timestamp can no longer
/// extend the leader's lease. Either the peer has answered a later request, or this kind of reply
/// never confirms a lease.
fn without_old_stamp(
    envelope: Interned<Envelope>,
    leader: &Node,
    peer: NodeId,
) -> Interned<Envelope> {
    let Some(sent) = envelope.message.stamp.sent else { return envelope };
    let is_useless = match leader.leadership() {
        Some(leadership) if envelope.message.term == leader.current_term() => {
            leadership.peers.get(&peer).is_some_and(|it| it.heard.sent >= Some(sent))
        }
        // A server that has stopped leading a term never leads it again.
        _ => true,
    };
    if !is_useless && envelope.message.body.kind() != Kind::AppendStale {
        return envelope;
    }

    let mut short = (*envelope).clone();
    short.message.stamp.sent = None;
    Interned::new(short)
}

/// Shortens an AppendEntries whose entries the receiver already has. The receiver only learns that
/// the leader is alive, and what is committed. A heartbeat after the last of the entries tells the
/// same. If the leader knows that the receiver has the entries, the heartbeat follows the last
/// committed one.
fn without_known_entries(
    envelope: Interned<Envelope>,
    leader: &Node,
    receiver: &Server,
) -> Interned<Envelope> {
    let Body::AppendEntries { prev, entries, leader_commit } = &envelope.message.body else {
        return envelope;
    };
    if !is_append_of_durable_term(&envelope, receiver) {
        return envelope;
    }

    let log = receiver.node.log();
    let has = |id: EntryId| id == EntryId::ZERO || log.contains(id);
    if !has(*prev) || !entries.ids(prev.index).all(has) {
        return envelope;
    }

    let validated = entries.last_index(prev.index);
    let commits = validated.min(*leader_commit);
    let needs_acknowledgement = match leader.leadership() {
        Some(leadership) if leader.current_term() == envelope.message.term => {
            let peer = leadership.peers.get(&receiver.node.id());
            peer.is_none_or(|peer| peer.match_index < validated)
        }
        _ => false,
    };
    let last = if needs_acknowledgement { validated } else { commits };

    let Some(term_of) = log.term_at(last) else { return envelope };
    let body = Body::AppendEntries {
        prev: EntryId { term: term_of, index: last },
        entries: quorate_spec::Entries::default(),
        leader_commit: commits,
    };
    if body == envelope.message.body {
        return envelope;
    }

    let mut short = (*envelope).clone();
    short.message.body = body;
    Interned::new(short)
}

/// Clears the index of a successful reply that tells the leader nothing new about the follower's
/// log.
fn without_known_index(envelope: Interned<Envelope>, leader: &Node) -> Interned<Envelope> {
    let Body::AppendEntriesReply(AppendOutcome::Accepted { match_index }) = envelope.message.body
    else {
        return envelope;
    };

    let peer = leader.leadership().and_then(|it| it.peers.get(&envelope.from));
    let of_term = envelope.message.term == leader.current_term();
    let is_known = of_term && peer.is_some_and(|peer| match_index <= peer.match_index);
    if !is_known || match_index == Index::ZERO {
        return envelope;
    }

    let mut short = (*envelope).clone();
    let outcome = AppendOutcome::Accepted { match_index: Index::ZERO };
    short.message.body = Body::AppendEntriesReply(outcome);
    Interned::new(short)
}
