//! Takes the first rounds of a benign run, until it meets a run whose end is known.

use std::collections::BTreeMap;

use quorate_spec::NodeId;
use quorate_spec::property::{Claim, ClaimSet};
use quorate_testbed::server::Server;

use super::{BenignRun, ROUNDS, broken_from};
use crate::server::fingerprint::Fingerprint;
use crate::server::intern::{ByAddress, Interned};
use crate::state_space::model::SliceModel;
use crate::state_space::slice::Cutting;
use crate::state_space::state::{Servers, State};

/// The servers, the cut links, the number of an order, and the rounds left in the first exchange.
pub(super) type Exchanged = (Servers, u64, usize, usize);

/// The claims that fail in the benign run with this order. Links that can heal have healed; the
/// others stay cut.
pub(super) fn broken_in_turn(model: &SliceModel, state: &State, order: usize) -> ClaimSet {
    if model.slice.claims.contains(Claim::ReadProgress) && !state.history.reads.is_empty() {
        return broken_from(&begin(model, state, order), &state.history.reads);
    }
    let cut = lasting_cut(model, state);
    let settled = |it: &Interned<Server>| {
        model.benign.settled.of(model, (ByAddress(*it), arrived(model, state, it)))
    };
    broken_after(model, (state.servers.iter().map(settled).collect(), cut, order, ROUNDS))
}

fn lasting_cut(model: &SliceModel, state: &State) -> u64 {
    if model.slice.cutting == Cutting::Heals { 0 } else { state.budget.cut }
}

/// The benign run from this state, before its first exchange.
pub(super) fn begin<'a>(model: &'a SliceModel, state: &State, order: usize) -> BenignRun<'a> {
    let mut run = BenignRun::new(model, state.servers.clone(), lasting_cut(model, state), order);
    run.ids().for_each(|id| run.settle(id, arrived(model, state, &state.server(id))));
    run
}

/// A bit for each peer that has this server's snapshot already, although the transfer has not ended.
fn arrived(model: &SliceModel, state: &State, server: &Server) -> u8 {
    if model.slice.snapshots == 0 {
        return 0;
    }
    let has = |peer: &NodeId| {
        server.moves_snapshot_to(*peer).is_some()
            && state.server(*peer).node.log().covers(server.node.log().base())
    };
    model.ids().filter(has).fold(0, |bits, peer| bits | 1 << peer.0)
}

/// The server at the start of a benign run.
pub(super) fn settled(
    model: &SliceModel,
    (ByAddress(server), arrived): (ByAddress<Server>, u8),
) -> Interned<Server> {
    let (id, copies) = (server.node.id(), Servers::from_elem(server, model.slice.servers));
    let mut run = BenignRun::new(model, copies, 0, 0);
    run.settle(id, arrived);
    run.servers[id.0 as usize]
}

/// Exchanges one round of messages. Many runs meet after it, so the rest is looked up.
fn broken_after(model: &SliceModel, (servers, cut, order, rounds): Exchanged) -> ClaimSet {
    let mut run = BenignRun::new(model, servers, cut, order);
    if rounds == 0 {
        return broken_from(&run, &BTreeMap::new());
    }
    let rounds = if run.round() { rounds - 1 } else { 0 };
    let next = (run.servers, cut, order, rounds);
    model.benign.after.get_or(fingerprint(&next), |_| broken_after(model, next))
}

/// Names every field, so that the compiler reports an unused one.
pub(super) fn fingerprint((servers, cut, order, rounds): &Exchanged) -> Fingerprint {
    let rest = [*cut, *order as u64, *rounds as u64].map(u64::to_le_bytes);
    let rest = Fingerprint::of_bytes(rest.as_flattened(), 2);
    servers.iter().fold(rest, |sum, server| sum + server.fingerprint())
}
