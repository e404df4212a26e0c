//! What the admin interface reads and answers, as JSON.

use std::collections::{BTreeMap, BTreeSet};

use quorate::Follower;
use quorate::tcp::{LinkTrouble, TroubleKind};
use serde::{Deserialize, Serialize};

use super::lineage::Lineage;

/// A member, as far as it can be reached.
#[derive(Clone, Serialize, Deserialize, Debug)]
#[serde(rename_all = "lowercase")]
pub(crate) enum MemberReport {
    Node(Box<NodeReport>),
    Unreachable(String),
}

impl MemberReport {
    /// The member's report, if it has answered.
    pub(crate) fn node(&self) -> Option<&NodeReport> {
        match self {
            MemberReport::Node(report) => Some(report),
            MemberReport::Unreachable(_) => None,
        }
    }
}

/// The state of one node. The report of an older version lacks newer fields.
#[derive(Clone, Default, Serialize, Deserialize, Debug)]
#[serde(default)]
pub(crate) struct NodeReport {
    pub(crate) id: u64,
    pub(crate) cluster: String,
    /// The founding id, in 16 hex digits. A cluster of release 17 gets one once all members are upgraded.
    pub(crate) founding: Option<String>,
    /// Whether the node has no data, and belongs to no cluster yet.
    pub(crate) waits_for_init: bool,
    pub(crate) version: String,
    /// The address for Redis clients.
    pub(crate) clients: String,
    /// `leader`, `follower`, `pre-candidate` or `candidate`.
    pub(crate) role: String,
    pub(crate) term: u64,
    pub(crate) leader: Option<u64>,
    /// The last entries of the log, of what is on disk, committed and applied.
    pub(crate) last: u64,
    pub(crate) durable: u64,
    pub(crate) committed: u64,
    pub(crate) applied: u64,
    /// The last entry that the latest snapshot covers.
    pub(crate) snapshot: u64,
    /// The bytes of the data directory.
    pub(crate) disk_bytes: u64,
    pub(crate) keys: u64,
    pub(crate) voters: BTreeSet<u64>,
    pub(crate) learners: BTreeSet<u64>,
    /// Whether a membership change is in progress.
    pub(crate) is_changing: bool,
    /// During a change, the voters before it. Older versions report nothing.
    pub(crate) old_voters: BTreeSet<u64>,
    /// Whether the change is in its joint configuration, and so can no longer be given up.
    pub(crate) is_joint: bool,
    /// While the node waits for `quorate init`, the founders that have not answered.
    pub(crate) missing_founders: BTreeSet<u64>,
    /// Why other nodes cannot be reached from this one.
    pub(crate) unreachable: BTreeMap<u64, String>,
    /// The links to and from this node that do not work. Older versions report nothing.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) troubles: Vec<TroubleReport>,
    /// The level of the cluster, and the newest one that this node's program knows.
    pub(crate) level: u32,
    pub(crate) known_level: u32,
    /// Whether the node knows that it is no longer a member.
    #[serde(default)]
    pub(crate) is_removed: bool,
    /// The members that this node has found on an old copy of their directories, perhaps itself.
    pub(crate) old_copies: BTreeSet<u64>,
    /// A leader that lacks entries that this node has committed.
    pub(crate) diverged_leader: Option<u64>,
    /// Whether the node has lost its snapshot, and waits for a peer to send one.
    pub(crate) has_lost_snapshot: bool,
    /// Whether the node refuses its clients, because its keys differ from the other members' keys.
    pub(crate) state_differs: bool,
    /// Whether they differ because its replay has given other keys than it had before its restart.
    #[serde(default)]
    pub(crate) contradicts_log: bool,
    /// The latest entry at which the node's keys were compared with another member's.
    pub(crate) compared: u64,
    /// Why this leader cannot commit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) commit_obstacle: Option<String>,
    /// What a leader knows of the other members. Older versions report nothing.
    #[serde(default)]
    pub(crate) followers: BTreeMap<u64, FollowerReport>,
    pub(crate) lineage: Lineage,
}

impl NodeReport {
    /// The leader of the latest term among these nodes.
    pub(crate) fn leader_among<'a>(nodes: &[&'a NodeReport]) -> Option<&'a NodeReport> {
        nodes.iter().copied().filter(|node| node.role == "leader").max_by_key(|node| node.term)
    }

    /// All members that this node knows. A voter that leaves is needed until the change is complete.
    pub(crate) fn members(&self) -> BTreeSet<u64> {
        &(&self.voters | &self.learners) | &self.old_voters
    }
}

/// A link that has been down for long, or keeps failing.
#[derive(Clone, Serialize, Deserialize, Debug)]
pub(crate) struct TroubleReport {
    pub(crate) from: u64,
    pub(crate) to: u64,
    pub(crate) kind: TroubleName,
    /// The problem and its likely cause, for people.
    pub(crate) text: String,
}

/// The name of a [`TroubleKind`] in JSON.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, Debug)]
#[serde(rename_all = "snake_case")]
pub(crate) enum TroubleName {
    NoConnection,
    Stalls,
    Breaks,
    SnapshotFails,
    OtherFounding,
    /// A kind that only later versions know.
    #[serde(other)]
    Other,
}

impl From<&LinkTrouble> for TroubleReport {
    fn from(trouble: &LinkTrouble) -> TroubleReport {
        let kind = match trouble.kind() {
            TroubleKind::NoConnection => TroubleName::NoConnection,
            TroubleKind::Stalls => TroubleName::Stalls,
            TroubleKind::Breaks => TroubleName::Breaks,
            TroubleKind::SnapshotFails => TroubleName::SnapshotFails,
            TroubleKind::OtherFounding => TroubleName::OtherFounding,
            _ => TroubleName::Other,
        };
        let text = trouble.to_string();
        TroubleReport { from: trouble.sender().0, to: trouble.receiver().0, kind, text }
    }
}

/// The result of `POST /init`.
#[derive(Serialize, Deserialize, Debug)]
pub(crate) struct Founded {
    pub(crate) founding: String,
}

/// The request to readmit a node, and its answer.
#[derive(Serialize, Deserialize, Debug)]
pub(crate) struct Readmission {
    pub(crate) id: u64,
}

/// What the leader knows of a member.
#[derive(Clone, Serialize, Deserialize, Debug)]
pub(crate) struct FollowerReport {
    /// The member has the leader's log up to this entry.
    pub(crate) matched: u64,
    /// The time since its last answer. `None` if it has never answered this leader.
    pub(crate) silent_seconds: Option<f64>,
    /// `probing`, `replicating` or `snapshot`.
    pub(crate) replication: String,
}

impl From<&Follower> for FollowerReport {
    fn from(follower: &Follower) -> FollowerReport {
        FollowerReport {
            matched: follower.match_index.0,
            silent_seconds: follower.last_contact.map(|it| it.as_secs_f64()),
            replication: format!("{:?}", follower.replication).to_lowercase(),
        }
    }
}

/// A change of the members: `POST /members`. All of it happens, or nothing.
#[derive(Clone, Default, Serialize, Deserialize, Debug)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct MembersRequest {
    /// New nodes, with their addresses for other nodes.
    pub(crate) add: BTreeMap<u64, String>,
    /// Whether the new nodes become learners, which have no vote.
    pub(crate) as_learners: bool,
    pub(crate) remove: BTreeSet<u64>,
    /// Learners that become voters.
    pub(crate) promote: BTreeSet<u64>,
    /// Makes the change although the new voters have no majority that answers.
    pub(crate) even_if_writes_stop: bool,
}

/// The name of that field, as errors have it.
pub(crate) const INSISTS: &str = "`even_if_writes_stop`";

/// The members after a change.
#[derive(Clone, Serialize, Deserialize, Debug)]
pub(crate) struct Membership {
    pub(crate) voters: BTreeSet<u64>,
    pub(crate) learners: BTreeSet<u64>,
}

/// A transfer of leadership: `POST /transfer`.
#[derive(Clone, Serialize, Deserialize, Debug)]
#[serde(deny_unknown_fields)]
pub(crate) struct TransferRequest {
    /// The next leader. Without it, the leader chooses.
    pub(crate) to: Option<u64>,
}

/// The leader after a transfer.
#[derive(Clone, Serialize, Deserialize, Debug)]
pub(crate) struct Leader {
    pub(crate) leader: Option<u64>,
}

/// The result of `POST /barrier`.
#[derive(Clone, Serialize, Deserialize, Debug)]
pub(crate) struct BarrierEntry {
    pub(crate) index: u64,
}

/// The result of `POST /snapshot`.
#[derive(Clone, Serialize, Deserialize, Debug)]
pub(crate) struct SnapshotTaken {
    pub(crate) id: u64,
    /// The last entry that the node's snapshot covers.
    pub(crate) snapshot: u64,
}

/// The result of `POST /accept-replay`.
#[derive(Clone, Serialize, Deserialize, Debug)]
pub(crate) struct AcceptedReplays {
    pub(crate) accepted: BTreeSet<u64>,
}

/// The result of `POST /restore`.
#[derive(Clone, Serialize, Deserialize, Debug)]
pub(crate) struct Restored {
    pub(crate) keys: u64,
}

/// The answer to a request that failed.
#[derive(Clone, Serialize, Deserialize, Debug)]
pub(crate) struct Problem {
    pub(crate) error: String,
}
