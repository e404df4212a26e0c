//! Reduces states by looking up what the reductions do to their parts. `reduce` defines them.

use quorate_spec::{Envelope, Term};

use super::live_messages::LiveMessages;
use super::memo::{ColumnMemo, Memo};
use super::numbering::Id;
use super::parts::{NumberedState, Parts};
use crate::server::fingerprint::Fingerprint;
use crate::server::in_order;
use crate::state_space::model::SliceModel;
use crate::state_space::reduce::old_times::Timeless;
use crate::state_space::reduce::symmetry::{Code, add_clocks_to_keys};
use crate::state_space::reduce::unused::{vote_is_counted, without_past, without_votes};
use crate::state_space::slice::NetworkModel;
use crate::state_space::state::MAX_SERVERS;

/// The new name of each server, indexed by the old name.
type NameArray = [u8; MAX_SERVERS];

const UNCHANGED: NameArray = [0, 1, 2, 3, 4, 5, 6];

/// One thread's tables of reductions.
#[derive(Clone, Default)]
pub(super) struct Reducer {
    pub(super) live: LiveMessages,
    counted_votes: Memo<(Id, Id), bool>,
    without_votes: ColumnMemo<Id>,
    without_past: ColumnMemo<Id>,
    timeless_servers: ColumnMemo<Id>,
    timeless_messages: ColumnMemo<Id>,
    sorted_gates: Memo<Id, Id>,
    renamed_servers: ColumnMemo<Id>,
    renamed_messages: ColumnMemo<Id>,
    renamed_histories: ColumnMemo<Id>,
    terms_fall: bool,
    /// The states that still need their names, by position. Kept for its memory.
    renamings: Vec<(usize, NameArray, u32)>,
}

impl Reducer {
    pub(super) fn new(model: &SliceModel) -> Reducer {
        Reducer { terms_fall: model.lets_terms_fall(), ..Reducer::default() }
    }

    /// Does to each state what [`SliceModel::reduced`] does. Each stage handles all states, and starts
    /// to load what the next stage reads.
    pub(super) fn reduce(
        &mut self,
        parts: &mut Parts,
        states: &mut [(Fingerprint, NumberedState)],
    ) {
        let mut renamings = std::mem::take(&mut self.renamings);
        for (at, (_, state)) in states.iter_mut().enumerate() {
            self.live.drop_the_dead(parts, state);
            if let Some(names) = self.store(parts, state).filter(|names| *names != UNCHANGED) {
                let code = code_of(parts, &names);
                let servers = &state.servers[..parts.model.slice.servers];
                servers.iter().for_each(|id| self.renamed_servers.prefetch(&(*id, code)));
                self.renamed_histories.prefetch(&(state.history, code));
                renamings.push((at, names, code));
            }
        }
        for (at, names, code) in renamings.drain(..) {
            self.rename(parts, &mut states[at].1, (&names, code));
        }
        self.renamings = renamings;
        states.iter_mut().for_each(|(fingerprint, state)| *fingerprint = parts.fingerprint(state));
    }

    /// Does what [`SliceModel::stored`] does, except that it may return the names still to be given.
    fn store(&mut self, parts: &mut Parts, state: &mut NumberedState) -> Option<NameArray> {
        let model = parts.model;
        let forgets = model.slice.forgets && parts.budgets.value(state.budget).wipes == 0;
        let servers = &state.servers[..model.slice.servers];
        if forgets && servers.iter().any(|id| parts.servers[*id].renumbers) {
            *state = parts.numbers(&model.stored(parts.state(state)));
            return None;
        }
        if forgets && !self.terms_fall {
            self.forget_votes(parts, state);
        }
        if model.slice.forgets && model.timeless.is_some() {
            self.forget_times(parts, state);
            self.live.drop_the_dead(parts, state);
        }
        self.canonical_names(parts, &model.canonical.as_ref()?.classes, state)
    }

    /// Drops spent votes, and the history of terms that every disk has passed.
    fn forget_votes(&mut self, parts: &mut Parts, state: &mut NumberedState) {
        let mut passed = u32::MAX;
        for at in 0..parts.model.slice.servers {
            let server = state.servers[at];
            let part = parts.servers[server];
            passed = passed.min(part.term.into());
            let spent = part.candidate.map(usize::from).is_some_and(|candidate| {
                self.counted_votes.of(parts, (server, state.servers[candidate]), is_counted)
                    && !state.net.iter().any(|id| {
                        let it = &parts.messages[*id];
                        it.asks_for_vote && (it.from, it.to) == (candidate, at)
                    })
            });
            if spent || part.has_old_vote {
                state.servers[at] =
                    self.without_votes.of(parts, (server, spent.into()), |parts, key| {
                        parts.server(without_votes(&(), (*parts.servers.value(key.0), key.1 > 0)))
                    });
            }
        }
        state.history = self.without_past.of(parts, (state.history, passed), |parts, key| {
            parts.history(without_past(&(), (*parts.histories.value(key.0), Term(key.1.into()))))
        });
    }

    /// Drops the times that no longer matter.
    fn forget_times(&mut self, parts: &mut Parts, state: &mut NumberedState) {
        let count = parts.model.slice.servers;
        let servers = state.servers.map(|id| *parts.servers.value(id));
        let is_under_way = |wanted: &dyn Fn(&Envelope) -> bool| {
            state.net.iter().any(|id| wanted(&parts.messages[*id].it))
        };
        let history = parts.histories.value(state.history);
        let over = !timeless(parts).time_matters(&servers[..count], history, &is_under_way);
        for server in &mut state.servers[..count] {
            *server =
                self.timeless_servers.of(parts, (*server, over.into()), |parts, (server, over)| {
                    parts.server(timeless(parts).server(*parts.servers.value(server), over > 0))
                });
        }
        if over {
            state.clocks = timeless(parts).clocks;
        }
        state.change_messages(|message| {
            Some(self.timeless_messages.of(parts, (message, 0), |parts, (message, _)| {
                parts.message(timeless(parts).message(parts.messages[message].it))
            }))
        });
    }

    /// The canonical names of the servers. `None` if the model had to give them.
    fn canonical_names(
        &mut self,
        parts: &mut Parts,
        classes: &[Vec<usize>],
        state: &mut NumberedState,
    ) -> Option<NameArray> {
        let count = parts.model.slice.servers;
        let mut keys = [0u64; MAX_SERVERS];
        for (key, id) in keys.iter_mut().zip(&mut state.servers[..count]) {
            if parts.servers[*id].is_unsorted {
                *id = self.sorted_gates.of(parts, *id, with_sorted_gate);
            }
            *key = parts.servers[*id].signature;
        }
        add_clocks_to_keys(&mut keys[..count], state.clocks);
        for id in &state.net {
            let it = &parts.messages[*id];
            keys[it.from] = keys[it.from].wrapping_add(it.keys[0]);
            keys[it.to] = keys[it.to].wrapping_add(it.keys[1]);
        }
        let mut names = UNCHANGED;
        for class in classes {
            for (at, a) in class.iter().enumerate() {
                let (earlier, later) = (&class[..at], &class[at + 1..]);
                let place = earlier.iter().filter(|b| keys[**b] <= keys[*a]).count()
                    + later.iter().filter(|b| keys[**b] < keys[*a]).count();
                names[*a] = class[place] as u8;
                let Some(tied) = later.iter().find(|b| keys[**b] == keys[*a]) else { continue };
                let mut swapped = UNCHANGED;
                swapped.swap(*a, *tied);
                let mut other = state.clone();
                let code = code_of(parts, &swapped);
                self.rename(parts, &mut other, (&swapped, code));
                if parts.fingerprint(&other) != parts.fingerprint(state) {
                    // The keys do not decide, so the model compares all orders.
                    *state = parts.numbers(&parts.model.named(parts.state(state)));
                    return None;
                }
            }
        }
        Some(names)
    }

    fn rename(
        &mut self,
        parts: &mut Parts,
        state: &mut NumberedState,
        (names, code): (&NameArray, u32),
    ) {
        let names = &names[..parts.model.slice.servers];
        for (server, new) in state.servers.into_iter().zip(names) {
            state.servers[usize::from(*new)] =
                self.renamed_servers.of(parts, (server, code), |parts, (server, code)| {
                    let renamed = parts.server(Code(code).renamed(*parts.servers.value(server)));
                    with_sorted_gate(parts, renamed)
                });
            parts.servers.prefetch(state.servers[usize::from(*new)]);
        }
        for message in &mut state.net {
            *message = self.renamed_messages.of(parts, (*message, code), |parts, (id, code)| {
                parts.message(Code(code).renamed(parts.messages[id].it))
            });
        }
        state.history = self.renamed_histories.of(parts, (state.history, code), |parts, key| {
            parts.history(Code(key.1).renamed(*parts.histories.value(key.0)))
        });
        state.clocks = state.clocks.renamed(names);
    }
}

fn code_of(parts: &Parts, names: &NameArray) -> u32 {
    Code::of(&names[..parts.model.slice.servers]).0
}

fn is_counted(parts: &mut Parts, (voter, candidate): (Id, Id)) -> bool {
    let servers = (*parts.servers.value(voter), *parts.servers.value(candidate));
    vote_is_counted(&parts.model.silent.protocol.rules, servers)
}

/// Only an asynchronous network ignores the order in which messages leave a gate.
fn with_sorted_gate(parts: &mut Parts, server: Id) -> Id {
    match parts.model.slice.network {
        NetworkModel::Async => parts.server(in_order(*parts.servers.value(server))),
        NetworkModel::Pull { .. } => server,
    }
}

fn timeless<'a>(parts: &Parts<'a>) -> &'a Timeless {
    parts.model.timeless.as_ref().expect("the slice is timed")
}
