//! Plays random scripts on one server.

use quorate_spec::{Effects, Outgoing};

use super::Server;
use super::script::Move;

/// The results of one turn.
#[derive(Clone, PartialEq, Debug, Default)]
pub(crate) struct Outcome {
    pub(crate) effects: Effects,
    pub(crate) request: Option<Outgoing>,
}

impl Outcome {
    pub(crate) fn outgoing(self) -> impl Iterator<Item = Outgoing> {
        self.effects.send.into_iter().chain(self.request)
    }
}

/// Plays one move. [`Server::step`] checks the claims about one server.
pub(crate) fn play(server: &mut Server, (chosen, draw): (Move, u64)) -> Outcome {
    server.draw = draw;
    match chosen {
        Move::Wait(time) => {
            server.now += time;
            Outcome::default()
        }
        Move::Poll(peer, limit) => {
            Outcome { request: server.poll_up_to(peer.0, limit), ..Outcome::default() }
        }
        Move::Input(input) => Outcome { effects: server.step(input), ..Outcome::default() },
    }
}
