//! Seeded random walks through the same model, for bounds that no search could exhaust.
//!
//! Steps that are drawn evenly seldom finish an election. So a walk lets one server act for a while, and
//! mostly lets its requests be answered. Most walks go on from a rare situation of an earlier one.

mod situations;

use std::collections::HashMap;
use std::iter::successors;
use std::rc::Rc;

use quorate_spec::{NodeId, RoleName};
use stateright::Model;
use stateright::actor::ActorModelAction::{Deliver, Drop, Timeout};
use stateright::actor::Envelope;

use crate::actor::{actor_id, node_id};
use crate::{Action, Group, Msg, RaftModel, Server, State, Timer, servers_of};
use situations::situations;

/// How many steps a walk adds to the run that it continues.
const LENGTH: usize = 20;
/// Up to this many steps, a later run to a situation sometimes replaces a shorter one.
const DEPTH: usize = 150;

/// Makes a move of this server towards this peer.
type Move = fn(&mut Walker, NodeId, NodeId);

/// Each move, its usual weight, and in how many of four walks it happens.
const MOVES: [(Move, usize, usize); 16] = [
    (|walker, id, peer| walker.fire(id, Timer::Send(peer)), 60, 4),
    (|walker, id, peer| walker.fire(id, Timer::SendOne(peer)), 60, 2),
    (|walker, id, peer| walker.fire(id, Timer::SendTwice(peer)), 10, 1),
    (|walker, id, _| walker.fire(id, Timer::Deadline), 8, 4),
    (|walker, id, _| walker.campaign(id), 16, 4),
    (|walker, _, _| walker.wait(), 12, 4),
    (|walker, _, _| walker.deliver_any(), 10, 3),
    (|walker, _, _| walker.drop_any(), 4, 2),
    (|walker, _, _| walker.fire_anywhere(Timer::Sync), 4, 4),
    (|walker, _, _| walker.fire_anywhere(Timer::Crash), 6, 2),
    (|walker, _, _| walker.fire_anywhere(Timer::Snapshot), 10, 1),
    (|walker, id, peer| walker.fire(id, Timer::GiveUp(peer)), 12, 3),
    (|walker, id, _| walker.fire(id, Timer::Write), 16, 2),
    (|walker, id, _| walker.read_anywhere(id), 16, 2),
    (|walker, id, peer| walker.fire(id, Timer::Transfer(peer)), 8, 1),
    (|walker, id, _| walker.change_members(id), 6, 2),
];

/// What the walks have done.
pub(crate) struct Sample {
    pub(crate) walks: usize,
    pub(crate) steps: usize,
    /// The run to the state at which the visitor stopped.
    pub(crate) run: Option<Vec<Action>>,
}

/// Walks until the scenario's steps are used up, or until `stops_at` accepts a state.
pub(crate) fn sample(
    model: &RaftModel,
    seed: u64,
    stops_at: &mut dyn FnMut(&State) -> bool,
) -> Sample {
    let first = Rc::new(Place { state: model.init_states().remove(0), depth: 0, trail: None });
    let mut walker = Walker {
        model,
        stops_at,
        dice: Dice(seed),
        haste: 0,
        here: first.clone(),
        situations: HashMap::new(),
        starts: vec![(0, first.clone())],
        sample: Sample { walks: 0, steps: 0, run: None },
    };
    while walker.sample.steps < model.cfg.steps && walker.sample.run.is_none() {
        let drawn = [(); 3].map(|()| &walker.starts[walker.dice.below(walker.starts.len())]);
        let rare = drawn.into_iter().min_by_key(|(visits, _)| visits).map(|(_, place)| place);
        walker.here = rare.filter(|_| walker.dice.below(20) > 0).unwrap_or(&first).clone();
        walker.walk();
    }
    walker.sample
}

struct Walker<'a> {
    model: &'a RaftModel,
    stops_at: &'a mut dyn FnMut(&State) -> bool,
    dice: Dice,
    /// In this walk, a write or a message is left waiting once in so many times.
    haste: usize,
    here: Rc<Place>,
    /// The position of each situation in `starts`.
    situations: HashMap<u64, usize>,
    /// How often each situation has occurred, and a short run to it.
    starts: Vec<(usize, Rc<Place>)>,
    sample: Sample,
}

/// A state, with the run that reaches it.
struct Place {
    state: State,
    depth: usize,
    trail: Option<Rc<Trail>>,
}

/// The last action of a run, and the run before it.
struct Trail(Action, Option<Rc<Trail>>);

impl Walker<'_> {
    /// One walk, with weights of its own.
    fn walk(&mut self) {
        self.sample.walks += 1;
        self.haste = 4 << self.dice.below(4);
        let mut moves = Vec::new();
        for (step, weight, share) in MOVES {
            let happens = self.dice.below(4) < share;
            moves.resize(moves.len() + usize::from(happens) * (weight << self.dice.below(3)), step);
        }
        let end = self.here.depth + LENGTH;
        // Some moves are impossible, so this also counts the attempts.
        for _ in 0..LENGTH {
            let (id, peers) = self.cast();
            for _ in 0..=self.dice.below(16) {
                if self.here.depth >= end {
                    return;
                }
                if self.here.state.network.len() + 4 > self.model.cfg.in_flight {
                    self.drop_any();
                }
                let peer = self.dice.pick(&peers);
                self.dice.pick(&moves)(self, id, peer);
            }
        }
    }

    /// A server that acts for a while, and the peers that it reaches meanwhile.
    fn cast(&mut self) -> (NodeId, Vec<NodeId>) {
        let busy =
            servers_of(&self.here.state).filter(|s| s.node.role().name() != RoleName::Follower);
        let busy = Vec::from_iter(busy.map(|s| s.node.id()));
        let is_any = busy.is_empty() || self.dice.below(2) == 0;
        let id = if is_any { self.any_server() } else { self.dice.pick(&busy) };
        let mut peers = Vec::from_iter(self.model.cfg.servers.ids().filter(|peer| *peer != id));
        for _ in 0..peers.len() / 2 {
            if self.dice.below(3) > 0 {
                peers.remove(self.dice.below(peers.len()));
            }
        }
        (id, peers)
    }

    fn campaign(&mut self, id: NodeId) {
        if self.server(id).node.campaign().is_none() || self.dice.below(4) == 0 {
            self.fire(id, Timer::Campaign);
        }
    }

    fn change_members(&mut self, id: NodeId) {
        let servers = self.model.cfg.servers;
        let voters = Group(1 + self.dice.below(servers.0.into()) as u8);
        let learners = self.dice.pick(&[Group(0), servers.without(voters)]);
        self.fire(id, Timer::ChangeMembers(voters, learners));
    }

    fn read_anywhere(&mut self, id: NodeId) {
        let reader = self.any_server();
        self.fire(id, Timer::Read(reader));
    }

    /// Lets one tick pass on every clock, or up to an election timeout and a tick.
    fn wait(&mut self) {
        let count = self.model.actors.len();
        let timeout = (self.model.cfg.params.election_timeout.0 / self.model.cfg.tick.0) as usize;
        let long = 1 + self.dice.below(count * (timeout + 1));
        for _ in 0..self.dice.pick(&[count, long]).min(self.model.cfg.ticks as usize) {
            let earliest = servers_of(&self.here.state).map(|s| s.now).min();
            let behind = servers_of(&self.here.state).filter(|s| Some(s.now) == earliest);
            let id = self.dice.pick(&Vec::from_iter(behind.map(|s| s.node.id())));
            self.take(id, Timeout(actor_id(id), Timer::Clock));
        }
    }

    fn deliver_any(&mut self) {
        if let Some(Envelope { src, dst, msg }) = self.any_message(|_| true) {
            self.follow(node_id(dst), Deliver { src, dst, msg });
        }
    }

    fn drop_any(&mut self) {
        if let Some(envelope) = self.any_message(|_| true) {
            self.take(node_id(envelope.dst), Drop(envelope));
        }
    }

    fn fire_anywhere(&mut self, timer: Timer) {
        let id = self.any_server();
        self.fire(id, timer);
    }

    fn fire(&mut self, id: NodeId, timer: Timer) {
        self.follow(id, Timeout(actor_id(id), timer));
    }

    /// Takes this server's action, and mostly also the writes and deliveries that follow from it.
    fn follow(&mut self, mut id: NodeId, mut action: Action) {
        let before = self.here.clone();
        let is_new =
            |it: &Envelope<&Msg>| before.state.network.iter_deliverable().all(|old| old != *it);
        while self.take(id, action) && self.dice.below(self.haste) > 0 {
            if !self.server(id).writes.is_empty() {
                action = Timeout(actor_id(id), Timer::Sync);
            } else if let Some(Envelope { src, dst, msg }) = self.any_message(is_new) {
                id = node_id(dst);
                action = Deliver { src, dst, msg };
            } else {
                return;
            }
        }
    }

    /// Takes this server's action, if the model allows it.
    fn take(&mut self, id: NodeId, action: Action) -> bool {
        let model = self.model;
        let next = model.next_state(&self.here.state, action.clone());
        let is_open =
            |state: &State| self.sample.run.is_none() && Model::within_boundary(model, state);
        let Some(state) = next.filter(is_open) else { return false };
        let trail = Some(Rc::new(Trail(action, self.here.trail.clone())));
        self.here = Rc::new(Place { state, depth: self.here.depth + 1, trail });
        self.sample.steps += 1;

        let Place { state, depth, trail } = &*self.here;
        if (self.stops_at)(state) {
            let backwards = Vec::from_iter(successors(trail.as_deref(), |it| it.1.as_deref()));
            self.sample.run = Some(backwards.iter().rev().map(|it| it.0.clone()).collect());
        }
        for situation in situations(state, id) {
            let position = *self.situations.entry(situation).or_insert(self.starts.len());
            if position == self.starts.len() {
                self.starts.push((0, self.here.clone()));
            }
            let (visits, start) = &mut self.starts[position];
            *visits += 1;
            if *depth < start.depth || (visits.is_power_of_two() && *depth < DEPTH) {
                *start = self.here.clone();
            }
        }
        true
    }

    fn any_message(&mut self, fits: impl Fn(&Envelope<&Msg>) -> bool) -> Option<Envelope<Msg>> {
        let mut all = Vec::from_iter(self.here.state.network.iter_deliverable().filter(fits));
        // The network's own order differs between machines.
        all.sort_unstable();
        (!all.is_empty()).then(|| self.dice.pick(&all).to_cloned_msg())
    }

    fn any_server(&mut self) -> NodeId {
        NodeId(self.dice.below(self.model.actors.len()) as u64)
    }

    fn server(&self, id: NodeId) -> &Server {
        &self.here.state.actor_states[id.0 as usize]
    }
}

/// The generator SplitMix64.
struct Dice(u64);

impl Dice {
    fn below(&mut self, count: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ self.0 >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ mixed >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
        ((mixed ^ mixed >> 31) % count as u64) as usize
    }

    fn pick<T: Copy>(&mut self, items: &[T]) -> T {
        items[self.below(items.len())]
    }
}
