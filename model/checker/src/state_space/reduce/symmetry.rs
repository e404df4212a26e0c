//! Merges states that differ only in the names of their servers (symmetry reduction).
//!
//! Each state gets canonical names. Servers are sorted by a signature that renaming does not
//! change. If two signatures are equal, the smallest of the remaining orders is chosen. Any choice
//! among equivalent states is sound; a better choice merges more states.
//!
//! A signature must tell the other servers apart. One that treats them all alike merges fewer states, and
//! its traces cannot be translated back to the original names.
//!
//! **Why no violation is lost.** Only servers that the slice treats alike are renamed (`Slice::alike`).
//! The protocol and the claims treat all names alike. So a renamed state has the same runs under other
//! names, and they break the same claims. A bug that singles out one name can be missed.
//!
//! **Tests.** `prop_a_step_commutes_with_renaming_the_servers` in `spec/tests/commuting_laws.rs` tests
//! that premise for the protocol, and `model/tests/progress.rs` for the claims about progress.
//! `the_reductions_change_no_verdict` in `model/tests/reductions.rs` compares the verdicts with and
//! without canonical names, for every mutant (`.ci/long reductions`).

use std::cmp::Ordering;
use std::sync::Arc;

use quorate_spec::property::history::History;
use quorate_spec::{Envelope, NodeId, Rename};
use quorate_testbed::server::Server;

use crate::server::clocks::Leeway;
use crate::server::intern::{Internable, Interned, frozen_hash};
use crate::server::permutations;
use crate::server::with_sorted_gate;
use crate::state_space::slice::{NetworkModel, Slice};
use crate::state_space::slots::CacheMemory;
use crate::state_space::state::{Net, Servers, State};
use crate::state_space::table::MemoTable;

/// The new name of each server, indexed by the old name.
type Names = smallvec::SmallVec<u8, 6>;
type Keys = smallvec::SmallVec<u64, 6>;

/// All new names in one number, with three bits for each server.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct Renaming(pub(crate) u32);

impl Renaming {
    pub(crate) fn of(names: &[u8]) -> Renaming {
        let names = names.iter().enumerate();
        Renaming(names.fold(0, |renaming, (old, new)| renaming | u32::from(*new) << (3 * old)))
    }

    pub(crate) fn new_name(self, old: NodeId) -> NodeId {
        NodeId(u64::from(self.0 >> (3 * old.0) & 7))
    }

    /// The value under the new names.
    pub(crate) fn renamed<T: Internable + Rename + Clone>(self, value: Interned<T>) -> Interned<T> {
        renamed(&(), (value, self))
    }
}

/// The possible renamings of a slice, with a cache of their results.
pub(crate) struct Canonical {
    /// The groups of interchangeable servers.
    pub(crate) classes: Vec<Vec<usize>>,
    /// Whether to sort the messages held at a gate. In an asynchronous network, a server adds its
    /// requests in the order of the receivers' names.
    sorts_gates: bool,
    servers: MemoTable<(), (Interned<Server>, Renaming), Interned<Server>>,
    envelopes: MemoTable<(), (Interned<Envelope>, Renaming), Interned<Envelope>>,
    histories: MemoTable<(), (Interned<History>, Renaming), Interned<History>>,
}

impl Canonical {
    /// The renamings among servers that the slice treats alike.
    #[must_use]
    pub(crate) fn new(slice: &Slice, memory: &Arc<CacheMemory>) -> Canonical {
        Canonical {
            classes: slice.alike(),
            sorts_gates: slice.network == NetworkModel::Async,
            servers: MemoTable::new(memory, renamed),
            envelopes: MemoTable::new(memory, renamed),
            histories: MemoTable::new(memory, renamed),
        }
    }

    /// The state under its canonical names.
    #[must_use]
    pub(crate) fn of(&self, mut state: State) -> State {
        if self.sorts_gates {
            state.servers.iter_mut().for_each(|server| *server = with_sorted_gate(*server));
        }

        let keys = keys(&state);
        let mut names = identity(&state);
        let mut has_ties = false;
        for class in &self.classes {
            has_ties |= sort_by_key(class, &keys, &mut names);
        }
        if !has_ties || self.ties_are_symmetric(&state, &keys) {
            return if is_identity(&names) { state } else { self.renamed(&state, &names) };
        }

        // The keys do not decide, so compare the states of all orders that they allow.
        let mut orders = vec![identity(&state)];
        for class in &self.classes {
            orders = sorted_within(class, &keys, orders);
        }
        let renamed = orders.iter().map(|names| self.renamed(&state, names));
        let least = renamed.min_by(compare);
        least.unwrap_or(state)
    }

    /// Whether swapping servers with equal keys leaves the state unchanged. Any order will do then.
    fn ties_are_symmetric(&self, state: &State, keys: &Keys) -> bool {
        self.classes.iter().all(|class| {
            class.iter().enumerate().all(|(at, a)| {
                let tied = class[at + 1..].iter().find(|b| keys[**b] == keys[*a]);
                tied.is_none_or(|b| {
                    let mut names = identity(state);
                    names.swap(*a, *b);
                    self.renamed(state, &names) == *state
                })
            })
        })
    }

    fn renamed(&self, state: &State, names: &Names) -> State {
        if is_identity(names) {
            return state.clone();
        }

        let renaming = Renaming::of(names);
        let mut servers: Servers = state.servers.clone();
        for (old, server) in state.servers.iter().enumerate() {
            let server = self.servers.of(&(), (*server, renaming));
            let server = if self.sorts_gates { with_sorted_gate(server) } else { server };
            servers[usize::from(names[old])] = server;
        }

        let rename = |envelope: &Interned<Envelope>| self.envelopes.of(&(), (*envelope, renaming));
        let mut net: Net = state.net.iter().map(rename).collect();
        net.sort_unstable();

        let history = self.histories.of(&(), (state.history, renaming));
        let clocks = state.clocks.renamed(names);
        State { servers, net, history, clocks, ..state.clone() }
    }
}

fn renamed<T: Internable + Rename + Clone>(
    (): &(),
    (value, renaming): (Interned<T>, Renaming),
) -> Interned<T> {
    let mut copy = (*value).clone();
    copy.rename(&|id| renaming.new_name(id));
    Interned::new(copy)
}

/// Orders the renamings of one state by the hashes of their parts.
fn compare(first: &State, second: &State) -> Ordering {
    let clocks = |state: &State| frozen_hash(&state.clocks.packed());
    (&first.servers, &first.net, first.history)
        .cmp(&(&second.servers, &second.net, second.history))
        .then_with(|| clocks(first).cmp(&clocks(second)))
}

/// The names that rename no server.
fn identity(state: &State) -> Names {
    (0..state.servers.len() as u8).collect()
}

fn is_identity(names: &Names) -> bool {
    names.iter().enumerate().all(|(old, new)| old == usize::from(*new))
}

/// Names the members of a class in the order of their keys. Returns whether two keys are equal.
fn sort_by_key(class: &[usize], keys: &[u64], names: &mut Names) -> bool {
    let mut members: smallvec::SmallVec<usize, 6> = class.into();
    members.sort_unstable_by_key(|member| keys[*member]);
    for (place, member) in class.iter().zip(&members) {
        names[*member] = *place as u8;
    }
    members.windows(2).any(|pair| keys[pair[0]] == keys[pair[1]])
}

/// A key for each server that renaming does not change. It combines the server's content, how far
/// its clock may advance, and the messages under way from and to it.
fn keys(state: &State) -> Keys {
    let mut keys: Keys = state.servers.iter().map(|server| server.signature()).collect();
    add_clocks_to_keys(&mut keys, state.clocks);
    for envelope in &state.net {
        for (id, key) in [envelope.from, envelope.to].into_iter().zip(keys_of_message(*envelope)) {
            keys[id.0 as usize] = keys[id.0 as usize].wrapping_add(key);
        }
    }
    keys
}

/// Adds to each server's signature how far its clock may gain on the others.
pub(crate) fn add_clocks_to_keys(keys: &mut [u64], clocks: Leeway) {
    if !clocks.has_own_clocks() {
        return;
    }

    let signatures = Keys::from(&*keys);
    for (id, key) in keys.iter_mut().enumerate() {
        for (other, signature) in signatures.iter().enumerate().filter(|(other, _)| *other != id) {
            let room = clocks.of(NodeId(id as u64), NodeId(other as u64));
            *key = key.wrapping_add(frozen_hash(&(room, signature)).rotate_left(41));
        }
    }
}

/// What a message adds to the keys of its sender and its receiver. The rotations tell the two apart.
pub(crate) fn keys_of_message(envelope: Interned<Envelope>) -> [u64; 2] {
    [7, 23].map(|by| envelope.signature().rotate_left(by))
}

/// Extends each order with every order of the class's members that is sorted by their keys.
fn sorted_within(class: &[usize], keys: &[u64], orders: Vec<Names>) -> Vec<Names> {
    let mut members: Vec<usize> = class.to_vec();
    members.sort_by_key(|member| keys[*member]);

    let mut ranked: Vec<Vec<usize>> = vec![Vec::new()];
    for group in members.chunk_by(|a, b| keys[*a] == keys[*b]) {
        let mut longer = Vec::new();
        for start in &ranked {
            for order in permutations(group) {
                longer.push(start.iter().copied().chain(order).collect());
            }
        }
        ranked = longer;
    }

    let mut result = Vec::new();
    for names in &orders {
        for order in &ranked {
            let mut names = names.clone();
            for (place, member) in class.iter().zip(order) {
                names[*member] = *place as u8;
            }
            result.push(names);
        }
    }
    result
}
