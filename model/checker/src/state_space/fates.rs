//! Lists what the network can do to the messages of one step.
//!
//! Each message of the acting server arrives at once, is lost, or is parked. A message that arrives may
//! cause answers, and each answer arrives or is lost too. Its loss is an action only if its arrival would
//! change something. An answer is delayed by parking its cause, whose delivery is a step of its own.

use std::collections::HashSet;

use quorate_spec::{Envelope, NodeId};
use smallvec::SmallVec;

use crate::server::intern::Interned;
use crate::server::{Operation, Reaction};
use crate::state_space::action::{Action, Fate, Fates};
use crate::state_space::model::SliceModel;
use crate::state_space::slice::NetworkModel;
use crate::state_space::state::State;

/// A step of which some messages have met their fates.
#[derive(Clone)]
struct PartialStep {
    state: State,
    /// The other messages with their positions, the next one last.
    waiting: SmallVec<[(Interned<Envelope>, usize); 4]>,
    /// The number of messages so far.
    sent: usize,
    fates: Fates,
    /// How many more messages may be parked.
    room: usize,
}

/// The choices that are left to make in a step, and the actions that they lead to.
struct Choices<'a> {
    action: Action,
    /// The first position whose message may still be lost.
    losable: usize,
    /// The first position whose message may not be parked any more.
    parkable: usize,
    /// The partial steps so far, if equal ones are merged.
    seen: Option<HashSet<(State, Vec<Interned<Envelope>>)>>,
    actions: &'a mut Vec<Action>,
}

impl SliceModel {
    /// Adds the action, in which a server performs this operation, once for each combination of fates.
    pub(super) fn with_fates(
        &self,
        state: &State,
        action: Action,
        (id, operation): (NodeId, Operation),
        actions: &mut Vec<Action>,
    ) {
        let NetworkModel::Pull { parked } = self.slice.network else { return actions.push(action) };
        let outcome = self.act(state, id, operation);
        let (sent, delivered) = (outcome.sent.len(), matches!(action, Action::Deliver(..)));
        let room = parked + usize::from(delivered) - state.net.len().min(parked);
        let is_few = sent <= Fates::MOST_COMBINED;
        if sent == 0 || is_few && !self.slice.delivers_at_once() {
            let all = self.possible_fates(&outcome.sent, room);
            return actions.extend(all.map(|fates| action.with(fates)));
        }
        let (state, waiting, fates) = (state.clone(), SmallVec::new(), Fates::ON_THEIR_WAY);
        let mut step = PartialStep { state, waiting, sent: 0, fates, room };
        self.extend(&mut step, outcome);
        if !is_few {
            let seen = Some(HashSet::new());
            return self
                .choose(step, &mut Choices { action, losable: 0, parkable: sent, seen, actions });
        }
        let losable = action.combined_losses(sent);
        let mut choices = Choices { action, losable, parkable: 0, seen: None, actions };
        for fates in self.possible_fates(&outcome.sent, room) {
            if !fates.loses_from(losable) {
                self.choose(PartialStep { fates, ..step.clone() }, &mut choices);
            }
        }
    }

    /// The possible fates of the acting server's messages, if this many may be parked.
    pub(crate) fn possible_fates<'a>(
        &'a self,
        sent: &'a [Interned<Envelope>],
        room: usize,
    ) -> impl Iterator<Item = Fates> + 'a {
        let at_once = self.slice.delivers_at_once();
        Fates::all(sent.len()).filter(move |fates| {
            // Between actors only requests wait for room.
            (fates.parked(sent.len()) <= room || !at_once)
                && sent.iter().enumerate().all(|(at, envelope)| match fates.of(at) {
                    Fate::Arrives => at_once,
                    Fate::Lost => true,
                    Fate::Parked => self.may_be_late(*envelope),
                })
        })
    }

    /// Adds an action for each way in which the step can end.
    fn choose(&self, mut step: PartialStep, choices: &mut Choices<'_>) {
        let at_once = self.slice.delivers_at_once();
        loop {
            let key = || (step.state.clone(), step.waiting.iter().map(|(it, _)| *it).collect());
            if choices.seen.as_mut().is_some_and(|seen| !seen.insert(key())) {
                return;
            }
            let Some((envelope, at)) = step.waiting.pop() else {
                return choices.actions.push(choices.action.with(step.fates));
            };
            if at < choices.parkable && (step.room > 0 || !at_once) && self.may_be_late(envelope) {
                let (fates, room) = (step.fates.and(at, Fate::Parked), step.room.saturating_sub(1));
                let mut parked = PartialStep { fates, room, ..step.clone() };
                parked.state.add(envelope);
                self.choose(parked, choices);
            }
            if !at_once {
                step.fates = step.fates.and(at, Fate::Lost);
            }
            let Envelope { from, to, .. } = *envelope;
            if step.fates.of(at) != Fate::Arrives || !step.state.budget.is_open(from, to) {
                continue;
            }
            let outcome = self.act(&step.state, to, Operation::Receive(envelope));
            let is_silent = outcome.events.is_empty() && outcome.broken.is_empty();
            if at < choices.losable || is_silent && outcome.server == step.state.server(to) {
                self.extend(&mut step, outcome);
                continue;
            }
            let mut arrived = step.clone();
            self.extend(&mut arrived, outcome);
            self.choose(arrived, choices);
            step.fates = step.fates.and(at, Fate::Lost);
        }
    }

    /// Adds a server's reaction to the step. Its messages meet their fates next.
    fn extend(&self, step: &mut PartialStep, outcome: Interned<Reaction>) {
        let id = outcome.server.node.id();
        self.take(&mut step.state, id, outcome);
        if !outcome.moved.is_nothing() {
            self.move_times(&mut step.state, id, outcome.moved);
        }
        let positions = step.sent..step.sent + outcome.sent.len();
        step.sent = positions.end;
        step.waiting.extend(outcome.sent.iter().copied().zip(positions).rev());
    }
}
