//! Shows how far a leader has brought each of its followers.

use std::time::Duration;

use quorate_spec::role::Pace;
use quorate_spec::{Index, Instant, Node, NodeId};

/// What a leader knows of another member.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Follower {
    /// The member's id.
    pub id: NodeId,
    /// Whether the member has a vote.
    pub is_voter: bool,
    /// The member has the leader's log on its disk up to this entry. Zero until it accepts a request of
    /// this leader.
    pub match_index: Index,
    /// The time since the member's last answer. `None` if it has never answered this leader.
    pub last_contact: Option<Duration>,
    /// What the leader sends to the member.
    pub replication: Replication,
}

/// What a leader sends to a follower.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Replication {
    /// Single requests, until the follower accepts one.
    Probing,
    /// Entries, as they come.
    Replicating,
    /// A snapshot.
    Snapshot,
}

/// The other members. Empty unless the node leads.
pub(super) fn of(node: &Node, now: Instant) -> Vec<Follower> {
    let Some(leadership) = node.leadership() else { return Vec::new() };
    let configuration = node.log().configuration();
    let members = leadership
        .peers
        .iter()
        .filter(|(id, _)| **id != node.id() && configuration.is_member(**id));

    let time_since = |at: Instant| Duration::from_nanos(now.0.saturating_sub(at.0));
    let followers = members.map(|(id, progress)| Follower {
        id: *id,
        is_voter: configuration.is_voter(*id),
        match_index: progress.match_index,
        last_contact: progress.last_contact.map(time_since),
        replication: match progress.pace {
            Pace::Probe => Replication::Probing,
            Pace::Replicate(_) => Replication::Replicating,
            Pace::Snapshot(_) => Replication::Snapshot,
        },
    });
    followers.collect()
}
