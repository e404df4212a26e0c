//! The table of learned steps. It numbers the states of single servers and the messages, and calls
//! the real actor once for each step. It knows nothing of diagrams or bounds.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::Arc;

use foldhash::HashMap;
use stateright::actor::{Actor, Command, Envelope, Id, Out, is_no_op};

use crate::Error;
use crate::interner::{Interner, narrow};

/// The cause of a step.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Event {
    /// The timer at this position among those that the server has set.
    Timer(u32),
    /// The message with this number arrives.
    Message(u32),
}

/// One server's step, between two of its states.
#[derive(Clone)]
pub(crate) struct Step {
    pub(crate) before: u32,
    pub(crate) event: Event,
    pub(crate) after: u32,
    pub(crate) sent: Vec<u32>,
}

/// All that belongs to one server in a state of the model.
#[derive(PartialEq, Hash)]
pub(crate) struct Local<S> {
    pub(crate) server: usize,
    pub(crate) state: Arc<S>,
    /// The number of its list of timers.
    pub(crate) timers: u32,
}

pub(crate) struct Table<'a, A: Actor> {
    actors: &'a [A],
    pub(crate) locals: Interner<Local<A::State>>,
    /// Each list is sorted.
    pub(crate) timers: Interner<Vec<A::Timer>>,
    pub(crate) messages: Interner<Envelope<A::Msg>>,
    pub(crate) steps: Vec<Step>,
    /// The position in `steps`. `None` if Stateright would take no step.
    known: HashMap<(u32, Event), Option<u32>>,
}

impl<'a, A: Actor<Timer: Ord>> Table<'a, A> {
    pub(crate) fn new(actors: &'a [A]) -> Self {
        Table {
            actors,
            locals: Interner::new(),
            timers: Interner::new(),
            messages: Interner::new(),
            steps: Vec::new(),
            known: HashMap::default(),
        }
    }

    /// The number of this state of a server.
    pub(crate) fn local(
        &mut self,
        server: usize,
        state: Arc<A::State>,
        timers: BTreeSet<A::Timer>,
    ) -> u32 {
        let timers = self.timers.number(timers.into_iter().collect());
        self.locals.number(Local { server, state, timers })
    }

    pub(crate) fn timers_of(&self, local: u32) -> &[A::Timer] {
        &self.timers[self.locals[local].timers]
    }

    /// The position of this step in `steps`, if the event causes one.
    pub(crate) fn step(&mut self, before: u32, event: Event) -> Result<Option<u32>, Error> {
        if let Some(known) = self.known.get(&(before, event)) {
            return Ok(*known);
        }

        let position = self.learn(before, event)?.map(|step| {
            self.steps.push(step);
            narrow(self.steps.len() - 1)
        });
        self.known.insert((before, event), position);
        Ok(position)
    }

    /// Does to one server what Stateright's `ActorModel::next_state` does.
    fn learn(&mut self, before: u32, event: Event) -> Result<Option<Step>, Error> {
        let server = self.locals[before].server;
        let id = Id::from(server);
        let old = self.locals[before].state.clone();
        let mut timers = BTreeSet::from_iter(self.timers_of(before).iter().cloned());

        let mut state = Cow::Borrowed(&*old);
        let mut out = Out::new();
        match event {
            Event::Timer(position) => {
                let timer = &self.timers_of(before)[position as usize];
                timers.remove(timer);
                self.actors[server].on_timeout(id, &mut state, timer, &mut out);
            }
            Event::Message(message) => {
                let Envelope { src, msg, .. } = self.messages[message].clone();
                self.actors[server].on_msg(id, &mut state, src, msg, &mut out);

                // Stateright leaves such a message in flight.
                if is_no_op(&state, &out) {
                    return Ok(None);
                }
            }
        }

        let sent = self.perform(id, out, &mut timers)?;
        let new = match state {
            Cow::Owned(new) => Arc::new(new),
            Cow::Borrowed(_) => old.clone(),
        };
        let after = self.local(server, new, timers);

        let is_idle = after == before && sent.is_empty() && matches!(event, Event::Timer(_));
        Ok((!is_idle).then_some(Step { before, event, after, sent }))
    }

    /// Sets and cancels the timers, and returns the messages.
    fn perform(
        &mut self,
        src: Id,
        out: Out<A>,
        timers: &mut BTreeSet<A::Timer>,
    ) -> Result<Vec<u32>, Error> {
        let mut sent = Vec::new();
        for command in out {
            match command {
                Command::Send(dst, msg) => {
                    sent.push(self.messages.number(Envelope { src, dst, msg }));
                }
                Command::SetTimer(timer, _) => {
                    timers.insert(timer);
                }
                Command::CancelTimer(timer) => {
                    timers.remove(&timer);
                }
                Command::ChooseRandom(..) => return Err(Error::Unsupported("random choices")),
                Command::Save(_) => return Err(Error::Unsupported("writes to `Storage`")),
            }
        }
        Ok(sent)
    }
}
