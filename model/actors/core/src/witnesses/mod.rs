//! What some state must show. A *witness* is a harmless event for which the bounds must leave room.

mod events;
pub(crate) mod stakes;

use quorate_spec::{Kind, Message, RoleName};
use quorate_symbolic::Reads;

use crate::{Group, Invariant, Msg, RaftModel, Server, State};

/// A name, and whether a state shows that event.
pub(crate) type Witness = (&'static str, fn(&RaftModel, &State) -> bool);

/// All that the model knows of a built-in witness.
pub(crate) struct Record {
    pub(crate) witness: Witness,
    /// What its condition reads of a state.
    pub(crate) reads: Reads,
    /// What the last state of its run shows.
    pub(crate) event: &'static str,
}

impl Record {
    /// `None` for a user's own witness.
    pub(crate) fn named(name: &str) -> Option<&'static Record> {
        stakes::ALL.iter().chain(events::ALL).find(|it| it.witness.0 == name)
    }
}

/// The witnesses that put these properties at stake, and then those of single scenarios. A witness
/// occurs again if several properties share it.
pub(crate) fn of(
    properties: impl IntoIterator<Item = &'static Invariant>,
) -> impl Iterator<Item = &'static Witness> {
    let stakes = properties.into_iter().flat_map(|property| property.witnesses);
    stakes.chain(events::ALL.iter().map(|it| &it.witness))
}

/// A message of the protocol that is in flight.
struct Delivery<'a> {
    sender: &'a Server,
    message: &'a Message,
    receiver: &'a Server,
}

fn deliveries(state: &State, kind: Kind) -> impl Iterator<Item = Delivery<'_>> {
    let of_kind = state.network.iter_deliverable().filter(move |it| it.msg.kind() == Some(kind));
    of_kind.filter_map(|envelope| {
        let Msg::Raft { message, .. } = envelope.msg else { return None };
        let sender = &state.actor_states[usize::from(envelope.src)];
        let receiver = &state.actor_states[usize::from(envelope.dst)];
        Some(Delivery { sender, message, receiver })
    })
}

fn is_candidate(server: &Server) -> bool {
    server.node.role().name() == RoleName::Candidate
}

/// In a joint configuration, these are the new half.
fn newest_voters(server: &Server) -> Group {
    Group::of(server.quorums.members.voters.iter().copied())
}
