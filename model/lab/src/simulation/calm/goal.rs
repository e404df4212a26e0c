//! Says what a cluster in a calm still lacks. A cluster that lacks nothing has *settled*.

use std::fmt;

use quorate_spec::property::Claim;
use quorate_spec::role::Pace;
use quorate_spec::{Configuration, Node, NodeId};

use super::driver::CalmCluster;

/// The first thing that keeps a cluster from having settled.
#[derive(Clone, Copy)]
pub(super) struct Lack {
    /// The claim that is false if the lack lasts.
    pub(super) claim: Claim,
    /// The subject of the words. `None` stands for all servers.
    server: Option<NodeId>,
    words: &'static str,
}

impl fmt::Display for Lack {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.server {
            Some(id) => write!(f, "n{id} {}", self.words),
            None => f.write_str(self.words),
        }
    }
}

/// The lack of the first row whose condition is false.
fn require<const N: usize>(
    node: &Node,
    rows: [(bool, Claim, &'static str); N],
) -> Result<(), Lack> {
    let unmet = rows.into_iter().find(|(holds, ..)| !holds);
    unmet.map_or(Ok(()), |(_, claim, words)| Err(Lack { claim, server: Some(node.id()), words }))
}

impl CalmCluster<'_> {
    /// The leader, if the cluster has settled.
    pub(super) fn settled_leader(&self) -> Result<NodeId, Lack> {
        let leader = self.live().filter(|it| it.is_leader()).max_by_key(|it| it.current_term());
        let words = "no server leads";
        let leader = leader.ok_or(Lack { claim: Claim::ElectionProgress, server: None, words })?;
        self.leader_has_settled(leader)?;

        for node in self.live() {
            if leader.log().configuration().is_member(node.id()) {
                self.member_has_settled(leader, node)?;
            } else {
                outsider_has_settled(leader, node)?;
            }
        }
        Ok(leader.id())
    }

    fn leader_has_settled(&self, leader: &Node) -> Result<(), Lack> {
        let last = leader.log().last();
        let commits = last.term == leader.current_term() && leader.commit_index() == last.index;
        let transfers = leader.leadership().is_some_and(|it| it.transfer.is_some());

        // A change rightly waits for a new voter that is down.
        let members = leader.log().configuration();
        let mut coming = members.target.iter().flat_map(|it| it.voters.iter());
        let must_wait = coming.any(|id| !members.is_voter(*id) && !self.is_live(*id));
        let has_changed = leader.settled_members().is_some() && members.is_voter(leader.id());

        // A leader that has told another server to campaign holds no lease in that term (rule L6).
        let protocol = self.protocol();
        let needs_no_lease =
            protocol.params.lease.is_none() || leader.leadership().is_some_and(|it| it.handed_over);
        let has_lease = protocol.read_view(leader).lease_read(self.now(leader.id())).is_ok();

        let rows = [
            (commits, Claim::NoDeadlock, "leads, but has not committed its log"),
            (!transfers, Claim::TransferProgress, "has not ended its transfer of leadership"),
            (
                has_changed || must_wait,
                Claim::ReconfigCompletes,
                "has not ended a change of members",
            ),
            (has_lease || needs_no_lease, Claim::ReadProgress, "leads, but holds no lease"),
        ];
        require(leader, rows)
    }

    fn member_has_settled(&self, leader: &Node, node: &Node) -> Result<(), Lack> {
        let waits = self.waiting_reads.iter().any(|(asked, _)| *asked == node.id());
        let reads = (!waits, Claim::ReadProgress, "has not answered a read");
        if node.id() == leader.id() {
            return require(node, [reads]);
        }

        let last = leader.log().last();
        let peer = leader.leadership().and_then(|it| it.peers.get(&node.id()));
        let awaits_snapshot = peer.is_some_and(|it| matches!(it.pace, Pace::Snapshot(_)));
        let is_matched = peer.is_some_and(|it| it.match_index == last.index);
        let has_log =
            node.log().last() == last && node.log().configuration() == leader.log().configuration();

        let follows =
            node.current_term() == leader.current_term() && node.leader() == Some(leader.id());
        let knows_commit = node.commit_index() == leader.commit_index();

        let rows = [
            (follows, Claim::ElectionProgress, "does not follow the leader"),
            (!awaits_snapshot, Claim::SnapshotProgress, "has not acknowledged a snapshot"),
            (has_log, Claim::ReplicationProgress, "lacks the leader's log"),
            (is_matched, Claim::ReplicationProgress, "has not acknowledged the leader's log"),
            (knows_commit, Claim::CommitProgress, "lacks the leader's commit index"),
            reads,
        ];
        require(node, rows)
    }
}

fn outsider_has_settled(leader: &Node, node: &Node) -> Result<(), Lack> {
    let rows = [
        (!node.is_leader(), Claim::ElectionProgress, "still leads an earlier term"),
        (!awaits_dismissal(leader, node), Claim::ReconfigCompletes, "does not know of its removal"),
    ];
    require(node, rows)
}

/// Whether this removed server takes itself for a member, although the leader can tell it otherwise.
/// The server must ask this leader, and be able to append the entry that removes it. A server in a
/// later term is left out, because its answer would depose the leader.
fn awaits_dismissal(leader: &Node, removed: &Node) -> bool {
    let (at, _) = leader.log().latest_configuration();
    let log = removed.log();
    let is_in = |has_part: fn(&Configuration, NodeId) -> bool| {
        let superseded = log.superseded_configuration(removed.commit_index());
        superseded.into_iter().chain([log.configuration()]).any(|it| has_part(it, removed.id()))
    };
    if at <= leader.log().base().index.max(removed.commit_index()) {
        return false;
    }

    let is_asked = if is_in(Configuration::is_voter) {
        Configuration::is_voter
    } else {
        Configuration::is_member
    };
    is_in(Configuration::is_member)
        && is_asked(log.configuration(), leader.id())
        && log.term_at(at.previous()) == leader.log().term_at(at.previous())
        && removed.current_term() <= leader.current_term()
}
