//! The actor model as it is checked: Stateright's [`ActorModel`], and the record that no actor can see.

use std::cmp::Ordering;
use std::mem;
use std::sync::Arc;

use quorate_spec::property::ClaimSet;
use quorate_spec::property::history::History;
use quorate_spec::{Envelope, Message};
use quorate_testbed::frozen;
use quorate_testbed::rules::guards::Guards;
use quorate_testbed::server::Server;
use stateright::actor::{ActorModel, ActorModelAction, Id, LossyNetwork, Network};
use stateright::{Model, Property};

use super::{ActorAction, ActorState, RaftActor, RaftActors, Timer, node_id, properties};
use crate::server::clocks::Leeway;
use crate::server::intern::Interned;
use crate::state_space::model::SliceModel;
use crate::state_space::slice::{self, Slice};
use crate::state_space::state::{Budget, Net, SampledFutures, State};

/// What no actor can see. Stateright keeps it as the history of a run.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Unseen {
    /// Who led which term, and what was committed.
    pub history: Interned<History>,
    /// What clients and operators may still ask for, and how many restarts are left.
    pub budget: Budget,
    /// How far each clock may still gain on each other one.
    pub clocks: Leeway,
    /// The claims that a step has broken.
    pub broken: ClaimSet,
    /// See [`State::sampled`].
    sampled: SampledFutures,
}

impl Unseen {
    fn of(state: &State) -> Unseen {
        let State { history, budget, clocks, broken, sampled, .. } = *state;
        Unseen { history, budget, clocks, broken, sampled }
    }
}

/// The actor model of a slice.
pub struct Actors {
    /// Actors, network and timers.
    pub stateright: RaftActors,
    /// The rules and parameters, and the reductions.
    pub raft: Arc<SliceModel>,
    /// The actors as they start.
    started: ActorState,
}

impl Actors {
    /// The actor model of a slice under these guards.
    ///
    /// # Panics
    /// If the slice has a feature that the actor model does not have: see [`Slice::fits_actors`].
    #[must_use]
    pub fn new(slice: Slice, guards: Guards) -> Actors {
        assert!(slice.fits_actors(), "the actor model lacks a feature of slice {}", slice.name);
        let raft = Arc::new(SliceModel::new(slice, guards));
        let initial = raft.plain_initial();

        let actor =
            |server: &Interned<Server>| RaftActor { raft: Arc::clone(&raft), first: *server };
        let lossy = match slice.network {
            // A message that never arrives is a lost one. Only a bound on their number needs more.
            slice::NetworkModel::Async => LossyNetwork::No,
            slice::NetworkModel::Pull { .. } => LossyNetwork::Yes,
        };
        let stateright = ActorModel::new((), Unseen::of(&initial))
            .actors(initial.servers.iter().map(actor))
            .init_network(network(&slice, &Net::new()))
            .lossy_network(lossy);

        let started = stateright.init_states().remove(0);
        Actors { stateright, raft, started }
    }

    /// The actor model as traces show it: servers keep their names, and states keep all that servers
    /// know.
    ///
    /// # Panics
    /// As [`Actors::new`].
    #[must_use]
    pub fn plain(slice: Slice, guards: Guards) -> Actors {
        Actors::new(Slice { symmetric: false, forgets: false, renumbers: false, ..slice }, guards)
    }

    /// The initial states, in the order of a run's first number.
    #[must_use]
    pub fn numbered_initials(&self) -> Vec<ActorState> {
        let initial = self.raft.with_released_copies(self.raft.init_states());
        initial.iter().map(|state| self.state(state)).collect()
    }

    /// Converts a state of the actor model into a state of the direct model.
    #[must_use]
    pub fn cluster(&self, state: &ActorState) -> State {
        let envelope = |of: stateright::actor::Envelope<&Message>| {
            let from = node_id(of.src);
            let to = node_id(of.dst);
            Interned::new(Envelope { from, to, message: of.msg.clone() })
        };
        let mut net: Net = state.network.iter_all().map(envelope).collect();
        net.sort_unstable();
        net.dedup();

        let Unseen { history, budget, clocks, broken, sampled } = state.history;
        let servers = state.actor_states.iter().map(|member| member.server).collect();
        State { servers, net, history, budget, clocks, broken, sampled }
    }

    /// Converts a state of the direct model into a state of the actor model.
    #[must_use]
    pub fn state(&self, cluster: &State) -> ActorState {
        self.with(self.started.clone(), cluster)
    }

    /// The state with these servers, messages and record.
    fn with(&self, mut state: ActorState, cluster: &State) -> ActorState {
        for (member, server) in state.actor_states.iter_mut().zip(&cluster.servers) {
            if member.step.is_some() || member.server != *server {
                let member = Arc::make_mut(member);
                member.server = *server;
                member.step = None;
            }
        }

        state.network = network(&self.raft.slice, &cluster.net);
        state.history = Unseen::of(cluster);
        state
    }

    /// The record after the action has advanced its clock or spent its budget. `None` if the slice's
    /// bounds do not allow the action.
    fn allowed(&self, last: &ActorState, action: &ActorAction) -> Option<Unseen> {
        let mut unseen = last.history.clone();
        let ActorModelAction::Timeout(id, timer) = action else { return Some(unseen) };

        let left = match timer {
            Timer::Clock if self.raft.slice.clocks.is_some() => {
                unseen.clocks = unseen.clocks.advance(node_id(*id), self.raft.slice.servers)?;
                return Some(unseen);
            }
            Timer::Send(_) => return self.has_room(last).then_some(unseen),
            Timer::Clock | Timer::Election => return Some(unseen),
            Timer::Command => &mut unseen.budget.commands,
            Timer::Read => &mut unseen.budget.reads,
            Timer::Members => &mut unseen.budget.changes,
            Timer::Restart => &mut unseen.budget.crashes,
        };
        *left = left.checked_sub(1)?;
        Some(unseen)
    }

    /// Whether a request may leave. Answers always leave, and so does what a server sends unasked.
    fn has_room(&self, state: &ActorState) -> bool {
        match self.raft.slice.network {
            slice::NetworkModel::Async => true,
            slice::NetworkModel::Pull { parked } => state.network.len() < parked,
        }
    }
}

impl Model for Actors {
    type State = ActorState;
    type Action = ActorAction;

    fn init_states(&self) -> Vec<ActorState> {
        self.raft.init_states().iter().map(|state| self.state(state)).collect()
    }

    fn actions(&self, state: &ActorState, actions: &mut Vec<ActorAction>) {
        if !self.raft.is_stopped() {
            self.stateright.actions(state, actions);
            sort_messages(actions);
        }
    }

    /// Stateright takes the step. This function then records the step's events and broken claims,
    /// shifts the timestamps of the server's clock, and reduces the state.
    fn next_state(&self, last: &ActorState, action: ActorAction) -> Option<ActorState> {
        let unseen = self.allowed(last, &action)?;
        let mut next = self.stateright.next_state(last, action)?;
        next.history = unseen;

        let mut cluster = self.cluster(&next);
        let steps = next.actor_states.iter().filter_map(|member| member.step);
        for outcome in steps {
            let id = outcome.server.node.id();
            self.raft.store_reaction(&mut cluster, id, outcome);
            if !outcome.moved.is_nothing() {
                // The messages of this step have the new timestamps already.
                let before = self.cluster(last).net;
                cluster.net.retain(|envelope| before.contains(envelope));
                self.raft.move_times(&mut cluster, id, outcome.moved);
                outcome.sent.iter().for_each(|envelope| cluster.add(*envelope));
            }
        }

        // `state_space::reduce` explains the reductions. With actors, they are guarded by
        // `the_reductions_of_the_actor_model_are_exact` and `canonical_names_are_exact_in_the_actor_model`
        // in `model/tests/actors.rs`.
        let next = self.with(next, &self.raft.reduced(cluster));
        if next == *last { None } else { Some(next) }
    }

    fn properties(&self) -> Vec<Property<Self>> {
        properties::properties(&self.raft.slice)
    }

    fn format_action(&self, action: &ActorAction) -> String {
        self.stateright.format_action(action)
    }
}

/// Stateright lists the actions on one link in the order of `Body`'s variants. Saved step numbers need
/// the order that every release has.
fn sort_messages(actions: &mut [ActorAction]) {
    let is_alike = |first: &ActorAction, second: &ActorAction| {
        mem::discriminant(first) == mem::discriminant(second)
            && carried(first).map(|(link, _)| link) == carried(second).map(|(link, _)| link)
    };
    for on_link in actions.chunk_by_mut(is_alike) {
        on_link.sort_by(|first, second| match (carried(first), carried(second)) {
            (Some((_, first)), Some((_, second))) => frozen::order(first, second),
            _ => Ordering::Equal,
        });
    }
}

/// The link and the message of a delivery or a loss.
fn carried(action: &ActorAction) -> Option<([Id; 2], &Message)> {
    match action {
        ActorModelAction::Deliver { src, dst, msg } => Some(([*src, *dst], msg)),
        ActorModelAction::Drop(lost) => Some(([lost.src, lost.dst], &lost.msg)),
        _ => None,
    }
}

/// Stateright's network with these messages under way. Where any number may be, each can arrive more
/// than once.
fn network(slice: &Slice, net: &Net) -> Network<Message> {
    let id = |id: quorate_spec::NodeId| Id::from(id.0 as usize);
    let envelopes = net.iter().map(|envelope| stateright::actor::Envelope {
        src: id(envelope.from),
        dst: id(envelope.to),
        msg: envelope.message.clone(),
    });
    match slice.network {
        slice::NetworkModel::Async => Network::new_unordered_duplicating(envelopes),
        slice::NetworkModel::Pull { .. } => Network::new_unordered_nonduplicating(envelopes),
    }
}
