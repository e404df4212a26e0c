//! A trace and its page show the cause of a violation.

use serde_json::Value;

use crate::common::{checked, quorate_model};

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
