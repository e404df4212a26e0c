//! Lists the ways in which a calm can begin.

use std::fmt;

use quorate_spec::{Body, Configuration, Index, NodeId};
use quorate_testbed::server::narrate::names;

use crate::simulation::cluster::SimulatedCluster;

/// Only the first so many servers can stay down. Each further one would double the outsets.
const MOST_DOWN: usize = 7;

texts! {
    /// What happens between the run and its calm.
    pub(super) enum LastFault
    None "the messages under way arrive";
    Loss "all messages under way are lost";
    Blackout "all servers finish their writes and restart, all messages under way are lost";
}

/// How a calm begins.
#[derive(Clone, Copy)]
pub(super) struct Outset {
    pub(super) fault: LastFault,
    /// A bit for each server that stays down.
    down: u32,
}

impl Outset {
    /// The outsets with this fault in which the live servers must make progress. In the first one, no
    /// server is down.
    pub(super) fn all(cluster: &SimulatedCluster, fault: LastFault) -> Vec<Outset> {
        let known = known_configurations(cluster, fault);
        let outsets =
            (0..1 << cluster.servers.len().min(MOST_DOWN)).map(|down| Outset { fault, down });
        outsets.filter(|outset| outset.leaves_quorums(&known)).collect()
    }

    pub(super) fn is_down(self, id: NodeId) -> bool {
        self.down.unbounded_shr(id.0 as u32) & 1 == 1
    }

    pub(super) fn has_servers_down(self) -> bool {
        self.down != 0
    }

    /// Whether the live servers know some members, and are a quorum of all members that they know.
    fn leaves_quorums(self, known: &[(NodeId, Configuration)]) -> bool {
        let mut of_live = known.iter().filter(|(id, _)| !self.is_down(*id)).peekable();
        of_live.peek().is_some()
            && of_live.all(|(_, members)| members.is_quorum(|id| !self.is_down(id)))
    }
}

/// Each configuration that may yet decide, with a server that has it or is about to receive it.
fn known_configurations(
    cluster: &SimulatedCluster,
    fault: LastFault,
) -> Vec<(NodeId, Configuration)> {
    let mut known = Vec::new();
    let mut add = |id: NodeId, members: &Configuration| {
        if !members.voters.is_empty() {
            known.push((id, members.clone()));
            known.extend(members.target.iter().map(|target| (id, members.enter_joint(target))));
        }
    };

    for node in cluster.servers.iter().map(|server| &server.node) {
        // A restart may lose the commit index.
        let commit = if fault == LastFault::Blackout { Index::ZERO } else { node.commit_index() };
        add(node.id(), node.log().configuration());
        node.log().superseded_configuration(commit).inspect(|it| add(node.id(), it));
    }

    for envelope in cluster.network.under_way().filter(|_| fault == LastFault::None) {
        match &envelope.message.body {
            Body::AppendEntries { entries, .. } => {
                entries.configurations.iter().for_each(|(_, it)| add(envelope.to, it));
            }
            Body::InstallSnapshot { snapshot } => add(envelope.to, &snapshot.configuration),
            _ => {}
        }
    }
    known
}

impl fmt::Display for Outset {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "suppose that every link heals, {}, and nothing else fails", self.fault.words())?;

        let down = (0..MOST_DOWN as u64).map(NodeId).filter(|id| self.is_down(*id));
        match self.down.count_ones() {
            0 => Ok(()),
            1 => write!(f, ", but {} stays down", names(down, "")),
            _ => write!(f, ", but {} stay down", names(down, " and ")),
        }
    }
}
