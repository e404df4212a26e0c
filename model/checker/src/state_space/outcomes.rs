//! Stores the outcome of an operation in a state: in its servers, messages, history and clocks.

use quorate_spec::property::history::{Event, History};
use quorate_spec::property::{Claim, ClaimSet};
use quorate_spec::{Envelope, NodeId};
use quorate_testbed::server::Server;

use crate::server::clocks::TimeShift;
use crate::server::intern::Interned;
use crate::server::{Operation, Pacing, Reaction};
use crate::state_space::action::{Fate, Fates};
use crate::state_space::model::SliceModel;
use crate::state_space::slice::NetworkModel;
use crate::state_space::state::State;

/// What happens in a step that the next state does not show.
#[derive(Default)]
pub(crate) struct StepDetails {
    /// The answers that the network lost. The acting server's own messages are not among them.
    pub(crate) lost: Vec<Interned<Envelope>>,
    /// The answers to reads.
    pub(crate) reads: Vec<Event>,
    /// See [`Reaction::reasons`].
    pub(crate) reasons: Vec<(Claim, String)>,
}

impl SliceModel {
    /// Stores the outcome of an operation of `id` in the state. Then delivers, loses or parks each
    /// message that the operation sent, and each answer, as `fates` says.
    pub(crate) fn put(
        &self,
        state: &mut State,
        id: NodeId,
        outcome: Interned<Reaction>,
        fates: Fates,
    ) -> StepDetails {
        let mut details = StepDetails::default();
        self.put_from(state, id, outcome, fates, &mut 0, &mut details);
        details
    }

    /// The same in the middle of a step, after `sent` messages.
    fn put_from(
        &self,
        state: &mut State,
        id: NodeId,
        outcome: Interned<Reaction>,
        fates: Fates,
        sent: &mut usize,
        details: &mut StepDetails,
    ) {
        self.store_reaction(state, id, outcome);
        self.note_reaction(&outcome, details);
        if !outcome.moved.is_nothing() {
            self.move_times(state, id, outcome.moved);
        }

        let first = *sent;
        *sent += outcome.sent.len();
        for (envelope, position) in outcome.sent.iter().copied().zip(first..) {
            let Envelope { from, to, .. } = *envelope;
            let fate = match self.slice.network {
                NetworkModel::Async => Fate::Parked,
                NetworkModel::Pull { .. } => fates.of(position),
            };
            match fate {
                Fate::Parked => state.add(envelope),
                Fate::Arrives if state.budget.is_open(from, to) => {
                    let answer = self.act(state, to, Operation::Receive(envelope));
                    self.put_from(state, to, answer, fates, sent, details);
                }
                Fate::Lost if first > 0 => details.lost.push(envelope),
                Fate::Arrives | Fate::Lost => {}
            }
        }
    }

    /// Keeps the parts of a reaction that the next state does not show.
    fn note_reaction(&self, outcome: &Reaction, details: &mut StepDetails) {
        let reads = outcome.events.iter().filter(|it| matches!(it, Event::ReadAnswered { .. }));
        details.reads.extend(reads.cloned());
        details.reasons.extend_from_slice(&outcome.reasons);

        if let Some(recorded) = &self.recorded {
            let mut recorded = recorded.lock().expect("no thread panics here");
            recorded.extend(outcome.events.iter().cloned());
        }
    }

    /// Stores the outcome of an operation of this server, and records its events in the history.
    pub(crate) fn store_reaction(
        &self,
        state: &mut State,
        id: NodeId,
        outcome: Interned<Reaction>,
    ) {
        state.servers[id.0 as usize] = outcome.server;
        state.broken = state.broken.union(outcome.broken);
        if !outcome.events.is_empty() {
            let (history, broken) = SliceModel::observed(state.history, &outcome.events);
            state.history = history;
            state.broken = state.broken.union(broken);
        }
    }

    /// The history with these events, and the claims that they violate.
    pub(crate) fn observed(
        history: Interned<History>,
        events: &[Event],
    ) -> (Interned<History>, ClaimSet) {
        let mut history = (*history).clone();
        let mut broken = ClaimSet::NONE;
        for event in events {
            broken = broken.union(history.observe(event));
        }
        (Interned::new(history), broken)
    }

    /// Shifts all timestamps of this server's clock, in messages under way and in messages held
    /// back by other servers.
    pub(crate) fn move_times(&self, state: &mut State, id: NodeId, by: TimeShift) {
        state.net.iter_mut().for_each(|envelope| *envelope = self.moved(*envelope, id, by));
        state.sort_net();

        for server in &mut state.servers {
            if server.node.id() != id && server.gate.held().next().is_some() {
                *server = self.with_peer_clock(*server, id, by);
            }
        }
    }

    /// The message after this server's timestamps have moved. A request carries its sender's
    /// timestamps, and the reply repeats them.
    pub(crate) fn moved(
        &self,
        envelope: Interned<Envelope>,
        id: NodeId,
        by: TimeShift,
    ) -> Interned<Envelope> {
        let is_request = envelope.message.body.kind().is_request();
        let clock_owner = if is_request { envelope.from } else { envelope.to };
        if id != clock_owner {
            return envelope;
        }

        let mut moved = (*envelope).clone();
        by.apply(self.machine.timed(), &mut moved.message);
        Interned::new(moved)
    }

    /// The server after the clock of a peer has moved.
    pub(crate) fn with_peer_clock(
        &self,
        server: Interned<Server>,
        peer: NodeId,
        by: TimeShift,
    ) -> Interned<Server> {
        self.perform(server, Operation::PeerClock(peer, by), Pacing::LAZY).server
    }
}
