//! Lists the mutants: the specification with one safety rule deliberately broken, usually the way a
//! real system once shipped it.
//!
//! [`EXEMPT`](crate::rules::exempt::EXEMPT) lists the real bugs without a mutant, with the reason.

use quorate_spec::property::Claim;

/// The catalogue. Each row has a name, the claim that must fail, the slices that find the violation,
/// the real bugs, and a sentence. `guards.rs` has the broken rule itself.
macro_rules! mutations {
    ($($name:ident: $killer:ident, [$($slice:literal),+], $bugs:literal, $about:literal;)*) => {
        /// A mutant, named after its broken rule.
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
        #[allow(missing_docs)]
        pub enum Mutation { $($name),* }

        impl Mutation {
            /// All mutants.
            pub const ALL: &'static [Mutation] = &[$(Mutation::$name),*];

            /// The mutant's name on the command line.
            #[must_use]
            pub fn name(self) -> &'static str {
                match self { $(Mutation::$name => stringify!($name)),* }
            }

            /// The claim that must fail under the mutant.
            #[must_use]
            pub fn killer(self) -> Claim {
                match self { $(Mutation::$name => Claim::$killer),* }
            }

            /// The slices that find the violation.
            #[must_use]
            pub fn slices(self) -> &'static [&'static str] {
                match self { $(Mutation::$name => &[$($slice),+]),* }
            }

            /// The real bugs that the mutant represents.
            #[must_use]
            pub fn bugs(self) -> &'static str {
                match self { $(Mutation::$name => $bugs),* }
            }

            /// What is wrong with the mutant, in one sentence.
            #[must_use]
            pub fn about(self) -> &'static str {
                match self { $(Mutation::$name => $about),* }
            }
        }
    };
}

impl Mutation {
    /// The mutant with this name, here or in the actor model.
    #[must_use]
    pub fn named(name: &str) -> Option<Mutation> {
        let own = Mutation::ALL.iter().map(|mutation| (mutation.name(), *mutation));
        own.chain(ACTOR_BUGS).find(|(known, _)| *known == name).map(|(_, mutation)| mutation)
    }
}

/// The claim with this name.
#[must_use]
pub fn claim_named(name: &str) -> Option<Claim> {
    Claim::ALL.into_iter().find(|claim| claim.name() == name)
}

/// The bugs of the actor model, `quorate-actors`, that are mutants of another name.
pub const ACTOR_BUGS: [(&str, Mutation); 5] = [
    ("NoJointConsensus", Mutation::ChangesInOneStep),
    ("LongLease", Mutation::LeaseOneTickLonger),
    ("ForgetsPromise", Mutation::PromiseLostAtRestart),
    ("VotesTwice", Mutation::VotesForEveryone),
    ("ForgetsVote", Mutation::PersistsTermWithoutVote),
];

/// The properties of the actor model that belong to a claim of another name. A server stops with a fatal
/// error only if its leader contradicts a committed entry. CommitSurvives asks of every possible winner
/// what LeaderCompleteness asks of every leader.
const ACTOR_PROPERTIES: [(&str, Claim); 3] = [
    ("NoStaleRead", Claim::LinearizableRead),
    ("NoFatalError", Claim::LeaderCompleteness),
    ("CommitSurvives", Claim::LeaderCompleteness),
];

/// The claim that checks this property of the actor model, if it has another name.
#[must_use]
pub fn claim_of_actor_property(property: &str) -> Option<Claim> {
    ACTOR_PROPERTIES
        .into_iter()
        .find(|(name, _)| name.eq_ignore_ascii_case(property))
        .map(|(_, claim)| claim)
}

/// What to do instead, if this bug of the actor model is a setting of the checker.
#[must_use]
pub fn setting_of_actor_bug(bug: &str) -> Option<&'static str> {
    bug.eq_ignore_ascii_case("NoPreVote").then_some(
        "NoPreVote is a setting here, and no mutant: add --no-pre-vote to your cluster, or run \
         `quorate-model explore isolated-naive --claim NonDisruption`",
    )
}

mutations! {
    NonVoterCampaigns: LeaderIsVoter, ["learner"],
        "E17 hashicorp/raft#398", "A server that is not a voter campaigns.";
    RemovedNeverCampaigns: NoDeadlock, ["remove-leader"],
        "thesis figure 4.6", "A removed server stops campaigning before its removal is committed.";
    DemotedNeverCampaigns: NoDeadlock, ["remove-leader"],
        "E19 CCF#5973, E11 scylladb#10618", "A server that is a voter only in the old half of a joint configuration does not campaign.";
    UpToDateByLength: LeaderCompleteness, ["replication"],
        "A2 hashicorp/raft#94", "A vote goes to the longer log, whatever the terms of its entries.";
    IgnoresLogs: LeaderCompleteness, ["replication"],
        "thesis §3.6.1", "A vote does not depend on logs.";
    UpToDateByTerm: LeaderCompleteness, ["replication"],
        "thesis §3.6.1", "A vote goes to the log with the later last term, whatever its length.";
    VotesForPastTerms: VoteSound, ["election-async"],
        "thesis §3.4", "A candidate of an earlier term gets the voter's vote of the current term.";
    VotesForEveryone: VoteOncePerTerm, ["election-async"],
        "A12 camunda#5356", "A server votes for every candidate of a term.";
    CountsOldVotes: ElectionSafety, ["election-async"],
        "A1 xraft#33", "A vote from an earlier term counts in the current term.";
    CountsOwnVoteAtOnce: EntryIdentity, ["single"],
        "thesis §3.8", "A candidate counts its own vote before it is durable.";
    HalfIsAQuorum: ElectionSafety, ["election-two"],
        "D4 hashicorp/raft 163a55f", "Half of the voters count as a majority.";
    CountsBothAsOne: JointQuorum, ["overlap"],
        "thesis §4.3", "A joint configuration needs only one majority, of all its servers.";
    NewMajorityDecides: ElectionSafety, ["grow-to-five"],
        "D7 braft BallotBox", "The majority of the new voters decides alone.";
    OldMajorityDecides: JointQuorum, ["shrink"],
        "thesis §4.3", "The majority of the old voters decides alone.";
    LearnersCount: JointQuorum, ["demote"],
        "F13 hashicorp/raft#308", "Learners count as voters.";
    ForgetsVoteOnStepDown: VoteStable, ["step-down"],
        "A3 hazelcast#16643", "A leader that steps down in its own term forgets its vote.";
    PersistsOnlyTerms: VoteDurability, ["election"],
        "A9 tikv#1610", "A vote is written only together with a new term.";
    PersistsTermWithoutVote: VoteDurability, ["election"],
        "A8 sofa-jraft#1241", "Term and vote are written one after the other: the term first.";
    GrantsBeforeDurable: VoteDurability, ["election"],
        "H1 openraft ee460f37", "A server sends its vote before the vote is on disk.";
    AsksBeforeDurable: VoteDurability, ["election"],
        "A7 sofa-jraft#1245, braft elect_self", "A candidate asks for votes before its own vote is on disk.";
    AnswersBeforeDurable: MessageTermPersisted, ["election"],
        "thesis §3.8", "A server replies in a new term before that term is on disk.";
    AcksBeforeDurable: AckDurability, ["replication-crash"],
        "H1 Vanlightly RaftFsync", "Entries are acknowledged before they are on disk.";
    LeadsAfterRestart: RestartIsFollower, ["election"],
        "A16 KAFKA-10527, H9 openraft ff9a9335", "A server that voted for itself restarts as leader.";
    NoNoOp: NoDeadlock, ["pre-vote"],
        "thesis §6.4", "A new leader appends no entry of its own, and waits for a client's command.";
    PreVoteForgetsVote: VoteOncePerTerm, ["pre-vote"],
        "A5 canonical/raft 98d8f51", "A pre-candidate forgets whom it has voted for.";
    CountsPreVotesOfOtherRounds: PreVoteSound, ["pre-vote"],
        "B7 rabbitmq/ra 8bcc62c9", "A server counts pre-votes from an earlier round of the same term.";
    CountsPreVotesOfOtherTerms: PreVoteSound, ["pre-vote"],
        "B7 canonical/raft 0ed4553, CRDB#123189", "A server counts pre-votes from another term.";
    PreVoteRaisesTerm: PreVoteSilent, ["pre-vote"],
        "B10 rabbitmq/ra bbd00102", "A request for a pre-vote raises the voter's term.";
    VoteRequestRaisesTerm: NonDisruption, ["deaf-sticky"],
        "E18 hashicorp/raft#477, thesis §4.2.3", "A RequestVote raises the term of a server that has promised not to vote.";
    IgnoresTermOfRejection: NoDeadlock, ["partition"],
        "B5 openraft#1796", "The higher term in a rejected pre-vote is ignored.";
    IgnoresTermOfAnswer: NoDeadlock, ["partition"],
        "G15 canonical/raft 2a38d3d", "The higher term in the answer to entries or a snapshot is ignored.";
    IgnoresStaleRequests: NoDeadlock, ["partition"],
        "B3 etcd#8501", "A request of a past term is not answered.";
    VotesInsidePromise: NonDisruption, ["deaf-sticky"],
        "thesis §4.2.3", "A server votes although it has just heard a leader.";
    PreVotesInsidePromise: NonDisruption, ["isolated"],
        "B1 Cloudflare", "A server grants a pre-vote although it has just heard a leader.";
    CampaignsInsidePromise: NonDisruption, ["operator"],
        "rule L11", "An operator's request overrides the promise.";
    LeaderVotes: NonDisruption, ["isolated"],
        "A13 daos-stack/raft#70, B11 braft#365", "A leader votes for another candidate.";
    NoPromise: NonDisruption, ["isolated"],
        "F12 hashicorp/raft#108", "A server that hears a leader does not promise to withhold its vote.";
    PromiseLostWithTerm: PromiseKept, ["pre-vote"],
        "F20 cockroach#134922", "A server forgets its promise not to vote when its term changes.";
    PreVoteIsContact: PreVoteSilent, ["pre-vote"],
        "B8 hashicorp/raft#609", "Granting a pre-vote counts as hearing a leader.";
    PromiseLostAtRestart: NonDisruption, ["isolated-restart"],
        "F8 tikv#15035", "A restarted server has forgotten its promise not to vote.";
    HandoverIsNoReason: TransferProgress, ["transfer"],
        "B14 braft 3cfb1f1, dragonboat 1c7ebd3", "The promise not to vote also blocks the target of a leadership transfer.";
    EveryVoteOverridesPromise: NonDisruption, ["deaf-sticky"],
        "thesis §4.2.3", "The promise not to vote blocks only the target of a leadership transfer.";
    EveryCampaignClaimsHandover: NonDisruption, ["deaf-sticky"],
        "thesis §4.2.3", "Every candidate claims to be the target of a leadership transfer.";
    StalledDiskLeads: CheckQuorumSoundness, ["stalled-disk"],
        "H11 hashicorp/raft#503", "A leader whose disk has stalled keeps leading.";
    ReadsBeforeOwnCommit: LinearizableRead, ["reads"],
        "F1 etcd#7331, F18 redisraft#326", "A new leader serves reads before it has committed an entry of its term.";
    AnswersUncommitted: LinearizableRead, ["reads"],
        "thesis §6.4", "A read is answered at an index that is not committed yet.";
    ReadsUnconfirmed: LinearizableRead, ["reads"],
        "F17 xraft#40", "A leader serves reads without asking a quorum whether it still leads.";
    ConfirmsByEarlierRound: LinearizableRead, ["reads"],
        "F5 openraft#1747", "A reply to an earlier round confirms a read.";
    JoinsRoundUnderWay: LinearizableRead, ["reads-rounds"],
        "rule R7", "A read joins a round whose requests have already been sent.";
    StaleAnswersConfirm: ConfirmationSound, ["reads-restart"],
        "rule L2", "A reply to a request of an earlier term confirms reads of the current term.";
    ReadsAreForgotten: ReadProgress, ["reads"],
        "F4 raft-rs#169, etcd#9893", "A leader that steps down never answers its waiting reads.";
    LeaseFromAnswer: LeaseExclusive, ["lease-drift-e3-d1-global"],
        "F7 etcd-io/raft#166, F11 sofa-jraft#15", "A lease begins when the reply arrives, not when the request was sent.";
    LeaseOneTickLonger: LinearizableRead, ["lease-smallest"],
        "rule L12", "A lease is still valid at the instant at which it ends.";
    LeaseBeforeOwnCommit: LinearizableRead, ["lease-drift-e3-d1-global"],
        "rule L4", "A new leader serves lease reads before it has committed an entry of its term.";
    LeaseWhileTransferring: LeaseExclusive, ["lease-transfer"],
        "F5 tikv#4680, openraft#1747", "A leader keeps its lease while it transfers its leadership.";
    LeaseAfterAbort: LeaseExclusive, ["lease-transfer"],
        "F6 raft-rs#234, etcd-io/raft#99", "A leader that gives up a transfer gets its lease back.";
    ProposesWhileTransferring: TransferProgress, ["transfer"],
        "F16 hashicorp/raft#581", "A leader accepts commands while it transfers its leadership.";
    HandsOverTooEarly: TransferProgress, ["transfer"],
        "thesis §3.10", "The target of a transfer is told to campaign before it has the leader's whole log.";
    TransferStarvesTarget: TransferProgress, ["transfer-unreachable"],
        "thesis §3.10", "The target of a transfer gets TimeoutNow instead of heartbeats, and the leader loses contact with it.";
    ObeysPastLeaders: LeaseExclusive, ["lease-transfer"],
        "thesis §3.10", "A server campaigns because a leader of an earlier term told it to.";
    NeverGivesUpTransfer: TransferProgress, ["transfer-unreachable"],
        "thesis §3.10", "A failed transfer never ends.";
    NeverStepsDown: NoDeadlock, ["deaf-leader"],
        "thesis §6.2", "A leader without a quorum stays leader.";
    FollowsPastLeaders: QuorumLog, ["replication"],
        "thesis §3.3", "A server follows a leader of an earlier term.";
    BaseIsAConflict: ReplicationProgress, ["replication"],
        "C12 openraft 71a290cd", "A follower treats entries that it has compacted as a conflict.";
    AppendsWithoutMatch: LogMatching, ["replication"],
        "thesis §3.5", "A follower accepts entries without checking that its log matches before them.";
    TruncatesAlways: TruncateOnlyOnConflict, ["replication"],
        "C1 raftos#26, CCF#6016", "A follower replaces the end of its log even if the new entries are the same.";
    NeverTruncates: LogMatching, ["replication"],
        "thesis §3.5", "A follower keeps an entry that conflicts with the leader's.";
    CommitsBeyondValidated: CommitBound, ["replication-stepwise"],
        "C2 rabbitmq/ra#508, NuRaft#57", "A follower adopts the leader's commit index for entries that no request has confirmed.";
    CommitGoesBack: CommitMonotonic, ["replication"],
        "C4 PySyncObj#166", "An old message lowers a follower's commit index.";
    NeverLearnsCommit: CommitProgress, ["replication"],
        "thesis §3.5", "A follower never adopts the leader's commit index.";
    AcksAheadOfDisk: AckDurability, ["replication-crash-two"],
        "rule P2", "A follower whose disk is busy acknowledges a whole request at once.";
    AcksOwnLength: MatchIndexSound, ["replication-stepwise"],
        "C7 CCF#6016", "A follower acknowledges its whole log instead of what the request confirmed.";
    CommitsOldTerms: LeaderCompleteness, ["figure-8"],
        "D1 logcabin#44, D2 PySyncObj#169", "A leader commits an entry of an earlier term by counting its copies.";
    CountsOwnUnwritten: CommittedIsDurable, ["replication-crash"],
        "D8 etcd#14370, H2 openraft a9f696a9", "A leader counts its own copy of an entry before the copy is on disk.";
    MatchGoesBack: MatchIndexMonotonic, ["replication"],
        "C5 PySyncObj#167", "A late acknowledgement lowers the match index.";
    CountsOldAnswers: CheckQuorumSoundness, ["step-down"],
        "thesis §3.3", "A leader counts a reply of an earlier term.";
    ReportsTellOfLaterWrites: DurableIndexSound, ["replication-crash"],
        "rule P5", "The report of one write also counts later writes as durable.";
    ReportsTellOfOneWrite: NoDeadlock, ["single"],
        "H4 openraft#1960", "A report that overtakes an earlier one counts only its own write as durable.";
    DurableAfterTruncation: AckDurability, ["replication-crash"],
        "C10 rabbitmq/ra 39490978", "A truncation does not lower the durable index.";
    AnswersForTheLost: LeaderCompleteness, ["wiped"],
        "E22 Vanlightly ResetWithSameIdentity", "A server that lost its disk keeps replying under its old id.";
    CommittedConfigurationCounts: JointQuorum, ["shrink"],
        "E2 etcd#7280, E9 NuRaft#67, E21 etcd#12359", "A configuration is in force only once it is committed.";
    TruncationKeepsConfiguration: ConfigFollowsLog, ["rivals"],
        "E7 camunda#57389, E10 canonical/raft baa8f52", "A configuration stays in force after its entry was truncated.";
    ChangesBeforeCommitted: QuorumIntersection, ["shrink"],
        "E5 etcd bd3c759", "A leader appends a configuration before the previous one is committed.";
    ChangesBeforeOwnCommit: OneConfigInFlight, ["grow"],
        "E1 raft-dev 2015", "A new leader appends a configuration before it has committed an entry of its term.";
    JoinsUnseen: NoDeadlock, ["join-unreachable"],
        "E25 tikv/raft-rs#192", "New voters count before they have caught up.";
    ChangesInOneStep: ElectionSafety, ["grow-to-five"],
        "thesis figure 4.3", "The new configuration follows the old one directly, without a joint configuration.";
    LeavesToOldVoters: OneConfigInFlight, ["grow"],
        "thesis §4.3", "The old configuration follows the joint one, instead of the new one.";
    OthersLeaveJointBehind: ReconfigCompletes, ["grow"],
        "E4 etcd#12136", "Only the leader that began a membership change continues it.";
    RemovedLeaderLeaves: NoDeadlock, ["remove-leader"],
        "E20 openraft 0023cff1", "A removed leader steps down before its removal is committed.";
    RemovedLeaderStays: ReconfigCompletes, ["remove-leader"],
        "E20 KAFKA-16530", "A removed leader never steps down.";
    KeepsRemovedPeers: NonDisruption, ["removed"],
        "thesis §4.2.3", "A leader keeps sending to the servers that it has removed.";
    RemovedIsNotTold: ReconfigCompletes, ["change-protected"],
        "thesis §4.2.3", "A leader forgets a removed server without telling it about the removal.";
    LearnerOvertakesVoters: NoDeadlock, ["promote-wiped"],
        "rule J14", "A new leader sends entries to a learner before it has committed an entry of its term.";
    CompactsUnknownMembers: SnapshotCommitted, ["join-snapshot"],
        "rule S1", "A server that has joined takes a snapshot up to an entry whose members it does not know.";
    CompactsAgain: SnapshotMonotonic, ["snapshots"],
        "G11 raft-rs#417", "A server applies the late report of a snapshot that it has already replaced.";
    CompactsUncommitted: SnapshotCommitted, ["snapshots"],
        "G16 KAFKA-14618", "A snapshot covers the entry after the last committed one.";
    NoSnapshotAtItsEnd: SnapshotProgress, ["snapshots"],
        "G3 willemt/raft#118, redislabs/raft#47", "A follower that needs the last compacted entry gets no snapshot.";
    NeverSendsSnapshots: SnapshotProgress, ["snapshots"],
        "G5 openraft afd6508b", "A leader that has compacted its whole log sends nothing.";
    InstallsOldSnapshots: CommitMonotonic, ["snapshots"],
        "G7 etcd b3841afcc, openraft 25e94c36", "A follower installs a snapshot although it knows of later committed entries.";
    KeepsConflictingLog: StateMachineSafety, ["snapshots"],
        "G8 openraft 674e78aa", "A follower keeps a log that contradicts the snapshot.";
    DropsMatchingLog: TruncateOnlyOnConflict, ["snapshots"],
        "rule S3", "A follower whose log contains the snapshot's last entry also deletes the entries after it.";
    TakesTermOfSnapshot: TermMonotonic, ["snapshots"],
        "G6 willemt/raft#118", "A server that installs a snapshot takes over the term of the snapshot's last entry.";
    DurableAfterInstall: DurableIndexSound, ["snapshots-crash"],
        "rule P5", "Installing a snapshot does not adjust the durable index.";
    ArrivesExactly: SnapshotProgress, ["snapshots"],
        "G19 etcd-io/raft#124", "Only an acknowledgement of exactly the snapshot's index ends its transfer.";
}
