//! For a false claim, the Explorer explains which servers were counted and which quorum was needed.

#![allow(missing_docs)]

use std::collections::BTreeSet;

use quorate_checker::slices;
use quorate_model::explorer::{Choice, Counterexample, Explored, PathState, SliceWalk};
use quorate_spec::property::Claim;
use quorate_testbed::rules::mutants::Mutation;
use stateright::Model;

fn counterexample(mutation: Mutation) -> Counterexample {
    let slices: Vec<_> = mutation.slices().iter().filter_map(|name| slices::named(name)).collect();
    Counterexample::find(mutation, &slices).expect("the search finds a counterexample")
}

/// The last state of the counterexample, with the path to it.
fn last(mutation: Mutation) -> PathState<SliceWalk> {
    let found = counterexample(mutation);
    let actions = found.actions();
    let model = Explored::new(found.walk);
    let start = model.init_states().remove(0);
    actions.into_iter().fold(start, |shown, action| {
        model.next_state(&shown, Choice::Step(action)).expect("the action is a step")
    })
}

/// The explanation of the claim's violation as one text, and the marked servers.
fn why(mutation: Mutation, claim: Claim) -> (String, Vec<(String, String)>) {
    let view = last(mutation).view();
    let explained = view.explained.iter().find(|it| it.claim == claim.name());
    let explained =
        explained.unwrap_or_else(|| panic!("{} does not explain {claim}", mutation.name()));
    let marks = explained.marks.iter().map(|mark| (mark.server.clone(), mark.says.clone()));
    (explained.sentences.join(" "), marks.collect())
}

fn has(marks: &[(String, String)], server: &str, says: &str) -> bool {
    marks.iter().any(|(at, mark)| at == server && mark == says)
}

#[test]
fn two_leaders_are_explained_by_the_vote_that_both_counted() {
    let (text, marks) = why(Mutation::CountsOldVotes, Claim::ElectionSafety);
    assert!(
        text.contains(
            "n0 became leader of term 2 in step 5, counting n0 and n1 (a vote of term 1)"
        )
    );
    assert!(text.contains("n1 became leader of term 2 in step 7, counting n1 and n2"), "{text}");
    assert!(
        has(&marks, "n1", "counted for both") && !has(&marks, "n0", "counted for both"),
        "{marks:?}"
    );
    // If no server voted for both leaders, one of them had no majority.
    let (text, marks) = why(Mutation::HalfIsAQuorum, Claim::ElectionSafety);
    assert!(text.contains("1 of 2 voters (2 needed)"), "{text}");
    assert!(text.contains("That is not a quorum: a quorum needs 2 of n0 and n1"), "{text}");
    assert!(!marks.iter().any(|(_, says)| says == "counted for both"), "{marks:?}");
}

#[test]
fn a_commit_without_both_majorities_is_explained_by_a_count() {
    let (text, marks) = why(Mutation::CountsBothAsOne, Claim::JointQuorum);
    assert!(text.contains("2 of 2 old voters (2 needed)"), "{text}");
    assert!(text.contains("1 of 2 new voters (2 needed)"), "{text}");
    assert!(has(&marks, "n2", "a voter, not counted"), "{marks:?}");
}

#[test]
fn disjoint_quorums_are_explained_by_their_members() {
    let (text, marks) = why(Mutation::ChangesBeforeCommitted, Claim::QuorumIntersection);
    assert!(text.contains("could win an election now"), "{text}");
    let side = |of: &str| -> BTreeSet<String> {
        let enough = format!("enough for {of}");
        marks.iter().filter(|(_, says)| *says == enough).map(|(at, _)| at.clone()).collect()
    };
    let sides: BTreeSet<_> =
        marks.iter().filter_map(|(_, says)| says.split(' ').next_back()).collect();
    let [a, b] = sides.into_iter().collect::<Vec<_>>()[..] else { panic!("{marks:?}") };
    assert!(!side(a).is_empty() && side(a).is_disjoint(&side(b)), "{marks:?}");
}

#[test]
fn an_incomplete_leader_is_explained_by_the_voters_with_the_entry() {
    let (text, marks) = why(Mutation::IgnoresLogs, Claim::LeaderCompleteness);
    assert!(text.contains("n1's log lacks entry 1 of term 1"), "{text}");
    assert!(text.contains("n2 should have refused"), "{text}");
    assert!(
        has(&marks, "n2", "voted, and has the entry") && has(&marks, "n0", "has entry 1 of term 1")
    );
    // In figure 3.7 of the thesis, the vote is correct and the commit is wrong.
    let (text, _) = why(Mutation::CommitsOldTerms, Claim::LeaderCompleteness);
    assert!(text.contains("was correct") && text.contains("§3.6.2"), "{text}");
    assert!(!text.contains("should have refused"), "{text}");
}

#[test]
fn conflicting_commits_are_explained_by_the_servers_that_store_them() {
    let (text, _) = why(Mutation::KeepsConflictingLog, Claim::StateMachineSafety);
    assert_eq!(text.matches("is committed according to").count(), 2, "{text}");
    let (text, marks) = why(Mutation::CountsOwnUnwritten, Claim::CommittedIsDurable);
    assert!(text.contains("on disk: "), "{text}");
    assert!(marks.iter().any(|(_, says)| says == "counted, but does not have it"), "{marks:?}");
}

#[test]
fn violations_of_leases_and_reads_are_explained() {
    let (text, marks) = why(Mutation::LeaseOneTickLonger, Claim::LeaseExclusive);
    assert!(text.contains("n0 holds a lease of term 1"), "{text}");
    assert!(text.contains("Skew ended n2's promise in step 6"), "{text}");
    assert!(has(&marks, "n0", "holds a lease") && has(&marks, "n2", "voted for n1 in term 2"));
    let (text, _) = why(Mutation::LeaseOneTickLonger, Claim::LinearizableRead);
    assert!(text.contains(
        "n0 would use its lease to serve reads at entry 1, although entry 2 is committed"
    ));
    let (text, marks) = why(Mutation::ReadsUnconfirmed, Claim::LinearizableRead);
    assert!(text.contains("answers a read in the step in which the client asks"), "{text}");
    assert!(marks.iter().any(|(_, says)| says == "answers the read"), "{marks:?}");
}

#[test]
fn a_double_vote_is_explained_by_the_guard_that_allowed_it() {
    let (text, marks) = why(Mutation::VotesForEveryone, Claim::VoteOncePerTerm);
    let said = "n1 asked for votes for itself in term 1 (step 2), and in step 3 it sent n0 its vote of \
                term 1. A server may vote for only one candidate per term.";
    assert!(text.contains(said), "{text}");
    assert!(text.contains("Guards that were checked in this step: `"), "{text}");
    assert!(
        text.contains(
            "The guard `vote_is_free` (spec/src/rules.rs) should have refused this step."
        ),
        "{text}"
    );
    assert!(marks.iter().any(|(_, says)| says.starts_with("voted twice in term")), "{marks:?}");
}

#[test]
fn every_other_violation_shows_the_claim_and_the_changed_servers() {
    let (text, marks) = why(Mutation::AcksBeforeDurable, Claim::AckDurability);
    assert!(text.contains(Claim::AckDurability.entry().sentence), "{text}");
    assert!(text.contains("which changed n0 and n1"), "{text}");
    assert!(text.contains("Guards that were checked in this step: `"), "{text}");
    assert!(has(&marks, "n1", "changed in the step"), "{marks:?}");
}

#[test]
fn a_state_without_a_violation_has_no_explanation() {
    let model =
        Explored::new(SliceWalk::sound(slices::named("replication").expect("the slice exists")));
    assert!(model.init_states().remove(0).view().explained.is_empty());
}
