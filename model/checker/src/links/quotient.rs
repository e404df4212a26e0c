//! Merges states that differ only in how much has happened before them. The graph is then finite
//! although terms are unbounded, and a behaviour that repeats forever is a cycle in it.
//!
//! - Terms are renumbered in order, without gaps.
//! - Of consecutive entries that cannot be distinguished, only the last one stays. Each log has all
//!   of them or none, or each pair of logs differs in all of them. No index that a server knows
//!   lies between them.
//! - Servers that the cut links treat alike get canonical names.
//! - Information that no server can see is dropped.
//!
//! A gap between two terms, or between the ends of two logs, represents every wider gap.
//! `widened_terms` and `widened_logs` create the states with a wider gap, and the search
//! continues from them too. So the quotient has every run of the protocol, and perhaps more. A
//! cycle counts only after it was replayed in concrete states (`lasso.rs`).
//!
//! The tests that this file names without a path are in `model/tests/quotient.rs`.

use std::cell::RefCell;
use std::collections::HashMap;

use quorate_spec::property::ClaimSet;
use quorate_spec::property::history::History;
use quorate_spec::{Index, Node, NodeId, Numbers, Renumber, Role, Term};
use quorate_testbed::server::Server;

use super::clock::Timed;
use super::graph::exchanges;
use crate::server::intern::Interned;
use crate::server::permutations;
use crate::state_space::model::SliceModel;
use crate::state_space::state::{Budget, Servers, State, link};

/// The new name of each server, indexed by the old name.
type Permutation = Vec<usize>;

/// The result of each renaming, by its position, for each server.
type RenamedServers =
    HashMap<(Interned<Server>, usize), Interned<Server>, foldhash::fast::FixedState>;

/// The quotient for a pattern of cut links.
pub struct Quotient {
    /// Every renaming that preserves the cut links. The first one changes nothing.
    renamings: Vec<Permutation>,
    /// A cache of renamed servers.
    renamed: RefCell<RenamedServers>,
}

impl Quotient {
    /// The quotient for this many servers with these cut links.
    pub fn new(servers: usize, cut: u64) -> Quotient {
        let ids: Vec<usize> = (0..servers).collect();
        let mut renamings = permutations(&ids);
        renamings.retain(|names| preserves_cuts(names, cut));
        renamings.sort_unstable();
        Quotient { renamings, renamed: RefCell::default() }
    }

    /// A larger quotient, in which every server keeps its name.
    pub fn without_renaming(servers: usize) -> Quotient {
        Quotient { renamings: vec![(0..servers).collect()], renamed: RefCell::default() }
    }

    /// The state that represents all states equivalent to this one.
    ///
    /// The renaming loses no violation: it maps cut links to cut links, and neither a step nor a verdict
    /// depends on names. `server_names_do_not_change_the_verdicts` guards that, for three servers.
    pub fn of(&self, model: &SliceModel, timed: &Timed) -> Timed {
        let state = normalized(&timed.state);
        let is_busy = !exchanges(model, &state).is_empty();
        let clock = timed.clock;
        let Timed { state, clock } = Timed { state, clock }.normalized(is_busy);

        // Choose the order with the smallest signatures, which no renaming changes. Among equal
        // ones, choose by content.
        let keys: Vec<_> = self.renamings.iter().map(|names| signatures(&state, names)).collect();
        let least = keys.iter().min();
        let ties = (0..keys.len()).filter(|at| Some(&keys[*at]) == least);

        let renamed =
            |at| (self.renamed_servers(&state.servers, at), clock.renamed(&self.renamings[at]));
        let (servers, clock) = ties.map(renamed).min().unwrap_or_default();
        Timed { state: State { servers, ..state }, clock }
    }

    fn renamed_servers(&self, servers: &Servers, renaming: usize) -> Servers {
        let names = &self.renamings[renaming];
        let mut renamed = servers.clone();
        for (old, server) in servers.iter().enumerate() {
            let mut memo = self.renamed.borrow_mut();
            renamed[names[old]] =
                *memo.entry((*server, renaming)).or_insert_with(|| server.renamed(names));
        }
        renamed
    }
}

/// Whether the same links are cut under the new names.
fn preserves_cuts(names: &[usize], cut: u64) -> bool {
    let is_cut = |a: usize, b: usize| cut & link(NodeId(a as u64), NodeId(b as u64)) != 0;
    let mut pairs = (0..names.len()).flat_map(|a| (0..names.len()).map(move |b| (a, b)));
    pairs.all(|(a, b)| is_cut(a, b) == is_cut(names[a], names[b]))
}

/// The signatures of the servers, in the order of their new names.
fn signatures(state: &State, names: &[usize]) -> Vec<u64> {
    let mut signatures = vec![0; names.len()];
    for (old, new) in names.iter().enumerate() {
        signatures[*new] = state.servers[old].signature();
    }
    signatures
}

/// The state with new numbers, and without what only the checker sees.
///
/// This loses no run: a step only compares terms and indices, or takes the next one
/// (`spec/tests/renumber.rs`). A step that takes the next one is also tried with a wider gap.
/// `concrete_runs_stay_within_the_quotient` guards that, with random runs.
fn normalized(state: &State) -> State {
    let kept = kept_indices(state);
    let terms = kept_terms(state, &kept);
    let term = |term: Term| Term(terms.partition_point(|other| *other < term) as u64);
    let index = |at: Index| Index(kept.partition_point(|kept| *kept <= at.0) as u64);
    let servers = renumbered(state, Numbers { term: &term, index: &index });

    let history = Interned::new(History::default());
    let budget = Budget { cut: state.budget.cut, ..Budget::default() };
    State { servers, history, budget, broken: ClaimSet::NONE, ..state.clone() }
}

/// The state with a wider gap between this server's term and the next higher one. The server can
/// then reach a term that no other server is in. `None` if no term is higher.
pub(super) fn widened_terms(timed: &Timed, id: NodeId) -> Option<Timed> {
    let own = timed.state.server(id).node.current_term();
    if timed.state.servers.iter().all(|server| server.node.current_term() <= own) {
        return None;
    }

    let numbers =
        Numbers { term: &|at| if at > own { at.next() } else { at }, index: &|index| index };
    Some(widened(timed, numbers))
}

/// The state with one more entry in every log that is longer than this server's. The server can
/// then append an entry and still have a shorter log. `None` if no log is longer.
pub(super) fn widened_logs(timed: &Timed, id: NodeId) -> Option<Timed> {
    let own = timed.state.server(id).node.log().last().index;
    if timed.state.servers.iter().all(|server| server.node.log().last().index <= own) {
        return None;
    }

    let numbers =
        Numbers { term: &|term| term, index: &|at| if at > own { at.next() } else { at } };
    Some(widened(timed, numbers))
}

fn widened(timed: &Timed, to: Numbers<'_>) -> Timed {
    let servers = renumbered(&timed.state, to);
    Timed { state: State { servers, ..timed.state.clone() }, clock: timed.clock }
}

fn renumbered(state: &State, to: Numbers<'_>) -> Servers {
    let renumber = |server: &Interned<Server>| {
        let mut server = (**server).clone();
        server.renumber(to);
        Interned::new(server)
    };
    state.servers.iter().map(renumber).collect()
}

/// The indices of the entries that stay, in order.
fn kept_indices(state: &State) -> Vec<u64> {
    let nodes = || state.servers.iter().map(|server| &server.node);
    let last = nodes().map(|node| node.log().last().index.0).max().unwrap_or(0);
    let mut is_known = vec![false; last as usize + 2];
    for index in nodes().flat_map(known_indices) {
        is_known[index.0 as usize] = true;
    }

    let terms = |at: u64| nodes().map(move |node| node.log().term_at(Index(at)));
    // For each log, the first log that has the same entry at this index.
    let alike = |at: u64| -> Vec<usize> {
        terms(at).map(|term| terms(at).position(|other| other == term).unwrap_or(0)).collect()
    };
    let stays = |at: &u64| is_known[*at as usize] || alike(*at) != alike(at + 1);
    (1..=last).filter(stays).collect()
}

/// The last indices of everything that the server knows about logs.
fn known_indices(node: &Node) -> Vec<Index> {
    let mut known = vec![node.log().last().index, node.commit_index(), node.durable_index()];
    if let Role::Leader(leadership) = node.role() {
        for peer in leadership.peers.values() {
            known.extend([peer.match_index, peer.next_index.previous()]);
        }
    }
    known
}

/// The remaining terms, in order. The first one is 0, the term of the empty prefix.
fn kept_terms(state: &State, kept: &[u64]) -> Vec<Term> {
    let mut terms = vec![Term(0)];
    for server in &state.servers {
        let node = &server.node;
        terms.push(node.current_term());
        terms.extend(kept.iter().filter_map(|index| node.log().term_at(Index(*index))));
    }
    terms.sort_unstable();
    terms.dedup();
    terms
}
