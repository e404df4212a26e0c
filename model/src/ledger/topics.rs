//! Sorts the claims of `CLAIMS.md` into groups by topic.

use quorate_spec::property::Claim;

/// A group of claims.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Topic {
    Elections,
    PreVote,
    Members,
    Reads,
    Log,
    Disks,
    Repairs,
    Progress,
    Proof,
}

/// The topics in the order of the page, with their headings.
pub(super) const TOPICS: [(Topic, &str); 9] = [
    (Topic::Elections, "Elections and terms"),
    (Topic::Members, "Quorums and membership changes"),
    (Topic::Reads, "Leases and reads"),
    (Topic::PreVote, "Pre-vote and stable leaders"),
    (Topic::Log, "Logs and commits"),
    (Topic::Disks, "Disks, restarts and snapshots"),
    (Topic::Repairs, "Lost snapshots and known commits"),
    (Topic::Progress, "Progress"),
    (Topic::Proof, "The code follows the proof"),
];

impl Topic {
    /// The match has no wildcard, so a claim without a topic does not compile.
    pub(super) const fn of(claim: Claim) -> Topic {
        match claim {
            Claim::ElectionSafety
            | Claim::VoteOncePerTerm
            | Claim::TermMonotonic
            | Claim::VoteStable
            | Claim::VoteSound
            | Claim::StateTransitions => Topic::Elections,
            Claim::QuorumIntersection
            | Claim::JointQuorum
            | Claim::OneConfigInFlight
            | Claim::ConfigFollowsLog
            | Claim::LeaderIsVoter => Topic::Members,
            Claim::LeaseExclusive
            | Claim::LinearizableRead
            | Claim::PromiseKept
            | Claim::PublishedInTime
            | Claim::ConfirmationSound => Topic::Reads,
            Claim::NonDisruption
            | Claim::PreVoteSound
            | Claim::PreVoteSilent
            | Claim::CheckQuorumSoundness
            | Claim::StableLeader => Topic::PreVote,
            Claim::EntryIdentity
            | Claim::LeaderAppendOnly
            | Claim::LogMatching
            | Claim::LeaderCompleteness
            | Claim::StateMachineSafety
            | Claim::CommittedPrefixStable
            | Claim::CommitBound
            | Claim::CommitMonotonic
            | Claim::CommitRule
            | Claim::TruncateOnlyOnConflict
            | Claim::MatchIndexSound
            | Claim::MatchIndexMonotonic
            | Claim::QuorumLog
            | Claim::LogContiguous => Topic::Log,
            Claim::VoteDurability
            | Claim::MessageTermPersisted
            | Claim::AckDurability
            | Claim::CommittedIsDurable
            | Claim::DurableIndexSound
            | Claim::RestartIsFollower
            | Claim::RestartRecovers
            | Claim::SnapshotCommitted
            | Claim::SnapshotMonotonic => Topic::Disks,
            Claim::AddedTermPersisted
            | Claim::KnownCommitSilent
            | Claim::KnownCommitInTerm
            | Claim::LostSnapshotSilent
            | Claim::CopyCommitted => Topic::Repairs,
            Claim::ElectionProgress
            | Claim::NoDeadlock
            | Claim::CommitProgress
            | Claim::ReplicationProgress
            | Claim::ReconfigCompletes
            | Claim::SnapshotProgress
            | Claim::ReadProgress
            | Claim::TransferProgress => Topic::Progress,
            Claim::Refines => Topic::Proof,
        }
    }
}
