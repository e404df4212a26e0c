//! The four roles of a server, the state that belongs to each role, and the table of role changes.

use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

use crate::message::Stamp;
use crate::small::{Map, Set};
use crate::types::{Index, Instant, NodeId, Token};

/// A server's current role, with the state that only this role needs.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Role {
    /// The server follows a leader, or waits for one.
    Follower {
        /// The leader of the current term, once the server has heard from it.
        leader: Option<NodeId>,
    },
    /// The server asks whether it could win an election, without raising its term (thesis §9.6).
    PreCandidate(Campaign),
    /// The server asks for votes in its term.
    Candidate(Campaign),
    /// The server leads its term.
    Leader(Leadership),
}

/// A round of votes or pre-votes.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Campaign {
    /// When the round began. A round of pre-votes is identified by this instant.
    pub round: Instant,
    /// The other servers that granted their vote or pre-vote.
    pub granted: Set<NodeId>,
    /// When each server last received a request in this round.
    pub asked: Map<NodeId, Instant>,
    /// Whether the previous leader handed its leadership over to this server.
    pub handover: bool,
}

impl Campaign {
    pub(crate) fn new(round: Instant) -> Campaign {
        Campaign { round, granted: Set::new(), asked: Map::new(), handover: false }
    }
}

/// A leader's state.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Leadership {
    /// One entry for each other member, and for each server that the latest configuration removes,
    /// until that configuration is committed. The leader then tells the removed server, and forgets it.
    pub peers: Map<NodeId, Progress>,
    /// The number of the latest round of reads; 0 before the first round.
    pub round: u64,
    /// The reads that wait for their round to be confirmed, in the order of their rounds.
    pub reads: Vec<PendingRead>,
    /// The leadership transfer in progress, if there is one.
    pub transfer: Option<Transfer>,
    /// Whether the leader has sent a TimeoutNow in this term. The message may still be on its way,
    /// so the leader holds no lease for the rest of the term (rule L6).
    pub handed_over: bool,
}

impl Leadership {
    /// The state of a leader that has just been elected.
    pub(crate) fn new(peers: Map<NodeId, Progress>) -> Leadership {
        let (round, reads) = (0, Vec::new());
        Leadership { peers, round, reads, transfer: None, handed_over: false }
    }

    /// Whether a waiting read makes a request to this peer due: its answer confirms the read, or the
    /// peer forwarded the read and needs the commit index to serve it (rule R4).
    pub(crate) fn asks_for_reads(&self, id: NodeId, voter: bool) -> bool {
        let asked = self.peers.get(&id).is_some_and(|peer| peer.asked >= self.round);
        !asked && self.reads.iter().any(|read| voter || read.forwarded_by == Some(id))
    }
}

/// A read that waits for a quorum to answer requests that the leader made after the read arrived.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct PendingRead {
    /// The name that the receiving server gave to the read.
    pub token: Token,
    /// The follower that received the read and forwarded it; none if the leader received it itself.
    pub forwarded_by: Option<NodeId>,
    /// The read may be served at this index or later (rules R1, R2).
    pub index: Index,
    /// The round that confirms the read (rule R3).
    pub round: u64,
}

/// A leader's attempt to hand its leadership over (thesis §3.10).
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Transfer {
    /// The next leader.
    pub to: NodeId,
    /// When the leader gives up on the transfer.
    pub deadline: Instant,
    /// Whether the latest request to the next leader was a TimeoutNow. The leader alternates
    /// between TimeoutNow and requests that are answered.
    pub told: bool,
}

/// A leader's view of one follower.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Progress {
    /// The follower's durable log matches the leader's up to this index (claim MatchIndexSound).
    pub match_index: Index,
    /// The next entry to send.
    pub next_index: Index,
    /// How the leader currently sends entries.
    pub pace: Pace,
    /// When the wait for the next heartbeat began: at the last request, or earlier if the leader has a
    /// commit to announce. None if the next request is due at once.
    pub sent_at: Option<Instant>,
    /// When the follower last answered in this term. For a new leader, the votes that elected it
    /// count as answers. None if check-quorum is off. The model forgets answers older than an
    /// election timeout.
    pub last_contact: Option<Instant>,
    /// The round of reads that the latest request to this follower carried.
    pub asked: u64,
    /// The latest round of reads that the follower has answered, and the time of the latest request
    /// that it has answered. The follower's promise not to help another candidate began then, or
    /// later (rule L1).
    pub heard: Stamp,
}

/// How a leader sends entries to a follower.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Pace {
    /// One request at a time, until the follower accepts one. The leader is still looking for the
    /// last entry that both logs have. With a window, only the first request carries entries.
    Probe,
    /// A pipeline of requests. Holds the last index of each request that is not acknowledged yet.
    Replicate(Vec<Index>),
    /// A snapshot up to this index is on its way. The leader keeps sending heartbeats (bug G20).
    Snapshot(Index),
}

/// The name of a role, without its state.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum RoleName {
    /// [`Role::Follower`].
    Follower,
    /// [`Role::PreCandidate`].
    PreCandidate,
    /// [`Role::Candidate`].
    Candidate,
    /// [`Role::Leader`].
    Leader,
}

impl Progress {
    /// The state of a server that the leader has not heard from yet.
    pub(crate) fn unknown(next_index: Index, last_contact: Option<Instant>) -> Progress {
        Progress {
            match_index: Index::ZERO,
            next_index,
            pace: Pace::Probe,
            sent_at: None,
            last_contact,
            asked: 0,
            heard: Stamp::NONE,
        }
    }
}

impl fmt::Display for RoleName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            RoleName::Follower => "Follower",
            RoleName::PreCandidate => "PreCandidate",
            RoleName::Candidate => "Candidate",
            RoleName::Leader => "Leader",
        })
    }
}

impl Role {
    /// The name of this role.
    #[must_use]
    pub fn name(&self) -> RoleName {
        match self {
            Role::Follower { .. } => RoleName::Follower,
            Role::PreCandidate(_) => RoleName::PreCandidate,
            Role::Candidate(_) => RoleName::Candidate,
            Role::Leader(_) => RoleName::Leader,
        }
    }
}

/// Why a server changes its role.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Cause {
    /// The server heard no leader for an election timeout, or an operator asked it to campaign.
    Timeout,
    /// A quorum granted its votes or pre-votes.
    Quorum,
    /// The server heard the leader of its term.
    LeaderAppears,
    /// The server voted for another candidate.
    GrantsVote,
    /// The server saw a higher term.
    HigherTerm,
    /// The leader heard from no quorum for an election timeout (thesis §6.2).
    LostQuorum,
    /// The leader was removed from the voters, and that configuration is committed (thesis §4.2.2).
    Removed,
    /// The leader handed its leadership over to this server (thesis §3.10).
    Handover,
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Cause::Timeout => "election timeout",
            Cause::Quorum => "majority grants",
            Cause::LeaderAppears => "leader appears",
            Cause::GrantsVote => "votes for another",
            Cause::HigherTerm => "higher term",
            Cause::LostQuorum => "quorum lost",
            Cause::Removed => "removed",
            Cause::Handover => "leadership handed over",
        })
    }
}

/// A change of role: from, to, and the cause.
pub type Transition = (RoleName, RoleName, Cause);

/// Every change of role that a running server can make (claim StateTransitions). One function
/// changes roles, and it asserts that the change and its cause are in this table.
///
/// A row from a role to itself starts a new round of votes or pre-votes. A follower that learns of
/// another leader or term stays a follower, so it needs no row.
pub const TRANSITIONS: [Transition; 17] = {
    use Cause::{
        GrantsVote, Handover, HigherTerm, LeaderAppears, LostQuorum, Quorum, Removed, Timeout,
    };
    use RoleName::{Candidate, Follower, Leader, PreCandidate};
    [
        (Follower, PreCandidate, Timeout),
        (Follower, Candidate, Timeout),
        (Follower, Candidate, Handover),
        (PreCandidate, PreCandidate, Timeout),
        (PreCandidate, Candidate, Quorum),
        (PreCandidate, Candidate, Handover),
        (PreCandidate, Follower, LeaderAppears),
        (PreCandidate, Follower, GrantsVote),
        (PreCandidate, Follower, HigherTerm),
        (Candidate, Candidate, Timeout),
        (Candidate, PreCandidate, Timeout),
        (Candidate, Leader, Quorum),
        (Candidate, Follower, LeaderAppears),
        (Candidate, Follower, HigherTerm),
        (Leader, Follower, HigherTerm),
        (Leader, Follower, LostQuorum),
        (Leader, Follower, Removed),
    ]
};

/// Whether the table lets a server change between these roles, whatever the cause.
#[must_use]
pub(crate) fn may_change(from: RoleName, to: RoleName) -> bool {
    TRANSITIONS.iter().any(|(a, b, _)| (*a, *b) == (from, to))
}

/// The state diagram of the roles in Mermaid's notation, generated from [`TRANSITIONS`].
#[must_use]
pub fn diagram() -> String {
    use fmt::Write;
    let mut text = String::from("stateDiagram-v2\n    [*] --> Follower : start\n");
    for (from, to, cause) in TRANSITIONS {
        // Writing to a String cannot fail.
        let _ = writeln!(text, "    {from} --> {to} : {cause}");
    }
    text
}
