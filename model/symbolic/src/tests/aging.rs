//! Small random actors that go through phases, and mostly ignore the messages of earlier phases.
//!
//! Their guide guesses that they always do, so some of its merges are right, and some are wrong.

use std::borrow::Cow;
use std::collections::HashSet;
use std::hash::Hash;
use std::sync::{Arc, Mutex};

use stateright::actor::{Actor, ActorModel, Envelope, Id, Network, Out, model_timeout};

use super::random::draw;
use crate::{Guide, Merge};

pub(super) type AgingModel = ActorModel<AgingActor, Setup>;

const LAST_PHASE: usize = 2;

/// The state of a server, or a message.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub(super) struct Dated {
    pub(super) phase: usize,
    pub(super) detail: usize,
}

#[derive(Clone, Copy)]
pub(super) struct AgingActor {
    pub(super) seed: u64,
    servers: usize,
    /// Whether it sometimes breaks a rule that the guide relies on.
    pub(super) is_erratic: bool,
}

#[derive(Clone)]
pub(super) struct Setup {
    pub(super) actor: AgingActor,
    /// The most that the phases of two servers may differ.
    widest_gap: usize,
    /// The combinations of servers that a condition has seen, and how often it was called.
    pub(super) seen: Arc<Mutex<(HashSet<Vec<Dated>>, usize)>>,
    /// The servers and the message that the witnesses look for.
    pub(super) target: (Vec<Dated>, Option<Envelope<Dated>>),
}

pub(super) fn model(seed: u64) -> AgingModel {
    let servers = [2, 2, 3][draw((seed, "servers"), 3)];
    let actor = AgingActor { seed, servers, is_erratic: draw((seed, "erratic"), 2) == 0 };
    let widest_gap = 1 + draw((seed, "gap"), LAST_PHASE);

    ActorModel::new(
        Setup { actor, widest_gap, seen: Arc::default(), target: (Vec::new(), None) },
        (),
    )
    .actors(vec![actor; servers])
    .init_network(Network::new_unordered_duplicating([]))
    .within_boundary(|setup, state| {
        setup.allows(&Vec::from_iter(state.actor_states.iter().map(|it| &**it)))
    })
}

impl AgingActor {
    fn react(&self, id: Id, state: &mut Cow<Dated>, cause: impl Hash, out: &mut Out<Self>) {
        let before = **state;
        let choose = |what: &str, bound| draw((self.seed, id, before, &cause, what), bound);

        let phase = match choose("phase", 12) {
            0 if self.is_erratic => before.phase.saturating_sub(choose("back", 4) / 3),
            0..3 => before.phase + 1,
            _ => before.phase,
        };
        let detail = if choose("changes", 2) == 0 { choose("detail", 4) } else { before.detail };
        *state.to_mut() = Dated { phase, detail };

        if choose("sends", self.servers + 1) == 0 {
            let peer = (usize::from(id) + 1 + choose("peer", self.servers - 1)) % self.servers;
            out.send(peer.into(), Dated { phase, detail: choose("message", 2) });
        }
    }
}

impl Actor for AgingActor {
    type Msg = Dated;
    type State = Dated;
    /// Stateright hashes sets of timers without their length. So each timer names its server.
    type Timer = (Id, usize);
    type Random = ();
    type Storage = ();

    fn on_start(&self, id: Id, _: &Option<()>, out: &mut Out<Self>) -> Dated {
        out.set_timer((id, 0), model_timeout());
        out.set_timer((id, 1), model_timeout());
        Dated { phase: 0, detail: 0 }
    }

    fn on_msg(&self, id: Id, state: &mut Cow<Dated>, from: Id, msg: Dated, out: &mut Out<Self>) {
        let is_exception = self.is_erratic && draw((self.seed, id, **state, msg), 8) == 0;

        if msg.phase >= state.phase || is_exception {
            self.react(id, state, (from, msg), out);
        } else if msg.detail == 1 {
            self.react(id, state, "an old request", out);
        }
    }

    fn on_timeout(&self, id: Id, state: &mut Cow<Dated>, timer: &Self::Timer, out: &mut Out<Self>) {
        out.set_timer(*timer, model_timeout());
        self.react(id, state, timer.1, out);
    }
}

impl Guide<AgingActor> for Setup {
    /// The phase, if the bounds compare it.
    type Summary = Option<usize>;
    type Outline = Dated;

    fn allows(&self, servers: &[&Dated]) -> bool {
        let phases = || servers.iter().map(|it| it.phase);
        phases().all(|a| a <= LAST_PHASE && phases().all(|b| a <= b + self.widest_gap))
    }

    fn summary(&self, server: &Dated) -> Option<usize> {
        (self.widest_gap < LAST_PHASE).then_some(server.phase)
    }

    fn outline(&self, server: &Dated) -> Dated {
        Dated { detail: server.detail / 2, ..*server }
    }

    fn rank(&self, server: &Dated) -> u128 {
        draw((self.actor.seed, "rank", server), 3) as u128
    }

    fn milestones(&self, server: &Dated) -> u64 {
        (1 << server.phase) - 1
    }

    fn merges(&self, message: &Envelope<Dated>) -> Vec<Merge<Dated>> {
        let src = Id::from(usize::from(message.dst == Id::from(0)));
        let oldest = Envelope { src, dst: message.dst, msg: Dated { phase: 0, detail: 1 } };

        let needs = vec![(message.dst.into(), 1 << message.msg.phase)];
        vec![Merge { needs, stand_in: (message.msg.detail == 1).then_some(oldest) }]
    }
}
