//! Lists the mutants of a safety claim or a lease rule whose steps the proof allows, with the reason.
//! `quorate-model mutants` and `model/tests/proof.rs` compare the list with the mutants.

use quorate_checker::state_space::progress::Benign;
use quorate_spec::property::Claim;
use quorate_testbed::rules::mutants::Mutation::{self, *};

/// The mutants whose steps are still steps of the machine that is proved safe.
pub const UNREFINED: &[(&[Mutation], &str)] = &[
    (
        &[NonVoterCampaigns],
        "the proof lets every server campaign: only the votes of a quorum count",
    ),
    (&[StalledDiskLeads], "check-quorum makes a useless leader step down. No theorem needs it"),
    (&[HandoverIsNoReason], "a server that refuses more votes is slower, not less safe"),
    (
        &[CommitGoesBack, InstallsOldSnapshots, MatchGoesBack],
        "a server that forgets what is committed or replicated is slower, not less safe",
    ),
    (
        &[DurableAfterInstall],
        "a durable index that is too high does harm only once a commit or an answer relies on it",
    ),
    (
        &[LeavesToOldVoters],
        "the quorums of the old voters meet those of the joint configuration, so going back is safe",
    ),
    (
        &[CompactsUnknownMembers, CompactsAgain],
        "the proof knows no snapshots: to it, one is another way to write the same log",
    ),
];

/// Whether the mutant's counterexample breaks Refines too. None if NonDisruption or a claim about
/// progress catches the mutant: the list says nothing of those.
#[must_use]
pub fn breaks_refines(mutation: Mutation) -> Option<bool> {
    let claim = mutation.killer();
    if Benign::CLAIMS.contains(claim) || claim == Claim::NonDisruption {
        return None;
    }

    let is_listed = UNREFINED.iter().any(|(mutants, _)| mutants.contains(&mutation));
    Some(!is_listed)
}
