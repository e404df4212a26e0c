//! Draws conclusions from the reports of all nodes: what is wrong, and what helps. `status` prints them.

use std::collections::{BTreeMap, BTreeSet};

use super::{joined, troubles};
use crate::admin::report::{FollowerReport, MemberReport, NodeReport, TroubleName};
use crate::serve::init_wait::WAITS_FOR_INIT;

/// The reports of the nodes that have answered.
pub(super) struct Survey<'a> {
    nodes: Vec<&'a NodeReport>,
    leader: Option<&'a NodeReport>,
    /// The nodes that any node has found on an old copy.
    old_copies: BTreeSet<u64>,
}

impl<'a> Survey<'a> {
    pub(super) fn of(rows: &'a BTreeMap<u64, MemberReport>) -> Survey<'a> {
        let nodes = Vec::from_iter(rows.values().filter_map(MemberReport::node));
        let leader = NodeReport::leader_among(&nodes);
        let old_copies = nodes.iter().flat_map(|node| &node.old_copies).copied().collect();
        Survey { nodes, leader, old_copies }
    }

    pub(super) fn is_old_copy(&self, id: u64) -> bool {
        self.old_copies.contains(&id)
    }

    /// How many committed entries come after `has`. Only a leader knows that.
    pub(super) fn lag(&self, has: Option<u64>) -> String {
        match (self.leader, has) {
            (Some(leader), Some(has)) => leader.committed.saturating_sub(has).to_string(),
            _ => "?".to_owned(),
        }
    }

    /// The last entry that the node has acknowledged. `None` if it has never answered this leader.
    pub(super) fn acknowledged(&self, id: u64) -> Option<u64> {
        let follower = self.leader?.followers.get(&id)?;
        follower.silent_seconds.map(|_| follower.matched)
    }

    /// Names the founding id, and the nodes that wait for `quorate init`.
    pub(super) fn founding(&self) -> Vec<String> {
        let ids = BTreeSet::from_iter(self.nodes.iter().flat_map(|node| &node.founding));
        let mut lines = Vec::from_iter(ids.iter().map(|id| format!("The founding id is {id}.")));

        for node in self.nodes.iter().filter(|node| node.waits_for_init) {
            lines.push(format!("node {}: {WAITS_FOR_INIT}", node.id));
        }
        lines
    }

    /// After a restart without a leader, a node with all data can show 0 keys, and pass for an empty one.
    pub(super) fn unapplied(&self) -> Vec<String> {
        let waiting =
            self.nodes.iter().filter(|node| self.leader.is_none() && node.applied < node.last);
        let why = "it needs a leader to apply its log";
        waiting
            .map(|node| format!("node {} may have more keys than shown: {why}", node.id))
            .collect()
    }

    /// Names the nodes that have lost data or cannot commit, and what helps.
    pub(super) fn losses(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for id in &self.old_copies {
            let remedy = self.remedy_for_old_copy(*id);
            lines.push(format!(
                "node {id} runs on an old copy of its directory: entries or votes that it has acknowledged \
                 are gone. Keep the copy. Put back the directory that it used before the copy, or {remedy}\n\
                 If it never ran on a copy or a restored volume: quorate readmit {id} --admin ITS-ADDRESS"
            ));
        }

        for node in &self.nodes {
            let Some(leader) = node.diverged_leader else { continue };
            let id = node.id;
            lines.push(format!(
                "node {id} has committed entries that node {leader} lacks, so it keeps its log and does not \
                 follow. Stop node {id}, and save its writes with `quorate recover`"
            ));
        }

        for node in self.nodes.iter().filter(|node| node.has_lost_snapshot) {
            let outlook = self.outlook_for_lost_snapshot();
            lines
                .push(format!("node {} has lost its snapshot: check its disk. {outlook}", node.id));
        }

        for node in self.nodes.iter().filter(|node| node.contradicts_log) {
            lines.push(format!(
                "node {} has other keys than before its restart, so it refuses its clients. Follow \
                 docs/operate/differing-replicas.md, which may end with `quorate accept-replay`",
                node.id
            ));
        }

        for node in self.nodes.iter().filter(|node| node.state_differs && !node.contradicts_log) {
            lines.push(format!(
                "node {} has other keys than the members that serve, so it refuses its clients. Its keys may \
                 be the right ones: save them with `quorate backup --differing FILE` on its machine, and follow \
                 docs/operate/differing-replicas.md",
                node.id
            ));
        }

        for node in &self.nodes {
            if let Some(why) = &node.commit_obstacle {
                lines.push(format!("node {} leads and cannot commit, because {why}", node.id));
            }
        }
        lines
    }

    fn remedy_for_old_copy(&self, id: u64) -> String {
        let serves = |id| self.nodes.iter().any(|node| node.id == id && self.has_data(node));
        if self.is_quorum(serves) {
            format!(
                "check that the others serve the right data, and replace it under a new id: \
                 quorate members replace {id} ID=HOST:PORT"
            )
        } else if self.is_quorum(|_| true) {
            "start the other members: only a majority can replace it".to_owned()
        } else {
            "run `quorate recover` at a node that is no old copy: no majority is left to replace it. \
             Recovery can lose writes"
                .to_owned()
        }
    }

    fn outlook_for_lost_snapshot(&self) -> &'static str {
        if self.nodes.iter().any(|node| self.has_data(node) && !node.voters.is_empty()) {
            "It waits for another member to send one"
        } else {
            "No member that answers has one. Start one that has, or else stop the nodes and run \
             `quorate recover --intact-part` at each, which can lose writes"
        }
    }

    fn has_data(&self, node: &NodeReport) -> bool {
        !self.is_old_copy(node.id) && !node.has_lost_snapshot
    }

    /// Whether the voters that `counts` accepts could commit. Old copies never count.
    fn is_quorum(&self, counts: impl Fn(u64) -> bool) -> bool {
        let rank = |node: &&&NodeReport| (!self.is_old_copy(node.id), node.term, node.last);
        let Some(latest) = self.nodes.iter().max_by_key(rank) else { return false };
        let counts = |id| !self.is_old_copy(id) && counts(id);
        deciding_voters(latest).into_iter().all(|voters| has_majority(voters, counts))
    }

    /// Names the followers that the leader has trouble with, and the links that do not work.
    pub(super) fn links(&self) -> Vec<String> {
        let troubles = troubles::lines(&self.nodes);
        let mut lines = Vec::new();

        let followers = self.leader.iter().flat_map(|leader| &leader.followers);
        for (id, follower) in followers.filter(|(id, _)| !self.is_old_copy(**id)) {
            let transfer_fails = troubles
                .keys()
                .any(|(_, to, kind)| to == id && *kind == TroubleName::SnapshotFails);
            if let Some(concern) = concern(follower, transfer_fails) {
                lines.push(format!("node {id} {concern}"));
            }
        }

        lines.extend(troubles.into_values());
        lines
    }

    pub(super) fn old_versions(&self) -> Vec<String> {
        let newest = self.nodes.iter().map(|node| node.known_level).max().unwrap_or(0);
        let older = self.nodes.iter().filter(|node| node.known_level < newest);
        older.map(|node| format!("node {} runs an older version: upgrade it", node.id)).collect()
    }

    /// Says that the members are changing, and what ends the change.
    pub(super) fn change(&self) -> Option<String> {
        let rank = |node: &&NodeReport| (node.term, node.last, !node.old_voters.is_empty());
        let latest = self.leader.or_else(|| self.nodes.iter().copied().max_by_key(rank))?;
        if !latest.is_changing {
            return None;
        }

        let mut line = "A change of the members is in progress.".to_owned();
        if let Some(advice) = self.advice_on_change(latest) {
            line.push_str(&format!(" {advice}"));
        }
        Some(line)
    }

    /// What ends the change that this node reports.
    fn advice_on_change(&self, node: &NodeReport) -> Option<String> {
        // An older version reports too little for any advice.
        if node.old_voters.is_empty() {
            return None;
        }

        let runs = |id| self.nodes.iter().any(|node| node.id == id) && !self.is_old_copy(id);
        let stuck = deciding_voters(node).into_iter().find(|voters| !has_majority(voters, runs));
        if let Some(voters) = stuck {
            let all = joined(voters, ", ");
            let absent = joined(voters.iter().filter(|id| !runs(**id)), " or node ");
            return Some(format!(
                "Writes and further changes wait for a majority of the voters {all}: start node {absent}. \
                 If no majority can return, use `quorate recover`, which can lose writes."
            ));
        }

        let new = joined(node.voters.difference(&node.old_voters), " ");
        if node.is_joint || new.is_empty() {
            return None;
        }
        Some(format!("To give it up: quorate members remove {new}"))
    }
}

/// The sets of voters of which a commit needs a majority each, according to this node.
fn deciding_voters(node: &NodeReport) -> Vec<&BTreeSet<u64>> {
    if node.old_voters.is_empty() {
        vec![&node.voters]
    } else if node.is_joint {
        vec![&node.old_voters, &node.voters]
    } else {
        // The new voters still catch up.
        vec![&node.old_voters]
    }
}

fn has_majority(voters: &BTreeSet<u64>, counts: impl Fn(u64) -> bool) -> bool {
    voters.iter().filter(|id| counts(**id)).count() > voters.len() / 2
}

/// What is unusual about a follower.
fn concern(follower: &FollowerReport, transfer_fails: bool) -> Option<String> {
    match follower.silent_seconds {
        None => Some("has never answered this leader".to_owned()),
        Some(seconds) if seconds >= 3.0 => {
            Some(format!("last answered the leader {seconds:.0} s ago"))
        }
        Some(_) if follower.replication == "snapshot" && !transfer_fails => {
            Some("is receiving a snapshot".to_owned())
        }
        Some(_) => None,
    }
}
