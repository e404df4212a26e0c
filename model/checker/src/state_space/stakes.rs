//! Says when a claim is at stake in a slice. A claim that holds where nothing could break it says
//! little, so the ledger counts only these slices.

use quorate_spec::Sound;
use quorate_spec::property::Claim;
use quorate_spec::property::cluster::quorums_intersect;
use quorate_testbed::rules::mutants::Mutation;
use quorate_testbed::rules::witness::Witness;

use crate::state_space::slice::Slice;

/// Whether a mutant breaks the claim in this slice, or a search of the slice has `reached` one of the
/// claim's witnesses.
pub fn is_at_stake(claim: Claim, slice: &Slice, reached: impl Fn(Witness) -> bool) -> bool {
    let breaks = |it: &Mutation| it.killer() == claim && it.slices().contains(&slice.name);
    let occurs = witnesses(claim).iter().copied().any(reached)
        && (claim != Claim::QuorumIntersection || needs_joint_quorums(slice));
    slice.claims.contains(claim) && (occurs || Mutation::ALL.iter().any(breaks))
}

/// Whether two of the slice's sets of voters have majorities that share no server. Sets that differ in one
/// voter have none.
fn needs_joint_quorums(slice: &Slice) -> bool {
    let first = slice.first_configuration();
    let later = slice.changes.iter().map(|to| first.enter_joint(&to.target()).leave());
    let all: Vec<_> = later.chain([first.clone()]).collect();
    all.iter().any(|a| all.iter().any(|b| !quorums_intersect(&Sound, a, b)))
}

/// The situations in which a mistake would break the claim.
#[must_use]
pub fn witnesses(claim: Claim) -> &'static [Witness] {
    use Claim::*;
    use Witness::*;
    match claim {
        ElectionSafety | VoteOncePerTerm | VoteStable => &[RivalCandidates],
        VoteDurability | MessageTermPersisted => &[VoteHeldBack],
        TermMonotonic => &[OldTermArrives],
        // No slice has these claims.
        AddedTermPersisted | KnownCommitSilent | KnownCommitInTerm | LostSnapshotSilent
        | CopyCommitted => &[],
        VoteSound => &[OutdatedCandidate],
        RestartIsFollower => &[LeaderRestarts],
        StateTransitions | NoDeadlock | ElectionProgress => &[Elected],
        PreVoteSound => &[PreVoteRefused],
        PreVoteSilent => &[PreVoteGranted],
        LeaderIsVoter => &[NonVoterTimesOut, LeaderOutside],
        PromiseKept => &[PromiseOutlivesTerm],
        EntryIdentity => &[RivalCandidates, LeaderRestarts],
        LeaderAppendOnly => &[TwoLeaders],
        LogMatching
        | TruncateOnlyOnConflict
        | CommittedPrefixStable
        | StateMachineSafety
        | LogContiguous
        | MatchIndexSound => &[LogsDiverge],
        LeaderCompleteness | QuorumLog => &[CandidateLacksCommit],
        CommitBound => &[CommitAheadOfRequest],
        CommitMonotonic => &[OldCommitArrives],
        CommitRule => &[OldEntryOnMajority],
        MatchIndexMonotonic => &[OldAcknowledgement],
        CheckQuorumSoundness => &[QuorumLost],
        AckDurability => &[AckHeldBack],
        CommittedIsDurable | DurableIndexSound => &[UnwrittenEntries],
        RestartRecovers => &[WriteLost],
        SnapshotCommitted => &[SnapshotTaken],
        SnapshotMonotonic => &[LateSnapshot],
        SnapshotProgress => &[SnapshotSent],
        JointQuorum | QuorumIntersection => &[JointCommitted],
        OneConfigInFlight | ConfigFollowsLog | ReconfigCompletes => {
            &[JointCommitted, ChangesCompleted]
        }
        NonDisruption => &[Campaigns],
        CommitProgress | ReplicationProgress => &[FollowerLags],
        LinearizableRead => {
            &[ReadBesideLaterLeader, ReadsOfTwoRounds, ExpiredLeaseBesideLaterLeader]
        }
        LeaseExclusive => &[ExpiredLeaseBesideLaterLeader],
        PublishedInTime => &[Commits],
        ConfirmationSound => &[ReadWaits, LeaseHeld],
        ReadProgress => &[ReadWaits],
        TransferProgress => &[TransferUnderWay],
        Refines => &[Elected, FollowerLags],
        // `links` decides it.
        StableLeader => &[],
    }
}
