//! Judges whether the voters that a change of the members asks for could commit now.
//!
//! A configuration is in force as soon as it is in the log. If its voters have no running majority, the cluster
//! commits nothing more, not even a change that would undo it.

use std::collections::{BTreeMap, BTreeSet};

use quorate_spec::{Configuration, Duration, Index, Node, NodeId, Params, Target, Term};

use crate::driver::snapshots::Snapshots;

/// What a leader has heard from the other members, at one moment.
#[derive(Clone, Debug)]
pub(crate) struct RollCall {
    pub(crate) term: Term,
    pub(crate) configuration: Configuration,
    pub(crate) election_timeout: Duration,
    /// The latest round of reads. Every later request carries it, also a heartbeat to a learner.
    round: u64,
    commit_index: Index,
    peers: BTreeMap<NodeId, PeerAnswer>,
}

#[derive(Clone, Copy, Debug)]
struct PeerAnswer {
    /// The latest round that the peer has answered.
    round: u64,
    /// Zero if the peer has lost its snapshot.
    match_index: Index,
}

/// Why some voters have no majority.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Shortfall {
    Silent(BTreeSet<NodeId>),
    /// These voters answer, but writes would wait until they have caught up.
    Behind(BTreeSet<NodeId>),
}

impl RollCall {
    /// `None` unless the node leads.
    pub(super) fn of(node: &Node, params: &Params, snapshots: &Snapshots) -> Option<RollCall> {
        let leadership = node.leadership()?;

        let peers = leadership.peers.iter().filter(|(id, _)| **id != node.id());
        let peers = peers.map(|(id, peer)| {
            let is_whole = snapshots.request_of(*id).is_none();
            let match_index = if is_whole { peer.match_index } else { Index::ZERO };
            (*id, PeerAnswer { round: peer.heard.round, match_index })
        });
        // A leader commits without its own disk, but fewer voters may need that disk.
        let own = PeerAnswer { round: leadership.round, match_index: node.durable_index() };

        Some(RollCall {
            term: node.current_term(),
            configuration: node.log().configuration().clone(),
            election_timeout: params.election_timeout,
            round: leadership.round,
            commit_index: node.commit_index(),
            peers: peers.chain([(node.id(), own)]).collect(),
        })
    }

    /// From now on, a voter counts only if it has this committed entry too.
    pub(crate) fn demand(&mut self, committed: Index) {
        self.commit_index = self.commit_index.max(committed);
    }

    /// What the target's voters lack, if only the answers to the round of `first` count. The nodes that are no
    /// members yet always count: they get no vote before they have caught up.
    pub(crate) fn shortfall(&self, first: &RollCall, target: &Target) -> Option<Shortfall> {
        let voters = Configuration::of(target.voters.iter().copied());
        if let Some(silent) = missing_for_quorum(&voters, |id| self.is_silent(first, id)) {
            return Some(Shortfall::Silent(silent));
        }

        let mut behind = missing_for_quorum(&voters, |id| !self.acknowledges(first, id))?;
        behind.retain(|id| !self.is_silent(first, *id));
        Some(Shortfall::Behind(behind))
    }

    /// Whether writes wait for a voter that is behind, even without a change.
    pub(crate) fn is_stalled(&self, first: &RollCall) -> bool {
        !self.configuration.is_quorum(|id| self.acknowledges(first, id))
    }

    fn is_silent(&self, first: &RollCall, id: NodeId) -> bool {
        self.peers.get(&id).is_some_and(|peer| peer.round < first.round)
    }

    fn acknowledges(&self, first: &RollCall, id: NodeId) -> bool {
        let lags = self.peers.get(&id).is_some_and(|peer| peer.match_index < first.commit_index);
        let holds_writes_up = lags && self.configuration.is_voter(id);
        !self.is_silent(first, id) && !holds_writes_up
    }
}

/// The absent voters, if the others are no quorum.
fn missing_for_quorum(
    voters: &Configuration,
    is_absent: impl Fn(NodeId) -> bool,
) -> Option<BTreeSet<NodeId>> {
    let absent: BTreeSet<NodeId> = voters.all_voters().filter(|id| is_absent(*id)).collect();
    let has_quorum = absent.is_empty() || voters.is_quorum(|id| !absent.contains(&id));
    if has_quorum { None } else { Some(absent) }
}

/// "node 3", or "nodes 3, 5".
pub(crate) fn names(ids: impl IntoIterator<Item = NodeId>) -> String {
    let ids: Vec<String> = ids.into_iter().map(|id| id.to_string()).collect();
    format!("{} {}", if ids.len() == 1 { "node" } else { "nodes" }, ids.join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Node 1 leads the voters 1 to 3 and the learner 4. Each peer has answered this round, and has these entries.
    fn call(peers: [(u64, u64); 3]) -> RollCall {
        let answer = |(round, entries)| PeerAnswer { round, match_index: Index(entries) };
        let learners = [NodeId(4)].into_iter().collect();
        RollCall {
            term: Term(1),
            configuration: Configuration { learners, ..Configuration::of([1, 2, 3].map(NodeId)) },
            election_timeout: Duration(1),
            round: 7,
            commit_index: Index(9),
            peers: (2..).map(NodeId).zip(peers.map(answer)).collect(),
        }
    }

    fn shortfall(call: &RollCall, voters: &[u64]) -> Option<Shortfall> {
        let voters = voters.iter().copied().map(NodeId).collect();
        call.shortfall(call, &Target { voters, ..Target::default() })
    }

    #[test]
    fn a_voter_that_is_behind_does_not_count_but_a_learner_may_still_catch_up() {
        let call = call([(7, 9), (7, 8), (7, 0)]);
        assert_eq!(shortfall(&call, &[1, 3]), Some(Shortfall::Behind([NodeId(3)].into())));
        assert_eq!(shortfall(&call, &[1, 2]), None);
        assert_eq!(shortfall(&call, &[1, 4]), None);
        assert!(!call.is_stalled(&call));
    }

    #[test]
    fn a_cluster_is_stalled_if_its_only_answering_follower_is_behind() {
        let call = call([(6, 9), (7, 8), (7, 9)]);
        assert_eq!(shortfall(&call, &[1, 2]), Some(Shortfall::Silent([NodeId(2)].into())));
        assert!(call.is_stalled(&call));
    }
}
