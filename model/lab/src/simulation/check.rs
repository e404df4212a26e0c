//! Checks what must hold after each operation.
//!
//! An operation changes only one server, so only the claims that depend on the change are checked
//! again. The end of a run checks everything, which must give the same result.

use quorate_spec::property::Claim;
use quorate_spec::property::cluster::leader_undisturbed;
use quorate_spec::role::Pace;
use quorate_spec::{Node, Role, WriteId};
use quorate_testbed::server::Server;
use quorate_testbed::server::cluster::ClusterView;

use super::cluster::SimulatedCluster;
use super::finding::{Findings, Invariant};

/// The parts of a server that an operation may have changed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ChangedParts {
    /// The log in memory.
    pub(crate) log: bool,
    /// The reported disk state, or the known commit index.
    pub(crate) durable: bool,
}

impl SimulatedCluster {
    /// Checks all claims about the whole cluster again.
    pub fn check_everything(&mut self) {
        let all = ChangedParts { log: true, durable: true };
        (0..self.servers.len()).for_each(|id| self.check(id, all));
    }

    /// Checks the claims that an operation of this server can violate, given the changed parts.
    pub(crate) fn check(&mut self, id: usize, changed: ChangedParts) {
        let server = &self.servers[id];
        let found = &mut self.found;
        let params = self.protocol.params;
        check_invariants(found, server, params.max_in_flight);
        found.claims(server.broken_on_disk(params));
        if let Some((leader, term)) = self.protected
            && leader == server.node.id()
        {
            found.require_claim(Claim::NonDisruption, leader_undisturbed(&server.node, term));
        }

        let servers = self.servers.iter().enumerate();
        let cluster = ClusterView {
            protocol: &self.protocol,
            first: self.first_configuration.clone(),
            history: &self.history,
            servers: servers.map(|(id, server)| (server, self.clocks.now(id))).collect(),
        };

        let mut claims = vec![Claim::ReadProgress, Claim::MatchIndexSound];
        // Passing time can only end leases, so a check after each operation is enough.
        claims.extend([Claim::LinearizableRead, Claim::LeaseExclusive]);
        if changed.log {
            let logs = [Claim::LogMatching, Claim::QuorumIntersection, Claim::SnapshotCommitted];
            claims.extend(logs);
        }
        // A commit changes no log, but both of these claims depend on it. Who can win an election
        // depends on the logs.
        if changed.log || changed.durable {
            claims.extend([Claim::QuorumLog, Claim::CommittedIsDurable, Claim::LeaderCompleteness]);
        }

        for claim in claims {
            found.require_claim(claim, cluster.holds(claim));
        }
    }
}

/// Checks what a single server must satisfy by itself.
fn check_invariants(found: &mut Findings, server: &Server, window: usize) {
    found.require(Invariant::LogIsOrdered, log_is_ordered(&server.node));
    found.require(Invariant::DiskFollowsMemory, disk_follows_memory(server));
    found.require(Invariant::DurableMarkIsTrue, durable_mark_is_true(server));
    found.require(Invariant::ProgressIsOrdered, progress_is_ordered(&server.node, window));
    found.require(Invariant::NothingHeldForEver, nothing_held_for_ever(server));
}

fn log_is_ordered(node: &Node) -> bool {
    let mut previous = node.log().base();
    node.log().ids().all(|id| {
        let follows = id.index == previous.index.next() && id.term >= previous.term;
        previous = id;
        follows && id.term <= node.current_term()
    })
}

fn disk_follows_memory(server: &Server) -> bool {
    let Server { node, disk, .. } = server;
    let recovered = disk.recovered(disk.pending.len());
    disk.pending.len() == node.unwritten().len()
        && recovered.hard_state == node.hard_state()
        && recovered.log == *node.log()
}

fn durable_mark_is_true(server: &Server) -> bool {
    let Server { node, disk, .. } = server;
    let mut marked = node.log().ids().take_while(|id| id.index <= node.durable_index());
    node.durable_index() <= node.log().last().index
        && marked.all(|id| disk.reported.log.contains(id))
}

fn progress_is_ordered(node: &Node, window: usize) -> bool {
    let Role::Leader(leadership) = node.role() else { return true };
    let end = node.log().last().index;

    leadership.peers.values().all(|peer| {
        let ordered = peer.match_index < peer.next_index && peer.next_index <= end.next();
        let pace_fits = match &peer.pace {
            Pace::Probe => true,
            Pace::Replicate(in_flight) => {
                in_flight.len() <= window
                    && in_flight.is_sorted()
                    && in_flight.iter().all(|last| *last > peer.match_index && *last <= end)
            }
            Pace::Snapshot(index) => {
                *index > peer.match_index
                    && *index <= node.log().base().index
                    && peer.next_index <= node.log().base().index
            }
        };
        ordered && pace_fits
    })
}

fn nothing_held_for_ever(server: &Server) -> bool {
    let pending = server.node.unwritten();
    let last = pending.last().map_or(WriteId::NONE, |write| write.id);
    server.gate.held().all(|(needs, _)| *needs <= last)
}
