//! Small actors whose steps are drawn from a seed.

use std::borrow::Cow;
use std::collections::HashSet;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash};
use std::sync::{Arc, Mutex};

use stateright::actor::{
    Actor, ActorModel, ActorModelState, Id, LossyNetwork, Network, Out, model_timeout,
};

use crate::Guide;

pub(super) type RandomModel = ActorModel<RandomActor, Setup>;
pub(super) type State = ActorModelState<RandomActor>;

/// A number below `bound`, which depends only on the cause.
pub(super) fn draw(cause: impl Hash, bound: usize) -> usize {
    (BuildHasherDefault::<DefaultHasher>::new().hash_one(cause) % bound as u64) as usize
}

#[derive(Clone, Copy)]
pub(super) struct RandomActor {
    seed: u64,
    servers: usize,
    states: usize,
    has_links_to_self: bool,
}

/// Stateright hashes sets of timers without their length. So each timer names its server.
type Timer = (Id, usize);

#[derive(Clone)]
pub(super) struct Setup {
    actor: RandomActor,
    pub(super) room: usize,
    /// How many servers may have an odd state.
    most_odd: usize,
    /// The states that a condition has seen.
    pub(super) seen: Arc<Mutex<HashSet<State>>>,
    /// The state that the witnesses look for.
    pub(super) target: Option<State>,
}

pub(super) fn model(seed: u64) -> RandomModel {
    let servers = [1, 2, 2, 2, 3][draw((seed, "servers"), 5)];
    let is_small = servers < 3;
    let actor = RandomActor {
        seed,
        servers,
        states: if is_small { 3 + draw((seed, "states"), 4) } else { 3 },
        has_links_to_self: is_small && draw((seed, "self"), 3) == 0,
    };
    let setup = Setup {
        actor,
        room: if is_small { 1 + draw((seed, "room"), 2) } else { 1 },
        most_odd: 1 + draw((seed, "odd"), servers),
        seen: Arc::default(),
        target: None,
    };

    let network = match draw((seed, "duplicates"), 2) {
        0 => Network::new_unordered_nonduplicating([]),
        _ => Network::new_unordered_duplicating([]),
    };
    ActorModel::new(setup, ())
        .actors(vec![actor; servers])
        .init_network(network)
        .lossy_network([LossyNetwork::Yes, LossyNetwork::No][draw((seed, "losses"), 2)])
        .within_boundary(|setup, state| {
            setup.allows(&Vec::from_iter(state.actor_states.iter().map(|it| &**it)))
        })
}

impl RandomActor {
    fn react(&self, id: Id, state: &mut Cow<usize>, event: impl Hash, out: &mut Out<Self>) {
        let before = **state;
        let choose = |what: &str, bound| draw((self.seed, id, before, &event, what), bound);

        if choose("changes", 3) > 0 {
            *state.to_mut() = choose("state", self.states + 1);
        }
        match choose("timer", 8) {
            0 => out.set_timer((id, 1), model_timeout()),
            1 => out.cancel_timer((id, 1)),
            _ => {}
        }
        self.send(id, (before, &event), out);
    }

    fn send(&self, id: Id, cause: impl Hash, out: &mut Out<Self>) {
        let mut peers = Vec::from_iter((0..self.servers).map(Id::from));
        peers.retain(|peer| *peer != id || self.has_links_to_self);
        if peers.is_empty() {
            return;
        }

        let count = [0, 0, 0, 1, 1, 1, 2][draw((self.seed, id, &cause), 7)];
        let kinds = if self.servers < 3 { 3 } else { 2 };
        for position in 0..count {
            let choose = |what: &str, bound| draw((self.seed, id, &cause, position, what), bound);
            out.send(peers[choose("receiver", peers.len())], choose("message", kinds));
        }
    }
}

impl Actor for RandomActor {
    type Msg = usize;
    type State = usize;
    type Timer = Timer;
    type Random = ();
    type Storage = ();

    fn on_start(&self, id: Id, _: &Option<()>, out: &mut Out<Self>) -> usize {
        out.set_timer((id, 0), model_timeout());
        self.send(id, "start", out);
        0
    }

    fn on_msg(&self, id: Id, state: &mut Cow<usize>, from: Id, msg: usize, out: &mut Out<Self>) {
        self.react(id, state, (from, msg), out);
    }

    fn on_timeout(&self, id: Id, state: &mut Cow<usize>, timer: &Timer, out: &mut Out<Self>) {
        if timer.1 == 0 {
            out.set_timer(*timer, model_timeout());
        }
        self.react(id, state, ("timer", timer), out);
    }
}

impl Guide<RandomActor> for Setup {
    type Summary = usize;
    type Outline = usize;

    fn allows(&self, servers: &[&usize]) -> bool {
        servers.iter().all(|it| **it < self.actor.states)
            && servers.iter().map(|it| self.summary(it)).sum::<usize>() <= self.most_odd
    }

    fn summary(&self, server: &usize) -> usize {
        server % 2
    }

    fn outline(&self, server: &usize) -> usize {
        server / 2
    }

    fn has_links_to_self(&self) -> bool {
        self.actor.has_links_to_self
    }

    fn order(&self, servers: usize) -> Vec<usize> {
        let mut order = Vec::from_iter(0..servers);
        order.sort_by_key(|server| draw((self.actor.seed, "order", server), 100));
        order
    }

    fn rank(&self, server: &usize) -> u128 {
        draw((self.actor.seed, "rank", server), 3) as u128
    }
}
