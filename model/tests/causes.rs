//! A trace and its page show the cause of a violation.

use quorate_model::explorer::explain;
use quorate_testbed::rules::mutants::Mutation;
use serde_json::Value;

use crate::common::{checked, quorate_model};
use crate::real_runs::{counterexample, scenarios};

/// The explanation on the page, for the run that `check` finds.
fn page(line: &str) -> String {
    let line = format!("explore {line} --export -");
    let export: Value =
        serde_json::from_slice(&quorate_model(&Vec::from_iter(line.split(' '))).stdout).unwrap();
    export["path"].as_array().unwrap().last().unwrap()["state"]["explained"].to_string()
}

#[test]
fn a_violation_in_the_skipped_election_has_its_steps() {
    let line = "--led --commands 1 --crashes 1 --mutant AcksBeforeDurable";
    for mode in ["", "--simulate", "--stateright"] {
        let (code, _, text) = checked(&format!("{line} {mode}"));
        let told =
            ["1. n0's election timeout passes", "answers n0: success up to 1", "After step 4"];
        assert!(code == 12 && told.iter().all(|it| text.contains(it)), "{mode}: {text}");
    }
    assert!(page(line).contains(r#""step":4"#));
}

#[test]
fn a_transfer_that_is_given_up_is_told_and_the_clocks_are_not_blamed() {
    let line = "--led --lease --transfers 1 --mutant LeaseAfterAbort --claim LeaseExclusive";
    let text = checked(line).2;
    assert!(text.contains("n0 gives up the transfer to n1; n0 now holds a lease"), "{text}");
    assert!(text.contains("2-3. 2 ticks pass") && !text.contains("a tick passes"), "{text}");
    let page = page(line);
    assert!(
        page.contains("campaigned by handover") && !page.contains("on every server's clock"),
        "{page}"
    );
}

#[test]
fn the_page_of_a_lease_shows_the_clocks_and_the_true_cause() {
    let long = page("--led --lease --lease-ticks 3 --own-clocks --claim LeaseExclusive");
    assert!(
        long.contains("the clocks have advanced: n0's by 2 ticks")
            && long.contains("on every server's clock"),
        "{long}"
    );
    let restart = page(
        "--led --lease --crashes 2 --pending-writes 0 --mutant PromiseLostAtRestart --claim LeaseExclusive",
    );
    assert!(
        restart.contains("has restarted") && !restart.contains("on every server's clock"),
        "{restart}"
    );
}

#[test]
fn too_long_a_lease_is_blamed_although_the_new_leader_has_renewed_a_promise() {
    let page = page("--voters 3 --led --lease-ticks 2 --drift 2 --only LinearizableRead");
    let told = ["Drift ended n1's promise in step 2", "The lease is too long", "2 + 2 > 3"];
    assert!(told.iter().all(|it| page.contains(it)) && !page.contains("in force"), "{page}");
    let timeline = &page.parse::<Value>().unwrap()[0]["timeline"];
    let count = |covers: &Value| covers.to_string().matches("true").count();
    assert_eq!(
        [&timeline["bars"][1]["covers"], &timeline["overlap"]].map(count),
        [2, 2],
        "{timeline}"
    );
}

#[test]
fn each_unsafe_lease_gets_its_own_cause_and_no_other() {
    let causes = [
        ("--lease-ticks 2 --skew 1 --crashes 1", "too long"),
        ("--lease --no-promise", "made no promise"),
        ("--lease --crashes 2 --pending-writes 0 --mutant PromiseLostAtRestart", "has restarted"),
        ("--lease --no-pre-vote --mutant VotesInsidePromise", "was in force"),
        ("--lease --commit-quorum 1", "must meet every quorum"),
        ("--lease --transfers 1 --mutant LeaseWhileTransferring", "by handover"),
    ];
    for (flags, cause) in causes {
        let page = page(&format!("--led {flags} --claim LinearizableRead"));
        assert!(
            causes.iter().all(|(_, it)| page.contains(it) == (*it == cause)),
            "{flags}: {page}"
        );
    }
}

#[test]
fn the_page_of_a_mutant_names_what_happened_in_its_run() {
    for (mutation, says, not) in [
        (Mutation::LeaseFromAnswer, "count from the sending of the request", "too long"),
        (Mutation::LeaseOneTickLonger, "although the settings say 1 tick", "in force"),
        (Mutation::LeaseBeforeOwnCommit, "has not committed an entry of its own term", "clock"),
        (Mutation::ObeysPastLeaders, "the order came from n0 in term 1", "must hold no lease"),
        (Mutation::ReadsBeforeOwnCommit, "n0 committed entry 1 in step 3", "in step 7"),
        (Mutation::CountsOldVotes, "n1 had not voted for n0 in term 2", "voted twice"),
        (Mutation::ChangesInOneStep, "In step 7, n0 changed the voters", "not a quorum"),
        (Mutation::NewMajorityDecides, "That is not a quorum", "without a joint"),
    ] {
        let found = counterexample(&scenarios().find(|it| it.mutation == Some(mutation)).unwrap());
        let explained = explain(found.walk, &found.trace.actions()).unwrap();
        let text =
            explained.iter().find(|it| it.claim == found.claim.name()).unwrap().sentences.join(" ");
        assert!(text.contains(says) && !text.contains(not), "{mutation:?}: {text}");
    }
}

#[test]
fn a_read_is_told_with_its_answer() {
    let line =
        "--voters 2 --terms 1 --reads 1 --mutant AnswersUncommitted --claim LinearizableRead";
    assert!(checked(line).2.contains("serves read 1 at entry 1"));
    assert!(page(line).contains("A read returns uncommitted data"));
}

#[test]
fn a_failed_claim_about_progress_says_what_is_missing() {
    for (line, says) in [
        (
            "--cut 0-1,0-2,1-2 --claim NoDeadlock",
            "n0 reaches no other voter in both directions, which is no quorum",
        ),
        ("--voters 2 --mutant NoNoOp --claim NoDeadlock", "it has no entry of its own term"),
        (
            "--voters 2 --mutant NeverLearnsCommit --claim CommitProgress",
            "n1 never learns that entry",
        ),
        (
            "--led --cut 1:0,2:0 --mutant NeverStepsDown --claim NoDeadlock",
            "the leader n0 reaches no other voter",
        ),
    ] {
        let (text, page) = (checked(line).2, page(line));
        assert!(text.contains(says) && page.contains(says), "{line}: {text}\n{page}");
    }
}

#[test]
fn the_crate_itf_reads_an_export() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("run.itf.json");
    assert_eq!(checked(&format!("--voters 2 --quorum 1 --export {}", file.display())).0, 12);
    #[derive(serde::Deserialize)]
    struct State {
        role: std::collections::BTreeMap<String, String>,
    }
    let trace = itf::trace_from_str::<State>(&std::fs::read_to_string(file).unwrap()).unwrap();
    let roles = &trace.states.last().unwrap().value.role;
    assert_eq!(
        roles.values().filter(|it| it.eq_ignore_ascii_case("leader")).count(),
        2,
        "{roles:?}"
    );
}
