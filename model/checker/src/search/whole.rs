//! Restores the messages of a trace as their senders made them.
//!
//! The states of a trace have shortened messages, and the numbers of links and of `--steps` refer to
//! these states. People read *whole* states: the same servers, with the messages that were really sent.

use quorate_spec::Envelope;

use crate::search::shortest::Trace;
use crate::server::intern::Interned;
use crate::state_space::action::{Action, Fates};
use crate::state_space::model::SliceModel;
use crate::state_space::slice::NetworkModel;
use crate::state_space::state::State;

impl SliceModel {
    /// The same run with whole messages.
    #[must_use]
    pub fn whole_trace(&self, trace: &Trace) -> Trace {
        let mut whole = Trace::new(trace.initial.clone());
        for (action, after) in &trace.steps {
            whole.steps.push(self.whole_step(whole.end(), *action, after));
        }
        whole
    }

    /// The step from a whole state that does what `action` does on its way to the shortened state `after`.
    /// A step that the model cannot take, such as one with renumbered terms, stays as it is.
    #[must_use]
    pub fn whole_step(&self, whole: &State, action: Action, after: &State) -> (Action, State) {
        let tried = if self.slice.reduced { originals(whole, action) } else { Vec::new() };
        let mut steps = Vec::new();
        for original in tried {
            let next = self.after(whole, original.with(self.real_fates(original)));
            let next = next.unwrap_or_else(|| whole.clone());
            if next.servers == after.servers {
                steps.push((original, self.with_messages_of(next, after)));
            }
        }

        // The first step that also leaves the same messages wins, or else the first step.
        let differs =
            |(_, next): &(Action, State)| self.without_dead_messages(next.clone()).net != after.net;
        steps.into_iter().min_by_key(differs).unwrap_or_else(|| (action, after.clone()))
    }

    /// The shortened state with the messages of the whole one. If only a few messages may be under way,
    /// those that the shortened state lacks are lost.
    #[must_use]
    pub fn with_messages_of(&self, whole: State, shortened: &State) -> State {
        let stands_for = |short: &Interned<Envelope>, sent: &Interned<Envelope>| {
            let route = |it: &Envelope| (it.from, it.to, it.message.body.kind());
            short == sent || (!whole.net.contains(short) && route(short) == route(sent))
        };
        let stays = |sent: &Interned<Envelope>| {
            self.slice.network == NetworkModel::Async
                || shortened.net.iter().any(|it| stands_for(it, sent))
        };
        State { net: whole.net.iter().copied().filter(stays).collect(), ..shortened.clone() }
    }

    /// An action of actors names no fates, and all its messages stay under way.
    pub(super) fn real_fates(&self, action: Action) -> Fates {
        let all_wait = self.slice.actors && action.fates() == Fates::ON_THEIR_WAY;
        if all_wait { Fates::ALL_PARKED } else { action.fates() }
    }
}

/// The actions that this one may stand for, the most similar one first.
fn originals(whole: &State, action: Action) -> Vec<Action> {
    let Action::Deliver(short, fates) = action else { return vec![action] };
    let mut sent = whole.net.to_vec();
    sent.retain(|it| (it.from, it.to) == (short.from, short.to));
    sent.sort_by_key(|it| (*it != short, it.message.body.kind() != short.message.body.kind()));
    sent.into_iter().map(|it| Action::Deliver(it, fates)).collect()
}
