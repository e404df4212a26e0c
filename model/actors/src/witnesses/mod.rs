//! What some state must show. A *witness* is a harmless event for which the bounds must leave room.

mod events;
pub(crate) mod stakes;

use quorate_spec::{Kind, Message, RoleName};

use crate::{Group, Invariant, Msg, RaftModel, Server, State};

/// A name, and whether a state shows that event.
pub(crate) type Witness = (&'static str, fn(&RaftModel, &State) -> bool);

/// The witnesses that put these properties at stake, and then those of single scenarios. A witness
/// occurs again if several properties share it.
pub(crate) fn of(
    properties: impl IntoIterator<Item = &'static Invariant>,
) -> impl Iterator<Item = &'static Witness> {
    properties.into_iter().flat_map(|property| property.witnesses).chain(events::ALL)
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
