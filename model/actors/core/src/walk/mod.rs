//! Seeded random walks through the same model, for bounds that no search could exhaust.
//!
//! Steps that are drawn evenly seldom finish an election. So a walk lets one server act for a while, and
//! mostly lets its requests be answered. Most walks go on from a rare situation of an earlier one.

mod dice;
mod situations;
mod starts;
mod step;

use foldhash::HashSet;
use quorate_spec::{NodeId, RoleName};
use quorate_testbed::draws::Draws;
use stateright::Model;
use stateright::actor::ActorModelAction::{Deliver, Drop, Timeout};
use stateright::actor::{Envelope, LossyNetwork};

use crate::actor::{actor_id, node_id};
use crate::search::Coverage;
use crate::{Action, Group, Msg, RaftModel, Server, State, Timer, servers_of};
use dice::Dice;
use situations::situations;
use starts::{Place, Starts};
pub use step::step_into;

/// How many steps a walk adds to the run that it continues.
const LENGTH: usize = 20;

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
    (|walker, _, _| walker.fire_anywhere(walker.model.cfg.crash_timer()), 6, 2),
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
    /// The most steps from the first state to a visited one.
    pub(crate) longest: usize,
    pub(crate) coverage: Option<Coverage>,
    /// The run to the state at which the visitor stopped.
    pub(crate) run: Option<Vec<Action>>,
}

/// Walks until the scenario's steps are used up, or until `stops_at` accepts a state. Each step
/// counts in `coverage`, if there is one.
pub(crate) fn sample(
    model: &RaftModel,
    seed: u64,
    coverage: Option<Coverage>,
    stops_at: &mut dyn FnMut(&State) -> bool,
) -> Sample {
    let sample = Sample { walks: 0, steps: 0, longest: 0, coverage, run: None };

    let first = Place::first(model.init_states().remove(0));
    if stops_at(&first.state) {
        return Sample { run: Some(Vec::new()), ..sample };
    }

    // Without a first step, the walks would never use up their steps.
    let next_states = model.next_states(&first.state);
    if !next_states.iter().any(|next| Model::within_boundary(model, next)) {
        return sample;
    }

    let mut timers = Vec::new();
    for set in &first.state.timers_set {
        timers.push(set.iter().copied().collect());
    }

    let mut walker = Walker {
        model,
        stops_at,
        dice: Dice(Draws(seed)),
        haste: 0,
        stalled: None,
        timers,
        here: first.clone(),
        before: first.state.clone(),
        situations: Vec::new(),
        starts: Starts::new(first),
        sample,
    };

    while walker.sample.steps < model.cfg.steps && walker.sample.run.is_none() {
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
    /// In this walk, this server's disk finishes a write only when a move chooses that.
    stalled: Option<NodeId>,
    /// The timers of each server, which always stay set.
    timers: Vec<HashSet<Timer>>,
    here: Place,
    /// After a step, the state before it. The next step is written over it.
    before: State,
    /// The situations of the present state.
    situations: Vec<u64>,
    starts: Starts,
    sample: Sample,
}

impl Walker<'_> {
    /// One walk, with a start and weights of its own.
    fn walk(&mut self) {
        self.sample.walks += 1;
        self.here = self.starts.draw(&mut self.dice);
        self.haste = 4 << self.dice.below(4);
        self.stalled = if self.dice.one_in(3) { Some(self.any_server()) } else { None };
        let moves = self.draw_moves();

        // Some moves are impossible, so `LENGTH` also limits the attempts.
        let end = self.here.depth + LENGTH;
        for _ in 0..LENGTH {
            let (id, peers) = self.cast();
            for _ in 0..=self.dice.below(16) {
                if self.here.depth >= end {
                    return;
                }

                let is_nearly_full = self.here.state.network.len() + 4 > self.model.cfg.in_flight;
                if is_nearly_full {
                    self.drop_any();
                }

                let peer = self.dice.pick(&peers);
                let make_move = self.dice.pick(&moves);
                make_move(self, id, peer);
            }
        }
    }

    /// The moves of one walk, each as often as its weight says.
    fn draw_moves(&mut self) -> Vec<Move> {
        let mut moves = Vec::new();
        for (make_move, usual_weight, share) in MOVES {
            let happens = self.dice.below(4) < share;
            let weight = usual_weight << self.dice.below(3);
            if happens {
                moves.resize(moves.len() + weight, make_move);
            }
        }
        moves
    }

    /// A server that acts for a while, and the peers that it reaches meanwhile.
    fn cast(&mut self) -> (NodeId, Vec<NodeId>) {
        let nodes = servers_of(&self.here.state).map(|server| &server.node);
        let busy = nodes.filter(|node| node.role().name() != RoleName::Follower);
        let busy = Vec::from_iter(busy.map(|node| node.id()));

        let is_any = busy.is_empty() || self.dice.one_in(2);
        let id = if is_any { self.any_server() } else { self.dice.pick(&busy) };

        let mut peers = Vec::from_iter(self.model.cfg.peers_of(id));
        if peers.is_empty() {
            // The model offers no move from a server to itself, so only the other moves remain.
            peers.push(id);
        }

        for _ in 0..peers.len() / 2 {
            if !self.dice.one_in(3) {
                peers.remove(self.dice.below(peers.len()));
            }
        }
        (id, peers)
    }

    fn campaign(&mut self, id: NodeId) {
        if self.server(id).node.campaign().is_none() || self.dice.one_in(4) {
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
        let scenario = &self.model.cfg;
        let clocks = self.model.actors.len();
        let timeout = (scenario.params.election_timeout.0 / scenario.tick.0.max(1)) as usize;

        let long_wait = 1 + self.dice.below(clocks * (timeout + 1));
        let ticks = self.dice.pick(&[clocks, long_wait]).min(scenario.ticks as usize);

        for _ in 0..ticks {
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
    fn follow(&mut self, mut id: NodeId, action: Action) {
        if !self.take(id, action) {
            return;
        }

        let old = self.before.network.iter_deliverable();
        let old = Vec::from_iter(old.map(|it| it.to_cloned_msg()));
        let is_new = |it: &Envelope<&Msg>| {
            old.iter().all(|old| (old.src, old.dst, &old.msg) != (it.src, it.dst, it.msg))
        };

        while !self.dice.one_in(self.haste) {
            let action = if !self.server(id).writes.is_empty() && self.stalled != Some(id) {
                Timeout(actor_id(id), Timer::Sync)
            } else if let Some(Envelope { src, dst, msg }) = self.any_message(is_new) {
                id = node_id(dst);
                Deliver { src, dst, msg }
            } else {
                return;
            };

            if !self.take(id, action) {
                return;
            }
        }
    }

    /// Takes this server's action, if the model allows it.
    fn take(&mut self, id: NodeId, action: Action) -> bool {
        if self.sample.run.is_some() || !self.is_offered(&action) {
            return false;
        }
        let next = &mut self.before;
        if !step_into(self.model, &self.here.state, &action, next) {
            return false;
        }
        if let Some(coverage) = &mut self.sample.coverage {
            coverage.count(self.model, &self.here.state, &action, next);
        }
        if !Model::within_boundary(self.model, next) {
            return false;
        }

        self.here.advance(action, next);
        self.sample.steps += 1;
        self.sample.longest = self.sample.longest.max(self.here.depth);

        if (self.stops_at)(&self.here.state) {
            self.sample.run = Some(self.here.run());
        }
        situations(&self.here.state, id, &mut self.situations);
        for situation in &self.situations {
            self.starts.visit(*situation, &self.here);
        }
        true
    }

    /// A step also takes actions that the model lacks. Asking the model for all
    /// its actions would cost more than the step.
    fn is_offered(&self, action: &Action) -> bool {
        match action {
            Timeout(id, timer) => self.timers[usize::from(*id)].contains(timer),
            Drop(_) => self.model.lossy_network == LossyNetwork::Yes,
            // A walk delivers only messages that are in flight.
            _ => true,
        }
    }

    fn any_message(&mut self, fits: impl Fn(&Envelope<&Msg>) -> bool) -> Option<Envelope<Msg>> {
        let mut all = Vec::from_iter(self.here.state.network.iter_deliverable().filter(fits));
        if all.is_empty() {
            return None;
        }

        // The network's own order differs between machines.
        all.sort_unstable();
        Some(self.dice.pick(&all).to_cloned_msg())
    }

    fn any_server(&mut self) -> NodeId {
        NodeId(self.dice.below(self.model.actors.len()) as u64)
    }

    fn server(&self, id: NodeId) -> &Server {
        &self.here.state.actor_states[id.0 as usize]
    }
}
