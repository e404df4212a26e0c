//! Only for speed: the same model, with states that are a few numbers in the table of learned steps.
//!
//! Millions of states consist of only some thousand states of single servers. So the table calls the
//! real actor once for each step, and Stateright copies and hashes numbers. Conditions and a user's
//! boundary still get a whole [`State`].

use std::cell::RefCell;
use std::hash::{Hash, Hasher};

use quorate_symbolic::{Event, Shown, Table, Turn};
use smallvec::SmallVec;
use stateright::actor::{Envelope, Network};
use stateright::{Expectation, Model, Property};
use thread_local::ThreadLocal;

use crate::origin::has_usual_boundary;
use crate::symmetry::Symmetry;
use crate::{Action, Msg, RaftActor, RaftModel, State, uses_symmetry};

const MOST_SERVERS: usize = 5;

const LEARNABLE: &str = "no actor draws at random, or writes to Stateright's storage";

/// A model for Stateright's searches, with the states and actions of a [`RaftModel`] in the same order.
/// Its only property says that all `Always` properties of that model are true.
pub struct SmallModel {
    pub(crate) model: RaftModel,
    pub(crate) table: Table<RaftActor>,
    symmetry: Symmetry,
    is_reduced: bool,
    servers: usize,
    shown: ThreadLocal<RefCell<Shown<RaftActor>>>,
}

/// A state of one [`SmallModel`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SmallState {
    /// The local state of each server.
    locals: [u32; MOST_SERVERS],
    /// Each copy of each message in flight, sorted.
    messages: SmallVec<u32, 4>,
    /// Stateright's duplicating network remembers which message has arrived last.
    arrived: Option<u32>,
    /// Only the symmetry reduction fills this in.
    class: Option<u128>,
}

/// Stateright takes states with one hash for one state.
impl Hash for SmallState {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        match self.class {
            Some(class) => class.hash(hasher),
            None => (self.locals, &self.messages[..], self.arrived).hash(hasher),
        }
    }
}

impl SmallModel {
    /// The model as [a search](crate::search::Search) takes it: with the symmetry reduction, if the
    /// model [allows that](uses_symmetry).
    pub fn new(model: RaftModel) -> SmallModel {
        SmallModel {
            table: Table::new(model.actors.clone()),
            symmetry: Symmetry::of(&model.cfg),
            is_reduced: uses_symmetry(&model),
            servers: model.actors.len(),
            shown: ThreadLocal::new(),
            model,
        }
    }

    /// Turns the symmetry reduction on or off, whatever the model allows.
    ///
    /// **With the reduction, a false property of your own can pass**, such as "n2 never leads".
    /// Stateright judges only one of the states that differ in the names of servers, in who has crashed,
    /// or in where a read began. Your own witness, boundary or rules can miss states too.
    #[must_use]
    pub fn with_symmetry(self, is_reduced: bool) -> SmallModel {
        SmallModel { is_reduced, ..self }
    }

    /// Lets `reader` see the whole state.
    pub fn read<T>(&self, state: &SmallState, reader: impl FnOnce(&RaftModel, &State) -> T) -> T {
        let first = || RefCell::new(Shown::new(self.model.init_states().remove(0)));
        let mut shown = self.shown.get_or(first).borrow_mut();

        for local in self.locals(state) {
            shown.show_server(&self.table, *local);
        }
        shown.show_messages(&self.table, &state.messages, state.arrived);
        reader(&self.model, shown.state())
    }

    /// The same action in the whole model.
    pub fn action(&self, turn: Turn) -> Action {
        self.table.action(turn)
    }

    /// The symmetry reduction counts all states with one class as one.
    pub fn class(&self, state: &SmallState) -> u128 {
        self.symmetry.class(&self.table, self.locals(state), &state.messages)
    }

    pub(crate) fn messages(&self, state: &SmallState) -> impl Iterator<Item = Envelope<&Msg>> {
        let envelopes = state.messages.iter().map(|it| self.table.message(*it));
        envelopes.map(|it| Envelope { src: it.src, dst: it.dst, msg: &it.msg })
    }

    /// The state after this action, even if it is outside the bounds. It has no class yet.
    pub(crate) fn after(&self, state: &SmallState, turn: Turn) -> SmallState {
        let messages = state.messages.clone();
        let mut next = SmallState { messages, class: None, ..*state };
        let duplicates = self.duplicates();

        match turn {
            Turn::Loss(message) => next.remove(message),
            Turn::Step(number) => {
                let step = self.table.step(number);
                next.locals[step.server] = step.after;

                match step.event {
                    // No symbolic search tells states apart by the last arrival.
                    Event::Message(_) if duplicates && self.model.cfg.is_symbolic() => {}
                    Event::Message(message) if duplicates => next.arrived = Some(message),
                    Event::Message(message) => next.remove(message),
                    Event::Timer(_) => {}
                }
                for &message in &step.sent {
                    match next.messages.binary_search(&message) {
                        Ok(_) if duplicates => {}
                        Ok(position) | Err(position) => next.messages.insert(position, message),
                    }
                }
            }
        }
        next
    }

    pub(crate) fn is_within_bounds(&self, state: &SmallState) -> bool {
        if !has_usual_boundary(&self.model) {
            return self.read(state, Model::within_boundary);
        }

        let servers = self.locals(state).iter().map(|it| &**self.table.state(*it));
        self.model.cfg.has_room_for(servers, || self.messages(state), state.messages.len())
    }

    fn duplicates(&self) -> bool {
        matches!(self.model.init_network, Network::UnorderedDuplicating(..))
    }

    /// Whether the step sends on a link that is not empty, and then holds [too much](quorate_symbolic::Plain).
    fn overfills_a_link(&self, state: &SmallState, turn: Turn, next: &SmallState) -> bool {
        let (Turn::Step(number), true) = (turn, self.model.cfg.bounds_links()) else {
            return false;
        };
        let step = self.table.step(number);
        let link =
            |message: &u32| (self.table.message(*message).src, self.table.message(*message).dst);

        step.sent.iter().map(link).any(|own| {
            let held = |it: &SmallState| it.messages.iter().filter(|it| link(it) == own).count();
            let is_taken = matches!(step.event, Event::Message(it) if link(&it) == own);
            let kept = held(state) - usize::from(is_taken && !self.duplicates());
            kept > 0 && held(next) > self.model.cfg.in_flight
        })
    }

    fn locals<'s>(&self, state: &'s SmallState) -> &'s [u32] {
        &state.locals[..self.servers]
    }

    /// `None` if the state is outside the bounds.
    fn entered(&self, mut state: SmallState) -> Option<SmallState> {
        if !self.is_within_bounds(&state) {
            return None;
        }
        state.class = self.is_reduced.then(|| self.class(&state));
        Some(state)
    }
}

impl SmallState {
    fn remove(&mut self, message: u32) {
        let position = self.messages.binary_search(&message).expect("the message is in flight");
        self.messages.remove(position);
    }
}

impl Model for SmallModel {
    type State = SmallState;
    type Action = Turn;

    fn init_states(&self) -> Vec<SmallState> {
        let start = self.table.start(&self.model.init_states()[0]);

        let mut locals = [0; MOST_SERVERS];
        locals[..self.servers].copy_from_slice(&start.locals);
        let mut messages = SmallVec::from_vec(start.messages);
        messages.sort_unstable();

        Vec::from_iter(self.entered(SmallState { locals, messages, arrived: None, class: None }))
    }

    fn actions(&self, state: &SmallState, turns: &mut Vec<Turn>) {
        // The numbers depend on the timing of threads, but the order of the actions must not.
        let mut messages = state.messages.clone();
        messages.dedup();
        messages.sort_unstable_by_key(|it| self.table.message(*it));

        if self.model.cfg.is_lossy {
            turns.extend(messages.iter().copied().map(Turn::Loss));
        }
        for &message in &messages {
            let receiver = usize::from(self.table.message(message).dst);
            if let Some(local) = self.locals(state).get(receiver) {
                let step = self.table.delivery(*local, message).expect(LEARNABLE);
                turns.extend(step.map(Turn::Step));
            }
        }
        for local in self.locals(state) {
            let steps = self.table.timeouts(*local).expect(LEARNABLE);
            turns.extend(steps.iter().copied().map(Turn::Step));
        }
    }

    /// `None` also if the step exceeds a bound.
    fn next_state(&self, state: &SmallState, turn: Turn) -> Option<SmallState> {
        let next = self.after(state, turn);
        if self.overfills_a_link(state, turn, &next) { None } else { self.entered(next) }
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![Property::always("Invariants", |small: &Self, state| {
            small.read(state, |model, state| {
                let all = model.properties.iter();
                let mut invariants = all.filter(|it| it.expectation == Expectation::Always);
                invariants.all(|it| (it.condition)(model, state))
            })
        })]
    }
}
