//! Renumbers each leader's rounds of reads, so that states no longer distinguish the rounds before its
//! oldest waiting read. A follower can forward one read again and again, so a search needs this to end.
//!
//! **This is a guess.** A correct leader only asks whether a reply's round has reached a waiting read's round.
//! `prop_a_step_commutes_with_renumbering_read_rounds` in `spec/tests/commuting_laws.rs` tests that for one
//! server. A user's code may use the numbers themselves, so its cluster is searched again with real numbers.
//! A mutant may count a round of an earlier term, so its paths need not be real runs.

use quorate_spec::{Kind, Message, NodeId};

use crate::server::intern::Interned;
use crate::state_space::state::State;

pub(crate) fn renumber_rounds(state: &mut State) {
    for at in 0..state.servers.len() {
        renumber_rounds_of(state, at);
    }
}

/// Changes the leader at this position, its messages, and the replies to it in its term. A reply to a
/// request of an earlier term keeps its number, because it belongs to another count.
fn renumber_rounds_of(state: &mut State, at: usize) {
    if state.servers[at].node.leadership().is_none_or(|leadership| leadership.round < 2) {
        return;
    }
    let mut leader = (*state.servers[at]).clone();
    let by = leader.node.renumber_rounds();
    if by == 0 {
        return;
    }

    let id = leader.node.id();
    let term = leader.node.current_term();
    let renumber = |from: NodeId, to: NodeId, message: &mut Message| {
        let kind = message.body.kind();
        let whose = if kind.is_request() { from } else { to };
        if whose == id && message.term == term && kind != Kind::AppendStale {
            message.stamp.round = message.stamp.round.saturating_sub(by);
        }
    };

    state.servers[at] = Interned::new(leader);

    for server in state.servers.iter_mut().filter(|server| server.gate.held().next().is_some()) {
        let mut other = (**server).clone();
        let from = other.node.id();
        other.gate.items_mut().for_each(|(to, message)| renumber(from, *to, message));
        *server = Interned::new(other);
    }

    for envelope in &mut state.net {
        let mut other = (**envelope).clone();
        renumber(other.from, other.to, &mut other.message);
        *envelope = Interned::new(other);
    }
    state.sort_net();
}
