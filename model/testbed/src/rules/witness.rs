//! Witnesses: situations that the checks must reach. Without them, a passing check proves little.

macro_rules! witnesses {
    ($($(#[$about:meta])* $name:ident,)*) => {
        /// A situation that must occur in some slice.
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
        pub enum Witness { $($(#[$about])* $name),* }

        impl Witness {
            /// All witnesses.
            pub const ALL: [Witness; [$(Witness::$name),*].len()] = [$(Witness::$name),*];
        }
    };
}

witnesses! {
    /// Two servers lead in different terms. This is legal, and the reason for most of the rules.
    TwoLeaders,
    /// Two candidates compete in one term.
    RivalCandidates,
    /// A leader has committed an entry of its own term.
    LeaderCommits,
    /// Two servers have different entries at the same index.
    LogsDiverge,
    /// A majority of a leader's voters has moved to a later term.
    LeaderLostVoters,
    /// Entries of two terms are committed.
    CommitsOfTwoTerms,
    /// A server holds back a message until its disk has reported a write.
    HeldBack,
    /// A server's promise not to vote is in force while another server asks for pre-votes.
    PromiseAgainstPreCandidate,
    /// A majority has an entry of a past term that is not committed (thesis figure 3.7).
    OldEntryOnMajority,
    /// A leader has sent two requests with entries to one follower and waits for the replies.
    TwoInFlight,
    /// A joint configuration is committed.
    JointCommitted,
    /// A leader has an uncommitted joint configuration from an earlier leader.
    JointInherited,
    /// A log has a joint configuration at an index where another entry is committed. This joint
    /// configuration will be truncated.
    JointOverruled,
    /// A leader is not a voter of its own cluster.
    LeaderOutside,
    /// A change replaces all voters: the old and the new configuration have no voter in common.
    VotersReplaced,
    /// A server truncates a joint configuration, so the configuration before it is in force again.
    JointTruncated,
    /// A snapshot ends at an index where a joint configuration is in force.
    JointInSnapshot,
    /// A snapshot replaces a log that contradicts it.
    SnapshotOverConflict,
    /// A leader has given up a transfer, but its TimeoutNow may still arrive (rule L6).
    TransferGivenUp,
    /// A leader has waiting reads while another server leads a later term.
    ReadBesideLaterLeader,
    /// A leader has reads of two rounds, and a reply to the earlier round is still under way.
    ReadsOfTwoRounds,
    /// A server learns that its snapshot is complete after it has got a newer one (rule S9).
    LateSnapshot,
    /// A server has replaced entries twice, and its disk has reported none of these writes.
    OverwrittenTwice,
    /// The latest answer to a leader is some time old, but not as old as an election timeout.
    LeaderUnheardForAWhile,
    /// A leader holds a lease while another server still leads an earlier term.
    LeaseBesideEarlierLeader,
    /// A leader's lease has expired while it still leads.
    LeaseOver,
    /// A leader's lease has expired while it still leads, and another server leads a later term.
    ExpiredLeaseBesideLaterLeader,
    /// A server begins to ask for votes or pre-votes.
    Campaigns,
    /// A server wins an election.
    Elected,
    /// A message of an earlier term arrives.
    OldTermArrives,
    /// A voter refuses its vote because its own log is more up to date.
    OutdatedCandidate,
    /// A server that lacks a committed entry asks for a vote or a pre-vote.
    CandidateLacksCommit,
    /// A server grants a pre-vote.
    PreVoteGranted,
    /// A server refuses a pre-vote.
    PreVoteRefused,
    /// The election timeout of a server passes that may not campaign.
    NonVoterTimesOut,
    /// A server's term rises while its promise is in force.
    PromiseOutlivesTerm,
    /// A leader steps down because it hears no quorum.
    QuorumLost,
    /// A request carries a commit index beyond its last entry.
    CommitAheadOfRequest,
    /// A request carries a lower commit index than its receiver has.
    OldCommitArrives,
    /// An acknowledgement is lower than an earlier one.
    OldAcknowledgement,
    /// A vote or a request for votes waits for the disk.
    VoteHeldBack,
    /// An acknowledgement waits for the disk.
    AckHeldBack,
    /// A server has entries that its disk has not reported.
    UnwrittenEntries,
    /// A leader crashes and restarts.
    LeaderRestarts,
    /// A crash loses a write.
    WriteLost,
    /// A leader has entries that a peer has not acknowledged.
    FollowerLags,
    /// A server compacts its log.
    SnapshotTaken,
    /// A leader sends a snapshot.
    SnapshotSent,
    /// A leader sends a snapshot to a follower to which it was streaming entries.
    SnapshotAfterPipeline,
    /// A read waits for a quorum's replies.
    ReadWaits,
    /// A leader holds a lease.
    LeaseHeld,
    /// A leader is transferring its leadership.
    TransferUnderWay,
    /// A leader has `max_uncommitted` entries that are not committed.
    LogFull,
    /// A leader retransmits an unanswered probe after a heartbeat interval above 0.
    ProbeRepeated,
    /// A server that lacks a committed entry becomes a voter, as `catch_up_lag` allows.
    LaggingVoterJoins,
    /// A leader raises its commit index.
    Commits,
    /// A leader commits a client's command.
    CommandCommitted,
    /// All requested changes of members are committed, one after the other.
    ChangesCompleted,
    /// A server serves a read that a client has requested.
    ReadServed,
    /// The target of a transfer wins its election.
    TransferCompleted,
    /// A follower installs its leader's snapshot.
    SnapshotInstalled,
    /// A server crashes and restarts.
    Restarts,
    /// A learner's log grows.
    LearnerAppends,
    /// The slice's last term has a leader.
    LastTermLed,
    /// A server has as many pending writes as the slice allows.
    WritesAtLimit,
    /// A leader has as many requests in flight to a peer as its window allows.
    WindowFull,
    /// A peer lacks more entries than fit into one request.
    RequestTooSmall,
}
