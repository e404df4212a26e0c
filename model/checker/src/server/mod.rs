//! One server in the model. [`Server`] itself is in `quorate-testbed`; here its states are interned, and
//! `operation` lists what can happen to a server.

pub mod breach;
pub mod clocks;
pub mod duties;
pub mod fingerprint;
pub mod intern;
pub mod members;
mod operation;
mod witnessed;

use std::cell::RefCell;
use std::collections::BTreeSet;

use quorate_spec::{Envelope, NodeId, Rename};
use quorate_testbed::frozen;
use quorate_testbed::server::Server;

use crate::server::intern::{Interned, frozen_hash, internable};
pub(crate) use crate::server::operation::make_requests_due;
pub use crate::server::operation::{Operation, Pacing, Reaction, ServerModel};

internable!(frozen Server, signature);

/// A hash that does not depend on server names: the smallest frozen hash over all renamings of the
/// other servers that this server mentions.
fn signature(server: &Server) -> u64 {
    let others = mentioned_peers(server);
    let indices: Vec<usize> = (0..others.len()).collect();
    let hashes = permutations(&indices).into_iter().map(|order| {
        let mut renamed = server.clone();
        renamed.rename(&|id| match others.iter().position(|other| *other == id) {
            Some(position) => NodeId(order[position] as u64 + 1),
            None => NodeId(0),
        });
        sort_gate(&mut renamed);
        frozen_hash(&renamed)
    });
    hashes.min().unwrap_or_default()
}

/// The other servers that occur anywhere in this server's state, in the order of their ids.
fn mentioned_peers(server: &Server) -> Vec<NodeId> {
    // A renaming that changes nothing visits every id.
    let mentioned = RefCell::new(BTreeSet::new());
    server.clone().rename(&|id| {
        mentioned.borrow_mut().insert(id);
        id
    });
    mentioned.into_inner().into_iter().filter(|id| *id != server.node.id()).collect()
}

impl Interned<Server> {
    /// The server under new names, which are indexed by the old ones.
    #[must_use]
    pub fn renamed(self, names: &[usize]) -> Interned<Server> {
        let mut server = (*self).clone();
        server.rename(&|id| NodeId(names[id.0 as usize] as u64));
        Interned::new(server)
    }
}

/// The server with the messages at its gate sorted, so that their order of arrival does not matter.
///
/// The symmetry reduction sorts only under the asynchronous network. That network delivers in any order,
/// so sorting loses no run. `the_reductions_change_no_verdict` (`model/tests/reductions.rs`) guards this.
pub(crate) fn with_sorted_gate(server: Interned<Server>) -> Interned<Server> {
    if server.gate.held().count() < 2 {
        return server;
    }
    let mut sorted = (*server).clone();
    sort_gate(&mut sorted);
    Interned::new(sorted)
}

/// Sorts the messages at the gate in the order that every release has.
fn sort_gate(server: &mut Server) {
    let mut held = Vec::from_iter(server.gate.held().cloned());
    held.sort_by(frozen::order);

    // This sorts the writes too, which `items_mut` cannot change.
    server.gate.sort();
    for (place, (_, message)) in server.gate.items_mut().zip(held) {
        *place = message;
    }
}

internable!(frozen Envelope, |envelope| frozen_hash(&envelope.message));

/// All permutations of the items.
pub fn permutations(items: &[usize]) -> Vec<Vec<usize>> {
    let Some((first, rest)) = items.split_first() else { return vec![Vec::new()] };
    let mut all = Vec::new();
    for shorter in permutations(rest) {
        for at in 0..=shorter.len() {
            let mut longer = shorter.clone();
            longer.insert(at, *first);
            all.push(longer);
        }
    }
    all
}
