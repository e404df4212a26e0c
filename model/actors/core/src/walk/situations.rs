//! Sums up a state in a few numbers, so that the walks can tell rare situations from common ones.

use quorate_spec::{Message, Node, NodeId};

use crate::actor::node_id;
use crate::properties::{has_lease, lags};
use crate::{Msg, Server, State, servers_of};

/// Lists how this server stands to each other one, and to each message that it has sent or may get.
pub(super) fn situations(state: &State, id: NodeId, situations: &mut Vec<u64>) {
    let server = server_of(state, id);

    situations.clear();
    for other in servers_of(state).filter(|s| s.node.id() != id) {
        let standings = [standing(server, other), standing(other, server)];
        situations.push(number(1, standings.as_flattened()));
        situations.push(number(2, &durability(server, other)));
    }

    add_messages(state, id, situations);
}

fn add_messages(state: &State, id: NodeId, situations: &mut Vec<u64>) {
    let first = situations.len();
    for envelope in state.network.iter_deliverable() {
        let Msg::Raft { message, .. } = envelope.msg else { continue };
        let sender = server_of(state, node_id(envelope.src));
        let receiver = server_of(state, node_id(envelope.dst));
        if sender.node.id() != id && receiver.node.id() != id {
            continue;
        }

        let receiver_lags = servers_of(state).any(|other| lags(receiver, other));
        let facts = lateness(message, &sender.node, &receiver.node, receiver_lags);
        situations.push(number(16 + message.body.kind() as u64, &facts));
    }

    // The network's own order differs between machines.
    situations[first..].sort_unstable();
}

fn server_of(state: &State, id: NodeId) -> &Server {
    &state.actor_states[id.0 as usize]
}

/// The server's role and promises, and how its term and log compare with the other's.
fn standing(server: &Server, other: &Server) -> [u8; 8] {
    let Server { node, now, past, .. } = server;
    [
        node.role().name() as u8,
        u8::from(has_lease(server)) + 2 * u8::from(node.promised_until() > *now),
        u8::from(node.log().last().term == node.current_term()),
        u8::from(node.current_term() > other.node.current_term()),
        u8::from(node.log().last() > other.node.log().last()),
        u8::from(other.node.log().covers(node.log().last())),
        u8::from(past.committed.last().is_some_and(|it| !other.node.log().covers(*it))),
        u8::from(server.quorums.differ(&other.quorums)),
    ]
}

/// What the server's disk has, and what the other server counts on.
fn durability(server: &Server, other: &Server) -> [u8; 7] {
    let Server { node, disk, writes, .. } = server;
    let progress = other.node.leadership().and_then(|it| it.peers.get(&node.id()));
    let matched =
        progress.and_then(|it| other.node.log().known(it.match_index, it.match_index).next());
    let has_vote = other.node.campaign().is_some_and(|it| it.granted.contains(&node.id()));

    [
        node.role().name() as u8,
        other.node.role().name() as u8,
        writes.len().min(2) as u8,
        u8::from(disk.hard_state.current_term > other.node.current_term()),
        u8::from(matched.is_some_and(|entry| !disk.log.covers(entry))),
        u8::from(has_vote) + 2 * u8::from(disk.hard_state.voted_for == Some(other.node.id())),
        u8::from(other.past.committed.last().is_some_and(|it| !disk.log.covers(*it))),
    ]
}

/// What has happened at both ends since the message left.
fn lateness(message: &Message, sender: &Node, receiver: &Node, receiver_lags: bool) -> [u8; 7] {
    [
        sender.role().name() as u8,
        receiver.role().name() as u8,
        u8::from(message.term < sender.current_term()),
        u8::from(message.term < receiver.current_term()),
        u8::from(receiver_lags) + 2 * u8::from(message.stamp.round > 0),
        receiver.leadership().map_or(0, |it| it.reads.len().min(2) as u8),
        u8::from(receiver.log().base().index.0 > 0),
    ]
}

/// Each fact is less than 4.
fn number(kind: u64, facts: &[u8]) -> u64 {
    facts.iter().fold(kind, |bits, fact| bits << 2 | u64::from(*fact))
}
