//! The messages that servers exchange.

use core::fmt;

use crate::log::{Entries, Snapshot};
use crate::types::{EntryId, Index, Instant, NodeId, Term, Token};

/// A message with its sender and receiver.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Envelope {
    /// The sender.
    pub from: NodeId,
    /// The receiver.
    pub to: NodeId,
    /// The content.
    pub message: Message,
}

/// A message: the sender's term, a stamp, and the request or reply itself. The sender's disk has
/// the term before the message leaves (rule P1).
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Message {
    /// The sender's current term. This holds for pre-votes too: a pre-vote asks about the next term
    /// but carries the current one.
    pub term: Term,
    /// Identifies the leader's request. A reply repeats the stamp of its request.
    pub stamp: Stamp,
    /// The request or reply.
    pub body: Body,
}

/// Tells a leader which of its requests a follower has answered.
///
/// The answer proves that the follower still accepted this leader after the request was made. The
/// proof counts only in the term of the request.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Stamp {
    /// The round of reads that the answer confirms (thesis §6.4, rule R3). Each term numbers its
    /// rounds from 1 and never reuses a number, even for a retry (rule R7).
    pub round: u64,
    /// When the leader made the request, on its own clock (rule L1); none if leases are off.
    pub sent: Option<Instant>,
}

impl Stamp {
    /// The stamp of a message that confirms neither a read nor a lease.
    pub const NONE: Stamp = Stamp { round: 0, sent: None };
}

impl fmt::Debug for Stamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "#{}", self.round)?;
        self.sent.map_or(Ok(()), |sent| write!(f, "{sent:?}"))
    }
}

/// The requests and replies of Raft. A variant's position is part of its bytes, so a new one goes at the end.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Body {
    /// "If I campaigned in the next term, would you vote for me?" (thesis §9.6).
    PreVote {
        /// The last entry of the sender's log.
        last: EntryId,
        /// When the round began, on the sender's clock. It identifies the round, and the reply
        /// repeats it.
        round: Instant,
    },
    /// The reply to a PreVote.
    PreVoteReply {
        /// The term that the request carried.
        asked_in: Term,
        /// The round that the request belonged to.
        round: Instant,
        /// Whether the receiver would grant its vote.
        granted: bool,
    },
    /// "Vote for me in my term" (thesis §3.4).
    RequestVote {
        /// The last entry of the candidate's log.
        last: EntryId,
        /// Whether the leader handed its leadership over to the candidate. Voters then ignore their
        /// promise to that leader (thesis §4.2.3, bug B14).
        handover: bool,
    },
    /// The reply to a RequestVote.
    RequestVoteReply {
        /// Whether the vote was granted.
        granted: bool,
    },
    /// Entries that follow `prev`, or a heartbeat (thesis §3.5).
    AppendEntries {
        /// The entry that precedes the new entries.
        prev: EntryId,
        /// The new entries; empty for a heartbeat.
        entries: Entries,
        /// The leader's commit index.
        leader_commit: Index,
    },
    /// The reply to an AppendEntries or an InstallSnapshot.
    AppendEntriesReply(AppendOutcome),
    /// A snapshot, sent when the leader no longer has the entries that the follower needs (thesis
    /// §5.3).
    ///
    /// The protocol treats it as one message. The driver transfers the chunks first and then passes
    /// this message to the node.
    InstallSnapshot {
        /// What the snapshot covers.
        snapshot: Snapshot,
    },
    /// "You have my whole log: campaign now" (thesis §3.10).
    TimeoutNow,
    /// "From which index may I serve this read?" A follower asks its leader (thesis §6.4, rule R8).
    ReadIndex {
        /// The follower's name for the read.
        token: Token,
    },
    /// The reply to a ReadIndex. The leader sends it after confirming that it still led when the
    /// question arrived. The reply stays valid if it arrives late, twice, or in another term.
    ReadIndexReply {
        /// The follower's name for the read.
        token: Token,
        /// The follower may serve the read once it has applied this entry.
        index: Index,
    },
    /// "Was I removed?" A learner that hears no leader asks all members (rule J13).
    RemovalInquiry,
    /// The reply to a RemovalInquiry. The learner ignores it: a dismissal is an AppendEntries.
    RemovalInquiryReply {
        /// The term that the inquiry carried.
        asked_in: Term,
        /// Whether the sender would grant a pre-vote to an empty log.
        granted: bool,
    },
    /// A snapshot for a server that has lost its own. Any member may send it (rule S15).
    SnapshotCopy(Snapshot),
    /// The sender has lost its snapshot up to this entry, so the entry is committed (rule S16). No step
    /// sends this message: the receiver's driver makes it of a peer's request for a snapshot.
    SnapshotLost(EntryId),
}

/// The result of an AppendEntries or an InstallSnapshot.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum AppendOutcome {
    /// The receiver's durable log matches the leader's up to `match_index`.
    Accepted {
        /// The last entry that the follower confirms.
        match_index: Index,
    },
    /// The receiver's log does not contain the entry `prev`.
    Conflict {
        /// The index of the request's `prev`. It tells the leader which request this reply answers.
        prev_index: Index,
        /// The last entry where the logs may match. No later entry of the receiver's log can match.
        hint: EntryId,
    },
    /// The request came from a past term. The reply's term tells the sender the current one.
    Stale,
}

/// The kinds of messages, without their content.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Kind {
    /// [`Body::PreVote`].
    PreVote,
    /// [`Body::PreVoteReply`] that grants.
    PreVoteGrant,
    /// [`Body::PreVoteReply`] that refuses.
    PreVoteRejection,
    /// [`Body::RequestVote`].
    RequestVote,
    /// [`Body::RequestVoteReply`] that grants.
    VoteGrant,
    /// [`Body::RequestVoteReply`] that refuses.
    VoteRejection,
    /// [`Body::AppendEntries`].
    AppendEntries,
    /// [`Body::AppendEntriesReply`] to a request that the follower accepted.
    AppendAccepted,
    /// [`Body::AppendEntriesReply`] to a request whose `prev` is not in the follower's log.
    AppendConflict,
    /// [`Body::AppendEntriesReply`] to a leader of a past term.
    AppendStale,
    /// [`Body::InstallSnapshot`].
    InstallSnapshot,
    /// [`Body::TimeoutNow`].
    TimeoutNow,
    /// [`Body::ReadIndex`].
    ReadIndex,
    /// [`Body::ReadIndexReply`].
    ReadIndexReply,
    /// [`Body::RemovalInquiry`].
    RemovalInquiry,
    /// [`Body::RemovalInquiryReply`].
    RemovalInquiryReply,
    /// [`Body::SnapshotCopy`].
    SnapshotCopy,
    /// [`Body::SnapshotLost`].
    SnapshotLost,
}

impl Kind {
    /// Every kind, in order.
    pub const ALL: [Kind; 18] = [
        Kind::PreVote,
        Kind::PreVoteGrant,
        Kind::PreVoteRejection,
        Kind::RequestVote,
        Kind::VoteGrant,
        Kind::VoteRejection,
        Kind::AppendEntries,
        Kind::AppendAccepted,
        Kind::AppendConflict,
        Kind::AppendStale,
        Kind::InstallSnapshot,
        Kind::TimeoutNow,
        Kind::ReadIndex,
        Kind::ReadIndexReply,
        Kind::RemovalInquiry,
        Kind::RemovalInquiryReply,
        Kind::SnapshotCopy,
        Kind::SnapshotLost,
    ];

    /// Whether this is a request and not a reply. A request carries times of its sender's clock, a
    /// reply those of its receiver's.
    #[must_use]
    pub fn is_request(self) -> bool {
        matches!(
            self,
            Kind::PreVote
                | Kind::RequestVote
                | Kind::AppendEntries
                | Kind::InstallSnapshot
                | Kind::TimeoutNow
                | Kind::ReadIndex
                | Kind::RemovalInquiry
        )
    }
}

impl Message {
    /// A message that confirms neither a read nor a lease.
    #[must_use]
    pub fn new(term: Term, body: Body) -> Message {
        Message { term, stamp: Stamp::NONE, body }
    }
}

impl Body {
    /// The snapshot that this message brings. The driver sends that snapshot's bytes with it.
    #[must_use]
    pub fn snapshot(&self) -> Option<&Snapshot> {
        let (Body::InstallSnapshot { snapshot } | Body::SnapshotCopy(snapshot)) = self else {
            return None;
        };
        Some(snapshot)
    }

    /// The kind of this body.
    #[must_use]
    pub fn kind(&self) -> Kind {
        match self {
            Body::PreVote { .. } => Kind::PreVote,
            Body::PreVoteReply { granted: true, .. } => Kind::PreVoteGrant,
            Body::PreVoteReply { granted: false, .. } => Kind::PreVoteRejection,
            Body::RequestVote { .. } => Kind::RequestVote,
            Body::RequestVoteReply { granted: true } => Kind::VoteGrant,
            Body::RequestVoteReply { granted: false } => Kind::VoteRejection,
            Body::AppendEntries { .. } => Kind::AppendEntries,
            Body::AppendEntriesReply(AppendOutcome::Accepted { .. }) => Kind::AppendAccepted,
            Body::AppendEntriesReply(AppendOutcome::Conflict { .. }) => Kind::AppendConflict,
            Body::AppendEntriesReply(AppendOutcome::Stale) => Kind::AppendStale,
            Body::InstallSnapshot { .. } => Kind::InstallSnapshot,
            Body::TimeoutNow => Kind::TimeoutNow,
            Body::ReadIndex { .. } => Kind::ReadIndex,
            Body::ReadIndexReply { .. } => Kind::ReadIndexReply,
            Body::RemovalInquiry => Kind::RemovalInquiry,
            Body::RemovalInquiryReply { .. } => Kind::RemovalInquiryReply,
            Body::SnapshotCopy(_) => Kind::SnapshotCopy,
            Body::SnapshotLost(_) => Kind::SnapshotLost,
        }
    }
}
