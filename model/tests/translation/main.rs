//! Tests the claim Refines against the page of the proof, which it copies by hand.
//!
//! Servers with correct and with broken rules take random steps. Refines judges each step. So does the
//! page: `page` names the steps of the abstract machine that a step of the code would have to be, and
//! the page's own formulas accept or refuse them. Refines must never accept what the page refuses.
//!
//! Refines may be stricter under a broken rule. It sees one server, and the page sees the whole cluster.
#![allow(clippy::unwrap_used, missing_docs)]

mod cluster;
mod page;

use std::collections::{BTreeMap, BTreeSet};

use quorate_proof::runs::AbstractMachine;
use quorate_proof::theory::{PAGE, Theory};
use quorate_testbed::rules::mutants::Mutation::{self, *};

use crate::cluster::{Objection, run};

fn theory() -> Theory {
    Theory::read(PAGE).unwrap()
}

#[test]
fn both_accept_every_step_of_correct_servers() {
    let theory = theory();
    let (machine, mut taken) = (AbstractMachine::new(&theory), BTreeMap::new());
    for seed in 1..=150 {
        assert_eq!(run(&machine, None, seed, &mut taken), None, "seed {seed}");
    }
    for step in &theory.steps {
        assert!(taken.get(&*step.name) > Some(&10), "{} is too rare: {taken:?}", step.name);
    }
}

#[test]
fn refines_accepts_no_step_of_a_mutant_that_the_page_refuses() {
    let theory = theory();
    let machine = AbstractMachine::new(&theory);
    let mut wrong = Vec::new();
    for (i, mutation) in Mutation::ALL.iter().enumerate() {
        for seed in (1..=4).map(|seed| 4 * i as u64 + seed) {
            let ended = run(&machine, Some(*mutation), seed, &mut BTreeMap::new());
            if let Some(refused @ Objection::OnlyPage(..)) = ended {
                wrong.push(format!("{} with seed {seed}: {refused:?}", mutation.name()));
            }
        }
    }
    assert_eq!(wrong, [""; 0]);
}

/// A guard of the page, and a mutant that breaks it. The translation offers the page the largest quorum
/// that it has, so a quorum with a wrong member shows as `is_quorum`.
const BREAKS: &[(&str, Mutation)] = &[
    ("promise_on_term_change", PromiseLostWithTerm),
    ("promise_permits_campaign", CampaignsInsidePromise),
    ("votes_for_term", VotesForPastTerms),
    ("vote_is_free", VotesForEveryone),
    ("log_is_up_to_date", IgnoresLogs),
    ("promise_permits_vote", VotesInsidePromise),
    ("is_quorum", LearnersCount),
    ("has_committed_in_term", ChangesBeforeOwnCommit),
    ("follows_configuration", ChangesBeforeCommitted),
    ("enter_joint", ChangesInOneStep),
    ("confirms", FollowsPastLeaders),
    ("prev_matches", AppendsWithoutMatch),
    ("conflicts", TruncatesAlways),
    ("acknowledged", AcksOwnLength),
    ("may_commit", CommitsOldTerms),
    ("follower_commit", CommitsBeyondValidated),
    ("promise_on_restart", PromiseLostAtRestart),
    ("read_index", ReadsBeforeOwnCommit),
    ("is_quorum", ReadsUnconfirmed),
    ("lease_start", NoPromise),
    ("claims_handover", EveryCampaignClaimsHandover),
    ("obeys_timeout_now", ObeysPastLeaders),
    ("lease_survives", LeaseAfterAbort),
    ("read_index", LeaseBeforeOwnCommit),
    ("is_quorum", LeaseOneTickLonger),
    ("is_quorum", LeaseFromAnswer),
    ("promise_permits_pre_vote", PreVotesInsidePromise),
    ("leader_may_vote", LeaderVotes),
    ("is_quorum", CountsPreVotesOfOtherRounds),
    ("is_quorum", CountsPreVotesOfOtherTerms),
];

#[test]
fn both_refuse_the_same_step_of_a_mutant() {
    let theory = theory();
    let machine = AbstractMachine::new(&theory);
    let mut missed = Vec::new();
    for (guard, mutation) in BREAKS {
        let mut seen = BTreeSet::new();
        let refuse = |seed| match run(&machine, Some(*mutation), seed, &mut BTreeMap::new()) {
            Some(Objection::BothRefuse(_, guards)) => {
                seen.extend(guards.clone());
                guards.iter().any(|it| it == guard)
            }
            Some(Objection::OnlyRefines) | None => false,
            Some(refused) => panic!("{} with seed {seed}: {refused:?}", mutation.name()),
        };
        if !(1..=3_000).any(refuse) {
            missed.push(format!("{} never breaks {guard}, only {seen:?}", mutation.name()));
        }
    }
    assert_eq!(missed, [""; 0]);
}
