//! Lists what the network can do to the messages of one step.
//!
//! Each message of the acting server has one of three *fates*: it arrives at once, is lost, or is parked
//! (delayed). A message that arrives may cause answers, and each answer arrives or is lost too. An answer
//! is delayed by parking its cause, whose delivery is a step of its own.
//!
//! Two kinds of combinations are left out. Neither loses a state:
//!
//! - The loss of an answer whose arrival only sends further messages. Losing those has the same result.
//!   `an_answer_to_a_reply_can_be_lost_without_late_messages` tests that other answers can be lost. No
//!   test compares with a model that loses every answer.
//! - In a step with many messages, choices that lead to the same state with the same messages left.
//!   `a_step_with_many_messages_has_every_outcome_of_their_fates` compares with all combinations.
//!
//! Both tests are in `model/tests/losses.rs`.

use std::collections::HashSet;

use quorate_spec::{Envelope, NodeId};
use smallvec::SmallVec;

use crate::server::intern::Interned;
use crate::server::{Operation, Reaction};
use crate::state_space::action::{Action, Fate, Fates};
use crate::state_space::model::SliceModel;
use crate::state_space::slice::NetworkModel;
use crate::state_space::state::State;

/// A step in which only some messages have been delivered, lost or parked so far.
#[derive(Clone)]
struct PartialStep {
    state: State,
    /// The other messages with their positions, the next one last.
    waiting: SmallVec<(Interned<Envelope>, usize), 4>,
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
    losable_from: usize,
    /// The first position whose message may not be parked any more.
    parkable_below: usize,
    /// The partial steps so far, if equal ones are merged.
    seen: Option<HashSet<(State, Vec<Interned<Envelope>>)>>,
    actions: &'a mut Vec<Action>,
}

impl Choices<'_> {
    /// Records the partial step. Returns whether other choices have led to an equal one before.
    fn is_repeated(&mut self, step: &PartialStep) -> bool {
        let Some(seen) = &mut self.seen else { return false };
        let waiting = step.waiting.iter().map(|(envelope, _)| *envelope).collect();
        !seen.insert((step.state.clone(), waiting))
    }
}

impl SliceModel {
    /// Adds the action, in which a server performs this operation, once for each combination of fates.
    pub(super) fn with_fates(
        &self,
        state: &State,
        action: Action,
        id: NodeId,
        operation: Operation,
        actions: &mut Vec<Action>,
    ) {
        let NetworkModel::Pull { parked } = self.slice.network else {
            actions.push(action);
            return;
        };

        let outcome = self.act(state, id, operation);
        let sent = outcome.sent.len();
        let is_few = sent <= Fates::MOST_COMBINED;
        // A delivered message frees its place in the network.
        let freed = usize::from(matches!(action, Action::Deliver(..)));
        let room = parked.saturating_sub(state.net.len()) + freed;

        // If no message arrives in this step, there are no answers to follow.
        if sent == 0 || (is_few && !self.slice.delivers_at_once()) {
            let all = self.possible_fates(&outcome.sent, room);
            actions.extend(all.map(|fates| action.with(fates)));
            return;
        }

        let mut step = PartialStep {
            state: state.clone(),
            waiting: SmallVec::new(),
            sent: 0,
            fates: Fates::ON_THEIR_WAY,
            room,
        };
        self.add_reaction(&mut step, outcome);

        // Too many combinations to list: choose for one message at a time, and merge equal results.
        if !is_few {
            let seen = Some(HashSet::new());
            let mut choices =
                Choices { action, losable_from: 0, parkable_below: sent, seen, actions };
            self.choose(step, &mut choices);
            return;
        }

        // List the combinations for the server's own messages, and choose for the answers in each.
        let losable_from = action.combined_losses(sent);
        let mut choices = Choices { action, losable_from, parkable_below: 0, seen: None, actions };
        for fates in self.possible_fates(&outcome.sent, room) {
            if !fates.loses_from(losable_from) {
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

    /// Adds an action for each way in which the step can end. For each message, recursive calls follow
    /// the other fates, and the loop goes on with the last one.
    fn choose(&self, mut step: PartialStep, choices: &mut Choices<'_>) {
        let at_once = self.slice.delivers_at_once();
        while !choices.is_repeated(&step) {
            let Some((envelope, at)) = step.waiting.pop() else {
                choices.actions.push(choices.action.with(step.fates));
                return;
            };

            let has_room = step.room > 0 || !at_once;
            if at < choices.parkable_below && has_room && self.may_be_late(envelope) {
                let fates = step.fates.and(at, Fate::Parked);
                let room = step.room.saturating_sub(1);
                let mut parked = PartialStep { fates, room, ..step.clone() };
                parked.state.add(envelope);
                self.choose(parked, choices);
            }

            // Between actors, a message that is not parked is lost.
            if !at_once {
                step.fates = step.fates.and(at, Fate::Lost);
            }

            let Envelope { from, to, .. } = *envelope;
            if step.fates.of(at) != Fate::Arrives || !step.state.budget.is_open(from, to) {
                continue;
            }

            let outcome = self.act(&step.state, to, Operation::Receive(envelope));
            let is_silent = outcome.events.is_empty() && outcome.broken.is_empty();
            let only_sends = is_silent && outcome.server == step.state.server(to);
            if at < choices.losable_from || only_sends {
                self.add_reaction(&mut step, outcome);
                continue;
            }

            // The arrival changes something, so the loss is another action.
            let mut arrived = step.clone();
            self.add_reaction(&mut arrived, outcome);
            self.choose(arrived, choices);
            step.fates = step.fates.and(at, Fate::Lost);
        }
    }

    /// Adds a server's reaction to the step. The reaction's messages come next.
    fn add_reaction(&self, step: &mut PartialStep, outcome: Interned<Reaction>) {
        let id = outcome.server.node.id();
        self.store_reaction(&mut step.state, id, outcome);
        if !outcome.moved.is_nothing() {
            self.move_times(&mut step.state, id, outcome.moved);
        }

        let positions = step.sent..step.sent + outcome.sent.len();
        step.sent = positions.end;
        step.waiting.extend(outcome.sent.iter().copied().zip(positions).rev());
    }
}
