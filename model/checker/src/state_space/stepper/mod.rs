//! Finds the successors of a state by looking up what its parts do.
//!
//! Everything that a server does by itself, and everything that a message does to it, is computed
//! once by the functions of the model. `reducer` does the same for the reductions. Stateright takes
//! the same steps without these tables, and must find the same states.

mod live_messages;
mod parts;
mod reducer;

use quorate_spec::NodeId;
use quorate_spec::property::ClaimSet;

use self::parts::{Id, Memo, Numbers, Parts};
use self::reducer::Reducer;
use crate::server::clocks::Moved;
use crate::server::{Delivery, Operation};
use crate::state_space::action::{Action, Fate, Fates, What};
use crate::state_space::model::SliceModel;
use crate::state_space::slice::{Cutting, Network};
use crate::state_space::state::State;

/// One thread's tables of steps.
pub(crate) struct Stepper<'a> {
    pub(crate) model: &'a SliceModel,
    pub(crate) parts: Parts<'a>,
    reducer: Reducer,
    steps: Steps,
    /// The successors of the present state, each with its fingerprint.
    pub(crate) found: Vec<(u64, Numbers)>,
}

#[derive(Default)]
struct Steps {
    own: Memo<(Id, Id), &'static [Own]>,
    requests: Memo<(Id, u8, What), Option<(Id, Id)>>,
    arrivals: Memo<(Id, Id, bool), Id>,
    ticks: Memo<(Id, Id), Id>,
    histories: Memo<(Id, Id), (Id, ClaimSet)>,
    moved_messages: Memo<(Id, u8, Moved), Id>,
    moved_gates: Memo<(Id, u8, Moved), Id>,
}

/// Something that a server can do by itself.
#[derive(Clone, Copy)]
struct Own {
    action: Action,
    outcome: Id,
    budget: Id,
}

/// The state whose successors are wanted.
struct Present<'a> {
    state: &'a State,
    numbers: Numbers,
    fingerprint: u64,
}

impl<'a> Stepper<'a> {
    pub(crate) fn new(model: &'a SliceModel) -> Stepper<'a> {
        let (parts, reducer) = (Parts::new(model), Reducer::new(model));
        Stepper { model, parts, reducer, steps: Steps::default(), found: Vec::new() }
    }

    /// Finds the successors of this state, in the order of its actions. An action that changes
    /// nothing has none.
    pub(crate) fn step_from(&mut self, state: &State) {
        self.found.clear();
        let slice = &self.model.slice;
        let numbers = self.parts.numbers(state);
        let fingerprint = self.parts.fingerprint(&numbers);
        let now = &Present { state, numbers, fingerprint };
        (0..slice.servers).for_each(|id| self.own_steps(now, id));
        if slice.clocks.is_some_and(|clocks| !clocks.are_own()) {
            self.advance_all(now);
        }
        (0..state.net.len()).for_each(|at| self.deliver(now, at));
        if let Network::Pull { parked } = slice.network {
            for from in 0..slice.servers {
                for to in (0..slice.servers).filter(|to| *to != from) {
                    self.exchange(now, (from, to), What::Entries, parked);
                    if slice.heartbeats {
                        self.exchange(now, (from, to), What::Heartbeat, parked);
                    }
                }
            }
        }
        match slice.cutting {
            Cutting::Heals if state.budget.cut != 0 => self.plain_step(now, Action::Heal),
            Cutting::Breaks if state.budget.cut == 0 => self.plain_step(now, Action::Break),
            Cutting::Always | Cutting::Heals | Cutting::Breaks => {}
        }
    }

    /// Reduces the result of an action, and keeps it if it is another state.
    fn keep(&mut self, now: &Present, action: Action, next: &mut Numbers) {
        self.model.coverage().saw_action(action.kind());
        if *next == now.numbers {
            return;
        }
        self.reducer.live.drop_the_dead(&mut self.parts, next);
        self.reducer.store(&mut self.parts, next);
        let fingerprint = self.parts.fingerprint(next);
        if fingerprint != now.fingerprint {
            self.found.push((fingerprint, next.clone()));
        }
    }

    /// Takes a step that is too rare for a table.
    fn plain_step(&mut self, now: &Present, action: Action) {
        let next = self.model.after(now.state, action);
        let mut next = next.map_or(now.numbers.clone(), |next| self.parts.numbers(&next));
        self.keep(now, action, &mut next);
    }

    /// Takes the steps that this server can take by itself.
    fn own_steps(&mut self, now: &Present, id: usize) {
        let key = (now.numbers.servers[id], now.numbers.budget);
        for Own { action, outcome, budget } in self.steps.own.of(&mut self.parts, key, own_steps) {
            let mut start = now.numbers.clone();
            start.budget = *budget;
            match action {
                Action::Wipe(_) => {
                    self.plain_step(now, *action);
                    continue;
                }
                Action::Advance(id) => match start.clocks.advance(*id, self.model.slice.servers) {
                    Some(after) => start.clocks = after,
                    None => continue,
                },
                _ => {}
            }
            self.with_each_fate(now, *action, &mut start, (id, *outcome));
        }
    }

    fn advance_all(&mut self, now: &Present) {
        let mut next = now.numbers.clone();
        for id in 0..self.model.slice.servers {
            let key = (next.servers[id], next.budget);
            let outcome = self.steps.ticks.of(&mut self.parts, key, |parts, (server, budget)| {
                let server = parts.servers[server].it;
                let delivery = parts.model.delivery(parts.budgets.value(budget), server);
                parts.outcome(parts.model.perform(server, Operation::Advance, delivery))
            });
            self.put(&mut next, id, outcome, Fates::ON_THEIR_WAY);
        }
        self.keep(now, Action::AdvanceAll, &mut next);
    }

    /// Delivers the message at this position.
    fn deliver(&mut self, now: &Present, at: usize) {
        let part = self.parts.messages[now.numbers.net[at]];
        let receiver = now.numbers.servers[part.to];
        if !now.state.budget.is_open(part.it.from, part.it.to)
            || !self.parts.servers[receiver].has_room
        {
            return;
        }
        let outcome = self.arrival(&now.numbers, part.to, now.numbers.net[at]);
        let action = Action::Deliver(part.it, Fates::ON_THEIR_WAY);
        let stays = self.model.slice.network == Network::Async;
        if stays && self.changes_nothing(&now.numbers, receiver, outcome) {
            return self.model.coverage().saw_action(action.kind());
        }
        let mut start = now.numbers.clone();
        if !stays {
            start.net.remove(at);
        }
        self.with_each_fate(now, action, &mut start, (part.to, outcome));
    }

    /// Whether the outcome only sends redundant messages, as most repeated deliveries do.
    fn changes_nothing(&mut self, state: &Numbers, server: Id, outcome: Id) -> bool {
        let it = self.parts.outcomes[outcome];
        let is_silent = !it.has_events && it.broken.is_empty() && it.moved.is_nothing();
        let is_redundant =
            |sent: &Id| self.reducer.live.is_redundant(&mut self.parts, state, *sent);
        it.server == server && is_silent && it.sent.iter().all(is_redundant)
    }

    /// Sends a request if one is due. It arrives at once, or is parked.
    fn exchange(&mut self, now: &Present, (from, to): (usize, usize), what: What, parked: usize) {
        let (sender, receiver) = (NodeId(from as u64), NodeId(to as u64));
        let parks = now.state.net.len() < parked;
        let arrives = self.model.slice.delivers_at_once()
            && self.parts.servers[now.numbers.servers[to]].has_room;
        if !now.state.budget.is_open(sender, receiver) || !(parks || arrives) {
            return;
        }
        let key = (now.numbers.servers[from], to as u8, what);
        let request = self.steps.requests.of(&mut self.parts, key, |parts, (server, to, what)| {
            let request = parts.model.request_of(parts.servers[server].it, NodeId(to.into()), what);
            request.map(|(sent, message)| (parts.outcome(sent), parts.message(message)))
        });
        let Some((sent, message)) = request else { return };
        let (sent, mut start) = (&self.parts.outcomes[sent], now.numbers.clone());
        (start.servers[from], start.broken) = (sent.server, start.broken.union(sent.broken));
        if parks && self.parts.messages[message].may_be_late {
            let mut next = start.clone();
            next.send(message);
            self.keep(now, Action::Park(sender, receiver, what), &mut next);
        }
        if arrives {
            let outcome = self.arrival(&start, to, message);
            let action = Action::Exchange(sender, receiver, what, Fates::ON_THEIR_WAY);
            self.with_each_fate(now, action, &mut start, (to, outcome));
        }
    }

    /// The outcome of this message at its receiver.
    fn arrival(&mut self, state: &Numbers, to: usize, message: Id) -> Id {
        let (server, crashes) = (state.servers[to], self.parts.budgets.value(state.budget).crashes);
        let key = (server, message, self.parts.servers[server].sync[usize::from(crashes > 0)]);
        self.steps.arrivals.of(&mut self.parts, key, |parts, (server, message, sync)| {
            let delivery = Delivery { sync, eager: parts.model.slice.network == Network::Async };
            let receive = Operation::Receive(parts.messages[message].it);
            parts.outcome(parts.model.perform(parts.servers[server].it, receive, delivery))
        })
    }

    /// Stores the outcome once for each combination of fates of the messages that it sent.
    fn with_each_fate(
        &mut self,
        now: &Present,
        action: Action,
        start: &mut Numbers,
        (id, outcome): (usize, Id),
    ) {
        let sent = self.parts.outcomes[outcome].sent;
        let (Network::Pull { parked }, [_, ..]) = (self.model.slice.network, sent) else {
            self.put(start, id, outcome, Fates::ON_THEIR_WAY);
            return self.keep(now, action, start);
        };
        let under_way = now.state.net.len() - usize::from(matches!(action, Action::Deliver(..)));
        for fates in Fates::all(sent.len()) {
            let late = |at| self.parts.messages[sent[at]].may_be_late;
            if self.model.is_possible(fates, sent.len(), parked.saturating_sub(under_way), late) {
                let mut next = start.clone();
                self.put(&mut next, id, outcome, fates);
                self.keep(now, action, &mut next);
            }
        }
    }

    /// Stores the outcome of an operation of `id`. Then delivers, loses or parks each message.
    fn put(&mut self, state: &mut Numbers, id: usize, outcome: Id, fates: Fates) {
        let part = self.parts.outcomes[outcome];
        (state.servers[id], state.broken) = (part.server, state.broken.union(part.broken));
        if part.has_events {
            let key = (state.history, outcome);
            let (history, broken) = self.steps.histories.of(&mut self.parts, key, observed);
            (state.history, state.broken) = (history, state.broken.union(broken));
        }
        if !part.moved.is_nothing() {
            self.move_times(state, id, part.moved);
        }
        for (at, message) in part.sent.iter().copied().enumerate() {
            let asynchronous = self.model.slice.network == Network::Async;
            match if asynchronous { Fate::Parked } else { fates.of(at) } {
                Fate::Parked => state.send(message),
                Fate::Arrives => {
                    let part = self.parts.messages[message];
                    if self.parts.budgets.value(state.budget).is_open(part.it.from, part.it.to) {
                        let outcome = self.arrival(state, part.to, message);
                        self.put(state, part.to, outcome, Fates::ON_THEIR_WAY);
                    }
                }
                Fate::Lost => {}
            }
        }
    }

    /// Shifts all timestamps of this server's clock, in messages under way and in messages held
    /// back by other servers.
    fn move_times(&mut self, state: &mut Numbers, id: usize, by: Moved) {
        let Stepper { model, parts, steps, .. } = self;
        state.change_messages(|message| {
            Some(steps.moved_messages.of(parts, (message, id as u8, by), |parts, (it, id, by)| {
                parts.message(parts.model.moved(parts.messages[it].it, NodeId(id.into()), by))
            }))
        });
        for other in (0..model.slice.servers).filter(|other| *other != id) {
            let server = &mut state.servers[other];
            if parts.servers[*server].holds_messages {
                let key = (*server, id as u8, by);
                *server = steps.moved_gates.of(parts, key, |parts, (server, id, by)| {
                    let server = parts.servers[server].it;
                    parts.server(parts.model.with_peer_clock(server, NodeId(id.into()), by))
                });
            }
        }
    }
}

fn own_steps(parts: &mut Parts, (server, budget): (Id, Id)) -> &'static [Own] {
    let steps = parts.model.own_steps(parts.servers[server].it, *parts.budgets.value(budget));
    let numbered = steps.into_iter().map(|(action, outcome, budget)| Own {
        action,
        outcome: parts.outcome(outcome),
        budget: parts.budget(budget),
    });
    numbered.collect::<Vec<_>>().leak()
}

/// The history with the events of an outcome, and the claims that they violate.
fn observed(parts: &mut Parts, (history, outcome): (Id, Id)) -> (Id, ClaimSet) {
    let events = &parts.outcomes.value(outcome).events;
    let (observed, broken) = SliceModel::observed(*parts.histories.value(history), events);
    (parts.history(observed), broken)
}

#[cfg(test)]
mod tests;
