//! Takes the first rounds of a benign run, until it meets a run whose end is known.
//!
//! The rest of a run depends only on its [`RunPosition`], so runs that meet share their verdict.
//! `benign_runs_give_the_same_verdicts_in_any_order_of_states` in `model/tests/tables.rs` guards that key.

use std::collections::BTreeMap;

use quorate_spec::property::{Claim, ClaimSet};
use quorate_testbed::server::Server;

use super::{BenignRun, ROUNDS, broken_from};
use crate::server::fingerprint::Fingerprint;
use crate::server::intern::{ByAddress, Interned};
use crate::state_space::model::SliceModel;
use crate::state_space::slice::Cutting;
use crate::state_space::state::{Servers, State};

/// A benign run without waiting reads, between two rounds of its first exchange.
pub(super) struct RunPosition {
    pub(super) servers: Servers,
    /// The cut links, one bit for each.
    pub(super) cut: u64,
    /// The number of the order in which the servers take turns.
    pub(super) order: usize,
    pub(super) rounds_left: usize,
}

impl RunPosition {
    pub(super) fn fingerprint(&self) -> Fingerprint {
        // Name every field, so that the compiler reports one that the fingerprint omits.
        let RunPosition { servers, cut, order, rounds_left } = self;

        let rest = [*cut, *order as u64, *rounds_left as u64].map(u64::to_le_bytes);
        let rest = Fingerprint::of_bytes(rest.as_flattened(), 2);
        servers.iter().fold(rest, |sum, server| sum + server.fingerprint())
    }
}

/// The claims that fail in the benign run with this order.
pub(super) fn broken_in_order(model: &SliceModel, state: &State, order: usize) -> ClaimSet {
    // A position does not say which reads were answered, so such a run cannot be looked up.
    if model.slice.claims.contains(Claim::ReadProgress) && !state.history.reads.is_empty() {
        return broken_from(&begin(model, state, order), &state.history.reads);
    }

    let servers = state.servers.iter().map(|server| {
        let key = (ByAddress(*server), peers_with_snapshot(model, state, server));
        model.benign.servers_at_start.of(model, key)
    });
    let cut = lasting_cut(model, state);
    let start = RunPosition { servers: servers.collect(), cut, order, rounds_left: ROUNDS };
    broken_in_rest_of_run(model, start)
}

/// Exchanges one round of messages. Many runs meet after it, so the rest is looked up.
fn broken_in_rest_of_run(model: &SliceModel, position: RunPosition) -> ClaimSet {
    let RunPosition { servers, cut, order, rounds_left } = position;
    let mut run = BenignRun::new(model, servers, cut, order);
    if rounds_left == 0 {
        return broken_from(&run, &BTreeMap::new());
    }

    let has_changed = run.round();
    let rounds_left = if has_changed { rounds_left - 1 } else { 0 };
    let next = RunPosition { servers: run.servers, cut, order, rounds_left };
    model.benign.rest_of_run.get_or(next.fingerprint(), |_| broken_in_rest_of_run(model, next))
}

/// The benign run from this state, before its first exchange.
pub(super) fn begin<'a>(model: &'a SliceModel, state: &State, order: usize) -> BenignRun<'a> {
    let mut run = BenignRun::new(model, state.servers.clone(), lasting_cut(model, state), order);
    for id in run.ids() {
        run.finish_pending_io(id, peers_with_snapshot(model, state, &state.server(id)));
    }
    run
}

/// What [`begin`] makes of one server.
pub(super) fn server_at_start(
    model: &SliceModel,
    server: Interned<Server>,
    peers_with_snapshot: u8,
) -> Interned<Server> {
    // Only this server acts, so copies of it can fill the other places.
    let copies = Servers::from_elem(server, model.slice.servers);
    let mut run = BenignRun::new(model, copies, 0, 0);

    let id = server.node.id();
    run.finish_pending_io(id, peers_with_snapshot);
    run.servers[id.0 as usize]
}

/// The links that are cut in a benign run. Links that can heal have healed.
fn lasting_cut(model: &SliceModel, state: &State) -> u64 {
    if model.slice.cutting == Cutting::Heals { 0 } else { state.budget.cut }
}

/// A bit for each peer that has this server's snapshot already, although the transfer has not ended.
fn peers_with_snapshot(model: &SliceModel, state: &State, server: &Server) -> u8 {
    if model.slice.snapshots == 0 {
        return 0;
    }

    let mut peers = 0;
    for peer in model.ids().filter(|peer| server.snapshot_in_flight_to(*peer).is_some()) {
        if state.server(peer).node.log().covers(server.node.log().base()) {
            peers |= 1 << peer.0;
        }
    }
    peers
}
