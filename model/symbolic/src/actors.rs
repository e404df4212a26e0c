//! Shows a model to the rest of the search as plain numbers.
//!
//! The rest thus has no type parameters, and is compiled once, with this crate's optimisation.

use stateright::actor::{Actor, ActorModel, ActorModelAction, ActorModelState, Network, Timers};
use stateright::{Expectation, Model};

use crate::interner::{Interner, narrow};
use crate::plain::{in_flight, network_like};
use crate::table::{Event, Local, Step, Table};
use crate::{Action, Error, Guide};

/// A `local` is the number of one server's state.
pub(crate) trait Actors {
    /// The position of this step in [`Actors::steps`], if the event causes one.
    fn step(&mut self, local: u32, event: Event) -> Result<Option<u32>, Error>;
    /// All steps that are known so far.
    fn steps(&self) -> &[Step];
    fn timer_count(&self, local: u32) -> u32;
    /// The sender and the receiver.
    fn ends(&self, message: u32) -> (usize, usize);
    fn rank(&self, local: u32) -> u128;
    /// `None` if this server alone is outside the bounds.
    fn summary(&self, local: u32) -> Option<u32>;
    /// Whether servers with these summaries are within the bounds together.
    fn allows(&self, summaries: &[u32]) -> bool;

    /// Puts this server into the state that [`Actors::decides`] judges.
    fn show_server(&mut self, local: u32);
    /// Replaces all messages of that state.
    fn show_messages(&mut self, messages: &[u32]);
    fn decides(&self, property: usize) -> bool;
}

/// The model's first state.
pub(crate) struct Start {
    pub(crate) locals: Vec<u32>,
    pub(crate) messages: Vec<u32>,
}

/// One action of a run.
#[derive(Clone, Copy)]
pub(crate) enum Turn {
    /// The step at this position in the table.
    Step(u32),
    /// The message with this number is lost.
    Loss(u32),
}

/// What the guide says about a local state.
struct Advice {
    rank: u128,
    summary: Option<u32>,
}

pub(crate) struct Guided<'a, A: Actor<Msg: Ord, Timer: Ord>, C, G: Guide<A>> {
    model: &'a ActorModel<A, C>,
    guide: &'a G,
    table: Table<'a, A>,
    /// For each local state.
    advice: Vec<Advice>,
    /// Each with its server.
    summaries: Interner<(usize, G::Summary)>,
    /// For each summary, a local state that has it.
    examples: Vec<u32>,
    shown: ActorModelState<A>,
    /// For each server, the number of its list of timers in `shown`.
    shown_timers: Vec<u32>,
}

impl<'a, A: Actor<Msg: Ord, Timer: Ord>, C, G: Guide<A>> Guided<'a, A, C, G> {
    pub(crate) fn new(model: &'a ActorModel<A, C>, guide: &'a G) -> Result<(Self, Start), Error> {
        let first = model.init_states().remove(0);
        refuse_unsupported(model, &first)?;

        let mut table = Table::new(&model.actors);
        let mut start = Start { locals: Vec::new(), messages: Vec::new() };
        for (server, state) in first.actor_states.iter().enumerate() {
            let timers = first.timers_set[server].iter().cloned().collect();
            start.locals.push(table.local(server, state.clone(), timers));
        }
        for envelope in in_flight(&first.network) {
            start.messages.push(table.messages.number(envelope.clone()));
        }

        let mut guided = Guided {
            model,
            guide,
            shown_timers: start.locals.iter().map(|it| table.locals[*it].timers).collect(),
            table,
            advice: Vec::new(),
            summaries: Interner::new(),
            examples: Vec::new(),
            shown: first,
        };
        guided.ask_guide();
        Ok((guided, start))
    }

    pub(crate) fn action(&self, turn: Turn) -> Action<A> {
        let step = match turn {
            Turn::Loss(message) => {
                return ActorModelAction::Drop(self.table.messages[message].clone());
            }
            Turn::Step(position) => &self.table.steps[position as usize],
        };

        match step.event {
            Event::Timer(position) => {
                let timer = self.table.timers_of(step.before)[position as usize].clone();
                ActorModelAction::Timeout(self.table.locals[step.before].server.into(), timer)
            }
            Event::Message(message) => {
                let envelope = self.table.messages[message].clone();
                ActorModelAction::Deliver {
                    src: envelope.src,
                    dst: envelope.dst,
                    msg: envelope.msg,
                }
            }
        }
    }

    /// Asks about each local state that is new.
    fn ask_guide(&mut self) {
        for local in narrow(self.advice.len())..self.table.locals.len() {
            let Local { server, state, .. } = &self.table.locals[local];

            let is_allowed = self.guide.allows(&[state]);
            let summary =
                is_allowed.then(|| self.summaries.number((*server, self.guide.summary(state))));
            if summary == Some(narrow(self.examples.len())) {
                self.examples.push(local);
            }
            self.advice.push(Advice { rank: self.guide.rank(state), summary });
        }
    }
}

impl<A: Actor<Msg: Ord, Timer: Ord>, C, G: Guide<A>> Actors for Guided<'_, A, C, G> {
    fn step(&mut self, local: u32, event: Event) -> Result<Option<u32>, Error> {
        let position = self.table.step(local, event)?;
        self.ask_guide();
        Ok(position)
    }

    fn steps(&self) -> &[Step] {
        &self.table.steps
    }

    fn timer_count(&self, local: u32) -> u32 {
        narrow(self.table.timers_of(local).len())
    }

    fn ends(&self, message: u32) -> (usize, usize) {
        let envelope = &self.table.messages[message];
        (envelope.src.into(), envelope.dst.into())
    }

    fn rank(&self, local: u32) -> u128 {
        self.advice[local as usize].rank
    }

    fn summary(&self, local: u32) -> Option<u32> {
        self.advice[local as usize].summary
    }

    fn allows(&self, summaries: &[u32]) -> bool {
        let examples = summaries.iter().map(|it| self.examples[*it as usize]);
        self.guide.allows(&Vec::from_iter(examples.map(|it| &*self.table.locals[it].state)))
    }

    fn show_server(&mut self, local: u32) {
        let Local { server, ref state, timers } = self.table.locals[local];
        self.shown.actor_states[server] = state.clone();

        if self.shown_timers[server] != timers {
            self.shown_timers[server] = timers;
            self.shown.timers_set[server] = Timers::new();
            for timer in &self.table.timers[timers] {
                self.shown.timers_set[server].set(timer.clone());
            }
        }
    }

    fn show_messages(&mut self, messages: &[u32]) {
        let envelopes = messages.iter().map(|it| self.table.messages[*it].clone());
        self.shown.network = network_like(&self.model.init_network, envelopes);
    }

    fn decides(&self, property: usize) -> bool {
        decides(self.model, property, &self.shown)
    }
}

/// Whether the state breaks the property at this position, or shows that witness.
pub(crate) fn decides<A: Actor<Msg: Ord, Timer: Ord>, C>(
    model: &ActorModel<A, C>,
    property: usize,
    state: &ActorModelState<A>,
) -> bool {
    let property = &model.properties[property];
    (property.condition)(model, state) != (property.expectation == Expectation::Always)
}

fn refuse_unsupported<A: Actor<Msg: Ord, Timer: Ord>, C>(
    model: &ActorModel<A, C>,
    first: &ActorModelState<A>,
) -> Result<(), Error> {
    let mut expectations = model.properties.iter().map(|it| &it.expectation);
    let features = [
        (model.actors.is_empty(), "a model without actors"),
        (model.max_crashes > 0, "the crashes of `max_crashes`"),
        (matches!(first.network, Network::Ordered(_)), "an ordered network"),
        (first.random_choices.iter().any(|it| !it.map.is_empty()), "random choices"),
        (expectations.any(|it| *it == Expectation::Eventually), "an `Eventually` property"),
    ];

    match features.into_iter().find(|(is_used, _)| *is_used) {
        Some((_, feature)) => Err(Error::Unsupported(feature)),
        None => Ok(()),
    }
}
