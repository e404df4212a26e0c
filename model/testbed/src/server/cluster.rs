//! Checks the claims about several servers at one moment.

use quorate_spec::property::Claim;
use quorate_spec::property::cluster::{
    committed_is_durable, log_matching, match_index_sound, quorum_intersection, quorum_log,
    snapshot_committed,
};
use quorate_spec::property::history::History;
use quorate_spec::property::reads::{lease_exclusive, lease_read_is_linearizable, waits_for};
use quorate_spec::{Configuration, Index, Instant, Node, NodeId, Protocol};

use crate::rules::guards::Guards;
use crate::server::Server;

/// The servers of a cluster at one moment, and the history of their run.
pub struct ClusterView<'a> {
    /// The protocol that all servers run.
    pub protocol: &'a Protocol<Guards>,
    /// The cluster's initial configuration.
    pub first: Configuration,
    /// The history of the run, which no server sees.
    pub history: &'a History,
    /// The servers in order of their ids, each with the time on its clock.
    pub servers: Vec<(&'a Server, Instant)>,
}

impl ClusterView<'_> {
    /// The servers that answer lease reads now, each with its read index, by the read view that each
    /// has published.
    pub fn lease_reads(&self) -> impl Iterator<Item = (&Node, Index)> {
        self.servers.iter().filter_map(|(server, now)| {
            let view = self.protocol.read_view(&server.node);
            Some((&server.node, view.lease_read(*now).ok()?))
        })
    }

    /// Whether the claim holds now. Claims that are not about several servers count as true.
    pub fn holds(&self, claim: Claim) -> bool {
        let rules = &self.protocol.rules;
        let history = self.history;
        let server = |id: NodeId| self.servers[id.0 as usize].0;
        let servers = || self.servers.iter().map(|(server, _)| *server);
        let nodes =
            || -> Box<dyn Iterator<Item = &Node>> { Box::new(servers().map(|it| &it.node)) };

        match claim {
            Claim::QuorumIntersection => quorum_intersection(rules, nodes),
            Claim::LogMatching => {
                nodes().all(|a| nodes().all(|b| a.id() >= b.id() || log_matching(a.log(), b.log())))
            }
            Claim::MatchIndexSound => servers().all(|leader| {
                servers().all(|it| match_index_sound(&leader.node, &it.node, &it.disk.reported))
            }),
            Claim::CommittedIsDurable => {
                committed_is_durable(rules, history, nodes, |id| &server(id).disk.reported)
            }
            Claim::LeaderCompleteness => nodes()
                .all(|it| !it.is_leader() || history.is_complete(it.current_term(), it.log())),
            Claim::QuorumLog => quorum_log(rules, history, nodes),
            Claim::SnapshotCommitted => {
                nodes().all(|node| snapshot_committed(history, &self.first, node.log()))
            }
            Claim::LinearizableRead => {
                self.lease_reads().all(|(_, index)| lease_read_is_linearizable(history, index))
            }
            Claim::LeaseExclusive => self
                .lease_reads()
                .all(|(holder, _)| lease_exclusive(holder, history.leaders.keys().copied())),
            Claim::ReadProgress => {
                history.reads.keys().all(|(asked, token)| waits_for(&server(*asked).node, *token))
            }
            _ => true,
        }
    }
}
