//! The names of the claims, and sets of claims.

use core::fmt;

/// Declares the claims, their order and their names from one list.
macro_rules! claims {
    ($($(#[$doc:meta])+ $claim:ident,)+) => {
        /// A property that the project claims of every reachable state or every step. `CLAIMS.md` lists
        /// them.
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
        #[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
        pub enum Claim {
            $($(#[$doc])+ $claim,)+
        }

        impl Claim {
            /// All claims, in the order of their declaration.
            pub const ALL: [Claim; [$(Claim::$claim),+].len()] = [$(Claim::$claim),+];

            /// The claim's name, as `CLAIMS.md` and the command line write it.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self {
                    $(Claim::$claim => stringify!($claim),)+
                }
            }
        }
    };
}

claims! {
    /// At most one server ever becomes leader of a term.
    ElectionSafety,
    /// A server votes for at most one candidate per term, even across a crash.
    VoteOncePerTerm,
    /// When a vote leaves its server, that server's disk has the vote.
    VoteDurability,
    /// When a message leaves, the sender's disk has the message's term.
    MessageTermPersisted,
    /// A server's term never falls.
    TermMonotonic,
    /// A server that has voted in a term never changes that vote.
    VoteStable,
    /// A server votes only for a candidate of its own term with an up-to-date log.
    VoteSound,
    /// A server restarts as a follower.
    RestartIsFollower,
    /// Roles change only along the edges of the state diagram.
    StateTransitions,
    /// A server that times out raises its term only after a quorum granted the current round of
    /// pre-votes.
    PreVoteSound,
    /// A pre-vote changes nothing at the server that receives it.
    PreVoteSilent,
    /// Only a voter becomes leader: a voter of its latest configuration, or of the previous one
    /// while the latest is not known to be committed.
    LeaderIsVoter,
    /// Only the loss of the leader shortens a promise not to vote, and it cuts no lease short.
    PromiseKept,
    /// No two entries ever share a `(term, index)`.
    EntryIdentity,
    /// A leader only appends to its log.
    LeaderAppendOnly,
    /// If two logs contain the same entry, all entries before it are the same too.
    LogMatching,
    /// Every leader's log contains all entries that were committed in earlier terms.
    LeaderCompleteness,
    /// No two servers ever commit different entries at the same index.
    StateMachineSafety,
    /// No step removes or replaces an entry that the server knows to be committed.
    CommittedPrefixStable,
    /// The commit index never passes the end of the log.
    CommitBound,
    /// A running server's commit index never falls.
    CommitMonotonic,
    /// A leader moves its commit index only to an entry of its own term.
    CommitRule,
    /// A log loses an entry only when an entry of another term replaces it.
    TruncateOnlyOnConflict,
    /// If a leader believes that a follower has an entry, the follower's disk has it, unless the
    /// follower is in a later term.
    MatchIndexSound,
    /// A leader's match index for a follower never falls within a term.
    MatchIndexMonotonic,
    /// A leader counts only answers of its own term as contact.
    CheckQuorumSoundness,
    /// When an acknowledgement leaves, the sender's disk has everything that it acknowledges.
    AckDurability,
    /// Every committed entry is on the disks of a quorum.
    CommittedIsDurable,
    /// Every committed entry is in the logs of a quorum.
    QuorumLog,
    /// A snapshot ends with a committed entry and the configuration in force there.
    SnapshotCommitted,
    /// The part of the log that a snapshot covers never shrinks.
    SnapshotMonotonic,
    /// A log has no gaps, starting from the end of its snapshot.
    LogContiguous,
    /// A server can continue from whatever a crash leaves, at any moment.
    RestartRecovers,
    /// Up to a server's durable index, its disk has the same entries as its memory.
    DurableIndexSound,
    /// Every election and every commit has a majority of each half of the configuration.
    JointQuorum,
    /// A leader appends a configuration only when the previous one is committed, and only one that
    /// may follow it.
    OneConfigInFlight,
    /// The configuration in force is always the latest in the log: after appends, truncations and
    /// restarts.
    ConfigFollowsLog,
    /// Any two servers that could each win an election now have configurations with intersecting
    /// quorums.
    QuorumIntersection,
    /// Servers that do not hear the leader cannot depose it while the other voters hear it.
    NonDisruption,
    /// No leader that has working links to a quorum is deposed again and again.
    StableLeader,
    /// From every reachable state, a run without faults can elect a leader. Every server that it
    /// reaches follows it.
    ElectionProgress,
    /// From every reachable state, a run without faults can elect a leader that commits an entry.
    NoDeadlock,
    /// In that run, a client's command is committed on every server that the leader reaches.
    CommitProgress,
    /// In that run, every server that the leader reaches ends with the leader's log.
    ReplicationProgress,
    /// In that run, a membership change completes, perhaps under the next leader.
    ReconfigCompletes,
    /// In that run, every server that the leader reaches gets beyond the leader's snapshot.
    SnapshotProgress,
    /// A read sees everything that was committed when the client asked.
    LinearizableRead,
    /// While a server may serve lease reads, no other server leads a later term.
    LeaseExclusive,
    /// A change of what readers may rely on is published in the step that makes it.
    PublishedInTime,
    /// A leader considers a round of reads or a promise confirmed only if an answer says so.
    ConfirmationSound,
    /// A server remembers every read until it answers, and a run without faults answers every read.
    ReadProgress,
    /// Every transfer of leadership ends, and in a run without faults it succeeds.
    TransferProgress,
    /// Every step of a server is a sequence of steps of the abstract machine that `spec/proof` proves
    /// safe without bounds.
    Refines,
    /// A message about a lost snapshot carries its sender's term, and waits until that term is durable.
    AddedTermPersisted,
    /// The news that an entry is committed changes nothing in a follower but the commit index.
    KnownCommitSilent,
    /// A server takes the news of a commit only in the term of its source, or in a later one.
    KnownCommitInTerm,
    /// A server without its snapshot acknowledges nothing, and no message makes it campaign.
    LostSnapshotSilent,
    /// A copy of a snapshot ends with an entry that its sender has committed.
    CopyCommitted,
}

// A `ClaimSet` has one bit for each claim.
const _: () = assert!(Claim::ALL.len() <= u64::BITS as usize);

impl fmt::Display for Claim {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

/// A set of claims, such as the claims that a step broke or that a slice checks.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct ClaimSet(u64);

impl ClaimSet {
    /// The empty set.
    pub const NONE: ClaimSet = ClaimSet(0);

    /// The set of these claims.
    #[must_use]
    pub const fn of(claims: &[Claim]) -> ClaimSet {
        let mut bits = 0;
        let mut i = 0;
        while i < claims.len() {
            bits |= 1 << claims[i] as u64;
            i += 1;
        }
        ClaimSet(bits)
    }

    /// Adds the claim if `holds` is false.
    pub fn require(&mut self, claim: Claim, holds: bool) {
        if !holds {
            self.0 |= 1 << claim as u64;
        }
    }

    /// Whether the set contains the claim.
    #[must_use]
    pub const fn contains(self, claim: Claim) -> bool {
        self.0 & (1 << claim as u64) != 0
    }

    /// The set without this claim.
    #[must_use]
    pub const fn without(self, claim: Claim) -> ClaimSet {
        ClaimSet(self.0 & !(1 << claim as u64))
    }

    /// Whether the set is empty.
    #[must_use]
    pub const fn is_empty(self) -> bool {
        self.0 == 0
    }

    /// The claims that are in either set.
    #[must_use]
    pub const fn union(self, other: ClaimSet) -> ClaimSet {
        ClaimSet(self.0 | other.0)
    }

    /// The claims that are in both sets.
    #[must_use]
    pub const fn intersection(self, other: ClaimSet) -> ClaimSet {
        ClaimSet(self.0 & other.0)
    }

    /// The claims in the set, in the order of [`Claim::ALL`].
    pub fn iter(self) -> impl Iterator<Item = Claim> {
        Claim::ALL.into_iter().filter(move |claim| self.contains(*claim))
    }
}

impl fmt::Debug for ClaimSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.iter()).finish()
    }
}
