//! Turns the claims of a slice into Stateright properties.

use quorate_spec::property::{Claim, ClaimSet};
use stateright::{Model, Property};

/// A model whose states the claims can judge.
pub trait Judged: Model {
    /// Whether the claim holds in this state.
    fn is_true(&self, state: &Self::State, claim: Claim) -> bool;
}

/// One `always` property for each claim.
#[must_use]
pub fn properties<M: Judged>(claims: ClaimSet) -> Vec<Property<M>> {
    claims.iter().map(|claim| Property::always(claim.name(), condition(claim))).collect()
}

/// The condition of a claim. Stateright accepts only functions without captures, so each claim
/// needs its own.
fn condition<M: Judged>(claim: Claim) -> fn(&M, &M::State) -> bool {
    macro_rules! conditions {
        ($($name:ident)*) => {
            match claim {
                $(Claim::$name => |model, state| model.is_true(state, Claim::$name),)*
            }
        };
    }
    conditions! {
        ElectionSafety VoteOncePerTerm VoteDurability MessageTermPersisted TermMonotonic VoteStable VoteSound
        RestartIsFollower StateTransitions PreVoteSound PreVoteSilent LeaderIsVoter PromiseKept EntryIdentity
        LeaderAppendOnly LogMatching LeaderCompleteness StateMachineSafety CommittedPrefixStable
        CommitBound CommitMonotonic CommitRule TruncateOnlyOnConflict MatchIndexSound MatchIndexMonotonic CheckQuorumSoundness AckDurability
        CommittedIsDurable QuorumLog SnapshotCommitted SnapshotMonotonic LogContiguous RestartRecovers
        DurableIndexSound JointQuorum OneConfigInFlight ConfigFollowsLog QuorumIntersection
        NonDisruption StableLeader ElectionProgress NoDeadlock CommitProgress ReplicationProgress SnapshotProgress ReconfigCompletes
        LinearizableRead LeaseExclusive PublishedInTime ConfirmationSound ReadProgress TransferProgress Refines
        AddedTermPersisted KnownCommitSilent KnownCommitInTerm LostSnapshotSilent CopyCommitted
    }
}
