//! The table of learned steps. It numbers the states of single servers and the messages, and calls
//! the real actor once for each step. It knows nothing of diagrams or bounds.

use std::borrow::Cow;
use std::sync::{Arc, Mutex};

use foldhash::HashMap;
use stateright::actor::{
    Actor, ActorModelAction, ActorModelState, Command, Envelope, Id, Out, is_no_op,
};

use crate::interner::{SharedInterner, UNPOISONED, narrow};
use crate::plain::in_flight;
use crate::{Action, Error, Slots};

/// The cause of a step.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub enum Event {
    /// The timer at this position among those that the server has set.
    Timer(u32),
    /// The message with this number arrives.
    Message(u32),
}

/// One server's step. A *local state* is all that belongs to one server, with its timers.
#[derive(Clone, PartialEq, Hash)]
pub struct Step {
    /// The server that takes it.
    pub server: usize,
    /// The number of the local state before it.
    pub before: u32,
    /// Its cause.
    pub event: Event,
    /// The number of the local state after it.
    pub after: u32,
    /// The numbers of the messages that it sends.
    pub sent: Vec<u32>,
}

/// One action of a run.
#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Turn {
    /// The step with this number.
    Step(u32),
    /// The message with this number is lost.
    Loss(u32),
}

/// The model's first state, as numbers.
pub struct Start {
    /// The local state of each server.
    pub locals: Vec<u32>,
    /// Each copy of each message in flight.
    pub messages: Vec<u32>,
}

#[derive(PartialEq, Hash)]
pub(crate) struct Local<S> {
    pub(crate) server: usize,
    pub(crate) state: Arc<S>,
    /// The number of its list of timers.
    pub(crate) timers: u32,
}

/// The steps of some actors, as far as a search has asked for them. All threads of a search share one
/// table. With one thread, the same questions give the same numbers.
pub struct Table<A: Actor> {
    actors: Vec<A>,
    pub(crate) locals: SharedInterner<Local<A::State>>,
    /// Each list is sorted.
    pub(crate) timers: SharedInterner<Vec<A::Timer>>,
    messages: SharedInterner<Envelope<A::Msg>>,
    pub(crate) steps: SharedInterner<Step>,
    /// For each local state, the steps that its timers cause.
    timeouts: Slots<Vec<u32>>,
    /// For each local state and each message that it has met, the step that the message causes.
    deliveries: Slots<Mutex<HashMap<u32, Option<u32>>>>,
}

impl<A: Actor<Timer: Ord>> Table<A> {
    /// A table without any step.
    pub fn new(actors: Vec<A>) -> Self {
        Table {
            actors,
            locals: SharedInterner::new(),
            timers: SharedInterner::new(),
            messages: SharedInterner::new(),
            steps: SharedInterner::new(),
            timeouts: Slots::default(),
            deliveries: Slots::default(),
        }
    }

    /// Numbers the servers and the messages of this state. Its network must be unordered.
    pub fn start(&self, first: &ActorModelState<A>) -> Start
    where
        A::Msg: Ord,
    {
        let mut locals = Vec::new();
        for (server, state) in first.actor_states.iter().enumerate() {
            let timers = self.list_of(first.timers_set[server].iter().cloned().collect());
            locals.push(self.locals.number(Local { server, state: state.clone(), timers }));
        }

        let envelopes = in_flight(&first.network).into_iter();
        Start { locals, messages: envelopes.map(|it| self.messages.number(it.clone())).collect() }
    }

    /// The actor's state in the local state with this number.
    pub fn state(&self, local: u32) -> &A::State {
        &self.locals[local].state
    }

    /// The message with this number.
    pub fn message(&self, number: u32) -> &Envelope<A::Msg> {
        &self.messages[number]
    }

    /// The number of this message, which no server needs to have sent.
    pub(crate) fn number_of(&self, message: Envelope<A::Msg>) -> u32 {
        self.messages.number(message)
    }

    /// The step with this number.
    pub fn step(&self, number: u32) -> &Step {
        &self.steps[number]
    }

    /// The same action in the model.
    pub fn action(&self, turn: Turn) -> Action<A> {
        let step = match turn {
            Turn::Loss(message) => return ActorModelAction::Drop(self.messages[message].clone()),
            Turn::Step(number) => &self.steps[number],
        };

        match step.event {
            Event::Timer(position) => {
                let timer = self.timers_of(step.before)[position as usize].clone();
                ActorModelAction::Timeout(step.server.into(), timer)
            }
            Event::Message(message) => {
                let Envelope { src, dst, msg } = self.messages[message].clone();
                ActorModelAction::Deliver { src, dst, msg }
            }
        }
    }

    /// The steps that the timers of this local state cause, in the order of the timers.
    ///
    /// # Errors
    /// If the actor makes a random choice, or writes to its `Storage`.
    pub fn timeouts(&self, local: u32) -> Result<&[u32], Error> {
        let slot = self.timeouts.slot(local);
        if let Some(known) = slot.get() {
            return Ok(known);
        }

        let mut steps = Vec::new();
        for position in 0..narrow(self.timers_of(local).len()) {
            steps.extend(self.learn(local, Event::Timer(position))?);
        }
        Ok(slot.get_or_init(|| steps))
    }

    /// The step in which this message arrives. `None` if Stateright would leave the message in flight.
    ///
    /// # Errors
    /// If the actor makes a random choice, or writes to its `Storage`.
    pub fn delivery(&self, local: u32, message: u32) -> Result<Option<u32>, Error> {
        let deliveries = self.deliveries.slot(local).get_or_init(Mutex::default);
        if let Some(known) = deliveries.lock().expect(UNPOISONED).get(&message) {
            return Ok(*known);
        }

        // Two threads may learn one step. They get the same number for it.
        let step = self.learn(local, Event::Message(message))?;
        deliveries.lock().expect(UNPOISONED).insert(message, step);
        Ok(step)
    }

    fn timers_of(&self, local: u32) -> &[A::Timer] {
        &self.timers[self.locals[local].timers]
    }

    fn list_of(&self, mut timers: Vec<A::Timer>) -> u32 {
        timers.sort_unstable();
        self.timers.number(timers)
    }

    /// The number of this event's step, if it has one.
    fn learn(&self, before: u32, event: Event) -> Result<Option<u32>, Error> {
        Ok(self.take(before, event)?.map(|step| self.steps.number(step)))
    }

    /// Does to one server what Stateright's `ActorModel::next_state` does. The table keeps no step of it.
    pub(crate) fn take(&self, before: u32, event: Event) -> Result<Option<Step>, Error> {
        let old = &self.locals[before];
        let server = old.server;
        let id = Id::from(server);
        let mut timers = self.timers_of(before).to_vec();

        let mut state = Cow::Borrowed(&*old.state);
        let mut out = Out::new();
        match event {
            Event::Timer(position) => {
                let timer = timers.remove(position as usize);
                self.actors[server].on_timeout(id, &mut state, &timer, &mut out);
            }
            Event::Message(message) => {
                let Envelope { src, msg, .. } = self.messages[message].clone();
                self.actors[server].on_msg(id, &mut state, src, msg, &mut out);
                if is_no_op(&state, &out) {
                    return Ok(None);
                }
            }
        }

        let sent = self.perform(id, out, &mut timers)?;
        let timers =
            if timers == self.timers_of(before) { old.timers } else { self.list_of(timers) };
        let after = match state {
            Cow::Borrowed(_) if timers == old.timers => before,
            state => {
                let state = Arc::new(state.into_owned());
                self.locals.number(Local { server, state, timers })
            }
        };

        let is_idle = after == before && sent.is_empty() && matches!(event, Event::Timer(_));
        Ok((!is_idle).then_some(Step { server, before, event, after, sent }))
    }

    /// Sets and cancels the timers, which stay sorted. Returns the messages.
    fn perform(&self, src: Id, out: Out<A>, timers: &mut Vec<A::Timer>) -> Result<Vec<u32>, Error> {
        let mut sent = Vec::new();
        for command in out {
            match command {
                Command::Send(dst, msg) => {
                    sent.push(self.messages.number(Envelope { src, dst, msg }));
                }
                Command::SetTimer(timer, _) => {
                    if let Err(position) = timers.binary_search(&timer) {
                        timers.insert(position, timer);
                    }
                }
                Command::CancelTimer(timer) => timers.retain(|it| *it != timer),
                Command::ChooseRandom(..) => return Err(Error::Unsupported("random choices")),
                Command::Save(_) => return Err(Error::Unsupported("writes to `Storage`")),
            }
        }
        Ok(sent)
    }
}
