//! The printed runs of the named bugs say what has happened, and blame nothing else.

use std::process::Command;

use crate::actors_path;

/// The program's counterexample, on one line.
fn printed(arguments: &str) -> String {
    let mut program = Command::new(actors_path());
    program.arg("--threads=1");

    let output = program.args(arguments.split(' ')).output().expect("the program starts");
    assert_eq!(output.status.code(), Some(1), "{arguments}");

    let text = String::from_utf8_lossy(&output.stdout);
    Vec::from_iter(text.split_whitespace()).join(" ")
}

#[track_caller]
fn assert_says(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "{part:?} is not in: {text}");
    }
}

#[test]
fn an_overtaken_lease_leads_back_to_the_step_that_made_it() {
    let text = printed("LongLease LeaseExclusive");
    assert_says(
        &text,
        &[
            "n0 holds a lease until 14",
            "n0 got this lease in step 4. By then it had counted n1 for tick 11",
            "It publishes term 1, leader n0, commit 1 and a lease until 14.",
            "n0 breaks this rule before step 1, in step 2 and in step 4: A lease ends",
        ],
    );

    assert_eq!(text.matches("BREAKS THIS RULE: A lease ends").count(), 3, "{text}");
}

#[test]
fn a_vote_in_a_handover_breaks_no_promise_and_that_promise_shows_its_true_end() {
    assert_says(
        &printed("LeaseAfterAbort"),
        &[
            "A clock advances by 2 at a time.",
            "n0 records that it has sent a TimeoutNow",
            "n2 promises not to vote until 20",
            "clock 14, no lease, promise not to vote until 20",
            "during its promise until 20, which does not bind it in a handover",
            "n0 breaks this rule in step 14: A leader that has sent a TimeoutNow",
        ],
    );
}

#[test]
fn the_step_that_a_double_vote_cites_shows_the_vote_for_oneself() {
    assert_says(
        &printed("VotesTwice"),
        &[
            "8. n1 receives from n2: PreVoteGrant t0, and n1 begins t1, and votes for itself",
            "n1 voted for both: for itself in step 8, and for n0 in step 10.",
            "n1 votes for n0 in t1, and replaces its vote for itself",
            "It sends n0 VoteGrant t1 after its write, within this step.",
            "Apart from that, n1 breaks a rule in step 12 and in step 14.",
        ],
    );
    assert_says(
        &printed("AnswersForTheLost"),
        &[
            "4. n0 receives from n1: PreVoteGrant t0, and n0 begins t1, and votes for itself",
            "n0 voted for both: for itself in step 4",
            "The message is for n0's former id.",
        ],
    );
}

#[test]
fn a_commit_precedes_the_voters_that_it_allows_and_a_correct_reply_gets_no_remark() {
    let text = printed("CountsOwnVoteAtOnce");
    assert_says(
        &text,
        &[
            "commits entry 2@t1 (recorded as stored on {n0, n1}), and appends [3@t1], and now has",
            "n1 makes [3@t1] durable, and sends n0 AppendAccepted t1 up to 3 19.",
            "Its disk still lacks term 2, its vote for n0 and [4@t2].",
        ],
    );

    // The guard has the name of an innocent function.
    assert!(!text.contains("is_quorum"), "{text}");
}

#[test]
fn a_request_that_waits_for_the_disk_is_sent_only_after_the_write() {
    assert_says(
        &printed("GrantsBeforeDurable"),
        &[
            "2. n0 sends to n1 3.",
            "5. n0 tries to send to n1, and n0 lets RequestVote t1 (last 0@t0) wait for its disk",
            "its vote for n0 durable, and sends n1 RequestVote t1",
        ],
    );
}

#[test]
fn a_rejected_step_shows_its_snapshot_and_what_it_wrote_sent_and_published() {
    assert_says(
        &printed("DropsMatchingLog Refines"),
        &[
            "InstallSnapshot t1 up to 1@t1 with the voters {n0, n1, n2}",
            "writes a snapshot up to 1@t1 with the voters {n0, n1, n2} in place of its whole log.",
            "It sends n0 AppendAccepted t1 up to 1 after its write, within this step.",
            "It publishes term 1, leader n0, commit 1 and no lease.",
            "to n0: AppendAccepted t1 up to 1",
        ],
    );
}

#[test]
fn one_disk_that_lacks_an_entry_is_named_as_one() {
    assert_says(&printed("CommitsOldTerms"), &["n1's disk lacks that entry."]);
}

#[test]
fn a_rejected_step_names_the_messages_that_it_sends_after_its_write() {
    let text = printed("every-change NoJointConsensus");

    assert_eq!(text.matches("Later in this step, n0 sends ").count(), 2, "{text}");
    assert!(!text.contains("sends nothing") && !text.contains("publishes nothing"), "{text}");
}

#[test]
fn only_the_members_begin_with_a_committed_entry() {
    assert_says(&printed("change-twice NoJointConsensus"), &["and all members have committed"]);
}
