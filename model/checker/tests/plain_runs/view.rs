//! What no reduction may lose of a state.

use std::hash::{BuildHasher, Hash};

use foldhash::quality::FixedState;
use quorate_checker::state_space::model::SliceModel;
use quorate_checker::state_space::state::Budget;
use quorate_spec::Instant;
use quorate_testbed::server::Server;

/// A hash of the budgets, and of each server's term, role, lease, vote, log and disk. It has no times and
/// no messages. Its parts are summed, so that the order of the servers does not matter.
#[derive(PartialEq, Eq, Hash)]
pub(crate) struct View(u64);

impl View {
    /// The view of these servers, each with the time on its clock.
    pub(crate) fn of<'a>(
        model: &SliceModel,
        servers: impl Iterator<Item = (&'a Server, Instant)>,
        budget: Budget,
    ) -> View {
        let hashes = servers.map(|(server, now)| hash_of_server(model, server, now));
        View(hashes.fold(hash(budget), u64::wrapping_add))
    }
}

fn hash_of_server(model: &SliceModel, server: &Server, now: Instant) -> u64 {
    let Server { node, disk, .. } = server;
    let leadership = node.leadership().map(|it| {
        let matches = it.peers.values().map(|peer| hash(peer.match_index));
        (matches.fold(0, u64::wrapping_add), it.reads.len(), it.transfer.is_some())
    });

    // The model lets a lease of the last term last for ever.
    let has_successor = node.current_term().0 < model.slice.max_term;
    let has_lease = has_successor && model.silent.protocol.read_view(node).lease_read(now).is_ok();

    let role = (node.role().name(), node.leader().is_some(), leadership, has_lease);
    let votes = (node.voted_for().is_some(), node.campaign().map(|it| it.granted.len()));
    let log = (node.log(), node.commit_index(), node.forwards().len());
    let on_disk = (disk.reported.hard_state.current_term, &disk.reported.log, disk.pending.len());
    hash((node.current_term(), role, votes, log, on_disk))
}

fn hash(value: impl Hash) -> u64 {
    FixedState::default().hash_one(value)
}
