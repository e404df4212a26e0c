//! Turns the claims of a slice into Stateright properties.

use quorate_spec::property::{Claim, ClaimSet};
use stateright::Property;

use crate::state_space::model::SliceModel;
use crate::state_space::state::State;

/// One `always` property for each claim.
#[must_use]
pub(crate) fn properties(claims: ClaimSet) -> Vec<Property<SliceModel>> {
    claims.iter().map(|claim| Property::always(claim.name(), condition(claim))).collect()
}

/// The condition of a claim. Stateright accepts only functions without captures, so each claim
/// needs its own.
fn condition(claim: Claim) -> fn(&SliceModel, &State) -> bool {
    macro_rules! conditions {
        ($($name:ident)*) => {
            match claim {
                $(Claim::$name => |model, state| model.holds(state, Claim::$name),)*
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
    }
}
