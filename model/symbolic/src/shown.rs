//! Turns the table's numbers back into a state of the model, which a condition can read.

use std::sync::Arc;

use stateright::actor::{Actor, ActorModelState, Network, Timers};

use crate::Table;

/// One state of the model, whose parts are replaced again and again.
pub struct Shown<A: Actor> {
    state: ActorModelState<A>,
    /// For each server, the number of its list of timers, once it was replaced.
    timers: Vec<Option<u32>>,
}

impl<A: Actor<Timer: Ord>> Shown<A> {
    /// Begins with any state of the model. Its network must be unordered.
    pub fn new(state: ActorModelState<A>) -> Self {
        Shown { timers: vec![None; state.actor_states.len()], state }
    }

    /// The state as it is now.
    pub fn state(&self) -> &ActorModelState<A> {
        &self.state
    }

    /// Replaces the server to which this local state belongs.
    pub fn show_server(&mut self, table: &Table<A>, local: u32) {
        let server = table.locals[local].server;
        let timers = table.locals[local].timers;

        let state = &table.locals[local].state;
        if !Arc::ptr_eq(state, &self.state.actor_states[server]) {
            self.state.actor_states[server] = state.clone();
        }

        if self.timers[server].replace(timers) != Some(timers) {
            self.state.timers_set[server] = Timers::new();
            for timer in &table.timers[timers] {
                self.state.timers_set[server].set(timer.clone());
            }
        }
    }

    /// Replaces all messages. A duplicating network also remembers the one that has `arrived` last.
    pub fn show_messages(&mut self, table: &Table<A>, messages: &[u32], arrived: Option<u32>) {
        let envelopes = messages.iter().map(|it| table.message(*it).clone());

        match &mut self.state.network {
            Network::UnorderedDuplicating(set, last) => {
                set.clear();
                set.extend(envelopes);
                *last = arrived.map(|it| table.message(it).clone());
            }
            Network::UnorderedNonDuplicating(counts) => {
                counts.clear();
                envelopes.for_each(|it| *counts.entry(it).or_default() += 1);
            }
            Network::Ordered(_) => panic!("The table knows no order of messages."),
        }
    }
}
