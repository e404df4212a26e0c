//! Gives servers their canonical names by looking up renamed parts. `reduce::symmetry` defines the names.

use super::memo::{ColumnMemo, Memo};
use super::numbering::Id;
use super::parts::{NumberedState, Parts};
use crate::server::with_sorted_gate;
use crate::state_space::model::SliceModel;
use crate::state_space::reduce::symmetry::{Renaming, add_clocks_to_keys};
use crate::state_space::slice::NetworkModel;
use crate::state_space::state::MAX_SERVERS;

/// The new name of each server, indexed by the old name.
type NameArray = [u8; MAX_SERVERS];

const UNCHANGED: NameArray = [0, 1, 2, 3, 4, 5, 6];

/// One thread's tables of renamed parts.
#[derive(Clone)]
pub(super) struct Namer {
    /// For each server, the names of the servers that the slice treats like it.
    classes: [NameArray; MAX_SERVERS],
    sorted_gates: Memo<Id, Id>,
    servers: ColumnMemo<Id>,
    messages: ColumnMemo<Id>,
    histories: ColumnMemo<Id>,
}

impl Namer {
    pub(super) fn new(model: &SliceModel, alike: &[Vec<usize>]) -> Namer {
        let mut classes = UNCHANGED.map(|name| [name; MAX_SERVERS]);
        for class in alike {
            let names = std::array::from_fn(|at| class.get(at).map_or(0, |name| *name as u8));
            class.iter().for_each(|server| classes[*server] = names);
        }

        Namer {
            classes,
            sorted_gates: Memo::new(model),
            servers: Memo::new(model),
            messages: Memo::new(model),
            histories: Memo::new(model),
        }
    }

    /// Does what [`SliceModel::named`] does.
    #[inline(always)]
    pub(super) fn give_names(
        &mut self,
        parts: &mut Parts,
        state: &mut NumberedState,
        count: usize,
    ) {
        let keys = self.keys(parts, state, count);

        // A server's place in its class is the number of members that sort before it.
        let mut places = [0; MAX_SERVERS];
        let mut has_ties = false;
        for b in 0..count {
            for a in 0..b {
                let are_alike = self.are_alike(a, b);
                places[a] += usize::from(are_alike & (keys[b] < keys[a]));
                places[b] += usize::from(are_alike & (keys[a] <= keys[b]));
                has_ties |= are_alike & (keys[a] == keys[b]);
            }
        }

        if has_ties && !self.ties_are_symmetric(parts, state, &keys[..count]) {
            // The keys do not decide, so the model compares all orders.
            *state = parts.numbers(&parts.model.named(parts.state(state)));
            return;
        }

        let mut names = UNCHANGED;
        (0..count).for_each(|at| names[at] = self.classes[at][places[at]]);
        if names != UNCHANGED {
            self.rename(parts, state, &names, count);
        }
    }

    #[inline(always)]
    fn are_alike(&self, a: usize, b: usize) -> bool {
        self.classes[a][0] == self.classes[b][0]
    }

    /// The keys by which the servers are sorted.
    #[inline(always)]
    fn keys(
        &mut self,
        parts: &mut Parts,
        state: &mut NumberedState,
        count: usize,
    ) -> [u64; MAX_SERVERS] {
        let mut keys = [0u64; MAX_SERVERS];
        for (key, id) in keys.iter_mut().zip(&mut state.servers[..count]) {
            if parts.servers[*id].is_unsorted {
                *id = self.sorted_gates.of(parts, *id, sorted_if_async);
            }
            *key = parts.servers[*id].signature;
        }

        if state.clocks.has_own_clocks() {
            add_clocks_to_keys(&mut keys[..count], state.clocks);
        }
        for id in &state.net {
            let it = &parts.messages[*id];
            for (end, key) in it.ends().into_iter().zip(it.keys) {
                keys[end] = keys[end].wrapping_add(key);
            }
        }
        keys
    }

    /// Whether swapping servers with equal keys leaves the state unchanged. Any order will do then.
    #[inline(never)]
    fn ties_are_symmetric(
        &mut self,
        parts: &mut Parts,
        state: &NumberedState,
        keys: &[u64],
    ) -> bool {
        (0..keys.len()).all(|a| {
            let tied = (a + 1..keys.len()).find(|b| self.are_alike(a, *b) && keys[*b] == keys[a]);
            tied.is_none_or(|b| {
                let mut swapped = UNCHANGED;
                swapped.swap(a, b);
                let mut other = state.clone();
                self.rename(parts, &mut other, &swapped, keys.len());
                parts.fingerprint(&other) == parts.fingerprint(state)
            })
        })
    }

    #[inline(always)]
    fn rename(
        &mut self,
        parts: &mut Parts,
        state: &mut NumberedState,
        names: &NameArray,
        count: usize,
    ) {
        let place = place_of(names);
        let names = &names[..count];
        let Renaming(code) = Renaming::of(names);

        for (server, new) in state.servers.into_iter().zip(names) {
            let renamed = self.servers.beside(
                parts,
                (server, code),
                |parts, id| parts.servers[id].renamed.get_mut(place),
                |parts, (id, code)| {
                    let renamed = parts.server(Renaming(code).renamed(*parts.servers.value(id)));
                    sorted_if_async(parts, renamed)
                },
            );
            state.servers[usize::from(*new)] = renamed;
            parts.servers.prefetch(renamed);
        }

        for message in &mut state.net {
            *message = self.messages.beside(
                parts,
                (*message, code),
                |parts, id| parts.messages[id].renamed.get_mut(place),
                |parts, (id, code)| {
                    parts.message(Renaming(code).renamed(*parts.messages.value(id)))
                },
            );
            parts.messages.prefetch(*message);
        }

        state.history = self.histories.beside(
            parts,
            (state.history, code),
            |parts, id| parts.histories[id].renamed.get_mut(place),
            |parts, (id, code)| parts.history(Renaming(code).renamed(*parts.histories.value(id))),
        );
        parts.histories.prefetch(state.history);
        state.clocks = state.clocks.renamed(names);
    }
}

/// The position of a renaming in a part's [`Renamed`](super::parts::Renamed). It lies beyond the end if the
/// renaming moves a server after the third. The renaming must move some server.
#[inline(always)]
fn place_of(names: &NameArray) -> usize {
    if names[3..] != UNCHANGED[3..] {
        return usize::MAX;
    }

    // The lexicographic rank among the six orders of three names, without the unchanged order.
    2 * usize::from(names[0]) + usize::from(names[1] > names[2]) - 1
}

/// Only an asynchronous network ignores the order in which messages leave a gate.
fn sorted_if_async(parts: &mut Parts, server: Id) -> Id {
    match parts.model.slice.network {
        NetworkModel::Async => parts.server(with_sorted_gate(*parts.servers.value(server))),
        NetworkModel::Pull { .. } => server,
    }
}
