//! Claims about several servers in the same state.

use alloc::vec::Vec;

use crate::configuration::Configuration;
use crate::durable::Durable;
use crate::log::{Log, Snapshot};
use crate::node::Node;
use crate::property::history::History;
use crate::property::membership::may_lead;
use crate::role::{Role, RoleName};
use crate::rules::Rules;
use crate::types::{EntryId, Index, NodeId, Term};

/// Any two servers that could each win an election now have configurations with intersecting
/// quorums. An election quorum of either one shares a server with every election quorum and every
/// commit quorum of the other one (§3.4, §3.6.3, §4.3).
pub fn quorum_intersection<'a>(rules: &impl Rules, nodes: impl Fn() -> NodeIter<'a>) -> bool {
    let mut electable: Vec<&Configuration> = Vec::new();
    for node in nodes().filter(|node| could_win(rules, node, nodes())) {
        let configuration = node.log().configuration();
        if !electable.contains(&configuration) {
            electable.push(configuration);
        }
    }

    // Each configuration is also compared with itself.
    electable.iter().enumerate().all(|(i, a)| {
        electable.iter().skip(i).all(|b| quorums_intersect(rules, a, b))
            && electable.iter().all(|b| election_and_commit_quorums_intersect(rules, a, b))
    })
}

/// Iterator over the nodes of a cluster.
pub type NodeIter<'a> = alloc::boxed::Box<dyn Iterator<Item = &'a Node> + 'a>;

/// Whether the node could win an election now. It may campaign, and the servers whose logs are no
/// more up to date than its own form a quorum of its configuration.
fn could_win<'a>(rules: &impl Rules, node: &Node, nodes: NodeIter<'a>) -> bool {
    let configuration = node.log().configuration();
    let mine = node.log().last();
    let behind: Vec<NodeId> =
        nodes.filter(|other| other.log().last() <= mine).map(Node::id).collect();
    may_lead(node) && rules.is_election_quorum(configuration, &|id| behind.contains(&id))
}

/// Whether every election quorum of `a` shares a server with every election quorum of `b`.
pub fn quorums_intersect(rules: &impl Rules, a: &Configuration, b: &Configuration) -> bool {
    !has_split(a, b, |left, right| {
        rules.is_election_quorum(a, left) && rules.is_election_quorum(b, right)
    })
}

/// Whether every election quorum of `electing` shares a server with every commit quorum of
/// `committing`. Otherwise a new leader can lack a committed entry (§3.6.3).
pub fn election_and_commit_quorums_intersect(
    rules: &impl Rules,
    electing: &Configuration,
    committing: &Configuration,
) -> bool {
    !has_split(electing, committing, |left, right| {
        rules.is_election_quorum(electing, left) && rules.is_commit_quorum(committing, right)
    })
}

/// Whether the voters of `a` and `b` split into two sides that satisfy `are_quorums`. Tries every subset.
fn has_split(
    a: &Configuration,
    b: &Configuration,
    are_quorums: impl Fn(&dyn Fn(NodeId) -> bool, &dyn Fn(NodeId) -> bool) -> bool,
) -> bool {
    let mut servers: Vec<NodeId> = a.all_voters().chain(b.all_voters()).collect();
    servers.sort_unstable();
    servers.dedup();

    // Two quorums are disjoint exactly if some subset and its complement are both quorums. Each bit
    // stands for one server.
    (0u32..1 << servers.len()).any(|subset| {
        let inside = |id: NodeId| {
            servers.iter().position(|s| *s == id).is_some_and(|i| subset & (1 << i) != 0)
        };
        let outside = |id: NodeId| servers.contains(&id) && !inside(id);
        are_quorums(&inside, &outside)
    })
}

/// The leader still leads the same term (§9.6).
#[must_use]
pub fn leader_undisturbed(node: &Node, term: Term) -> bool {
    node.role().name() == RoleName::Leader && node.current_term() == term
}

/// If both logs contain the same entry, all entries before it are the same too, configurations
/// included (§3.2). The comparison starts where both logs are known: at the end of the longer
/// snapshot.
#[must_use]
pub fn log_matching(a: &Log, b: &Log) -> bool {
    let both = a.base().index.max(b.base().index);
    let common = a.known(both, Index::LIMIT).filter(|id| b.contains(*id)).last();
    let Some(common) = common else { return true };

    let shared = |log: &'_ Log| -> Vec<(Index, Configuration)> {
        let all = log.configurations().filter(|(at, _)| *at > both && *at <= common.index);
        all.cloned().collect()
    };
    a.known(both, common.index).eq(b.known(both, common.index)) && shared(a) == shared(b)
}

/// The server's snapshot ends with the entry that was committed at its index. It contains the
/// configuration in force there: the latest one committed up to that index, or the first one
/// (§5.1).
#[must_use]
pub fn snapshot_committed(history: &History, first: &Configuration, log: &Log) -> bool {
    let Snapshot { last, configuration } = log.snapshot();
    let committed = history.committed.get(&last.index).is_some_and(|(term, _)| *term == last.term);
    let mut before = history.configurations.range(..=last.index);
    let in_force = before.next_back().map_or(first, |(_, configuration)| configuration);

    last == EntryId::ZERO || (committed && *configuration == *in_force)
}

/// Everything that a leader believes a follower has is on the follower's disk, unless the follower
/// is in a later term (§3.5).
#[must_use]
pub fn match_index_sound(leader: &Node, follower: &Node, disk: &Durable) -> bool {
    let Role::Leader(leadership) = leader.role() else { return true };
    let Some(peer) = leadership.peers.get(&follower.id()) else { return true };
    if follower.current_term() > leader.current_term() {
        return true;
    }

    let mut believed = leader.log().known(Index::ZERO, peer.match_index);
    disk.log.last().index >= peer.match_index && believed.all(|id| disk.log.covers(id))
}

/// Every committed entry is in enough logs: no server that could win an election now has a quorum
/// without it (§3.6.3).
pub fn quorum_log<'a>(
    rules: &impl Rules,
    history: &History,
    nodes: impl Fn() -> NodeIter<'a>,
) -> bool {
    held_by_quorums(rules, history, &nodes, |node, id| node.log().covers(id))
}

/// Every committed entry is on enough disks: no server that could win an election now has a quorum
/// without it (§3.5).
pub fn committed_is_durable<'a>(
    rules: &impl Rules,
    history: &History,
    nodes: impl Fn() -> NodeIter<'a>,
    disk: impl Fn(NodeId) -> &'a Durable,
) -> bool {
    held_by_quorums(rules, history, &nodes, |node, id| disk(node.id()).log.covers(id))
}

/// Whether the servers that lack a committed entry are no quorum, for each server that could win an
/// election now. So half of an even number of voters is enough, and so is one half of a joint
/// configuration.
fn held_by_quorums<'a>(
    rules: &impl Rules,
    history: &History,
    nodes: &impl Fn() -> NodeIter<'a>,
    has: impl Fn(&Node, EntryId) -> bool,
) -> bool {
    let electable = || nodes().filter(|node| could_win(rules, node, nodes()));
    let mut configurations: Vec<&Configuration> = Vec::new();
    for configuration in electable().map(|node| node.log().configuration()) {
        if !configurations.contains(&configuration) {
            configurations.push(configuration);
        }
    }

    history.committed.iter().all(|(index, (term, _))| {
        let id = EntryId { term: *term, index: *index };
        let holders: Vec<NodeId> = nodes().filter(|node| has(node, id)).map(Node::id).collect();
        configurations.iter().all(|c| !rules.is_election_quorum(c, &|id| !holders.contains(&id)))
    })
}
