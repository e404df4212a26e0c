//! Only for speed: Stateright's `next_state`, without its copy of all that no step changes.
//!
//! A server of a walk has up to a hundred timers, which always stay set. Stateright copies them in each
//! step. A test compares both functions, and each run that a walk finds is replayed by Stateright.

use std::borrow::Cow;
use std::sync::Arc;

use stateright::Model;
use stateright::actor::ActorModelAction::{Deliver, Drop, Timeout};
use stateright::actor::{Actor, Command, Envelope, Network, Out, is_no_op_with_timer};

use crate::{Action, RaftModel, State};

/// Makes `next` the state after this action, or returns false if the action does nothing. `next` must be
/// some state of the same model.
pub fn step_into(model: &RaftModel, state: &State, action: &Action, next: &mut State) -> bool {
    let Network::UnorderedNonDuplicating(in_flight) = &state.network else {
        return model.next_state(state, action.clone()).map(|it| *next = it).is_some();
    };

    let (Deliver { dst: id, .. } | Drop(Envelope { dst: id, .. }) | Timeout(id, _)) = *action
    else {
        unreachable!("the actors neither crash nor draw numbers by Stateright's own means")
    };
    let position = usize::from(id);
    let actor = &model.actors[position];
    let mut server = Cow::Borrowed(&*state.actor_states[position]);
    let mut out = Out::new();

    let taken = match action.clone() {
        Deliver { src, dst, msg } => {
            actor.on_msg(id, &mut server, src, msg.clone(), &mut out);
            Some(Envelope { src, dst, msg })
        }
        Timeout(_, timer) => {
            actor.on_timeout(id, &mut server, &timer, &mut out);
            if is_no_op_with_timer(&server, &out, &timer) {
                return false;
            }
            None
        }
        Drop(envelope) => Some(envelope),
        _ => None,
    };

    let mut in_flight = in_flight.clone();
    if let Some(envelope) = taken {
        let copies = in_flight.remove(&envelope).expect("the message is in flight");
        if copies > 1 {
            in_flight.insert(envelope, copies - 1);
        }
    }
    for command in out {
        if let Command::Send(dst, msg) = command {
            *in_flight.entry(Envelope { src: id, dst, msg }).or_default() += 1;
        }
    }
    next.network = Network::UnorderedNonDuplicating(in_flight);

    next.actor_states.clone_from(&state.actor_states);
    if let Cow::Owned(server) = server {
        next.actor_states[position] = Arc::new(server);
    }
    true
}
