//! The command line: a mistake gives one clear line, the words match the numbers, and the program
//! ends quietly if its output is closed.

#![allow(missing_docs)]

use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};

use quorate_checker::slices;
use quorate_model::ledger::results::SPECIFICATION;
use quorate_testbed::rules::mutants::Mutation;

use crate::common::{quorate_model, refusal};

#[test]
fn a_wrong_argument_gives_one_clear_line() {
    for wrong in ["x", "0", "1.5"] {
        let text = refusal(&["check", "single", "--threads", wrong]);
        assert!(text.contains("give a whole number from 1 to 512"), "{text}");
    }
    assert!(refusal(&["check", "--time-limit", "soon"]).contains("give a whole number of seconds"));
    assert!(refusal(&["check", "--thread", "2"]).contains("'--threads'"));
    assert!(refusal(&["chekc"]).contains("'check'"));
    assert!(
        refusal(&[]).contains(
            "check, list, mutants, claims, record, coverage, proof, explore, lab or math"
        )
    );
}

#[test]
fn only_a_similar_name_is_suggested() {
    assert!(refusal(&["check", "electoin"]).contains("did you mean election?"));
    let far = refusal(&["check", "snapshots-with-joint-consensus"]);
    assert!(!far.contains("did you mean"), "{far}");
    assert!(far.contains("`quorate-model list` shows all"), "{far}");
}

#[test]
fn help_lists_options_and_exit_codes() {
    let output = quorate_model(&["check", "--help"]);
    let text = String::from_utf8(output.stdout).expect("UTF-8");
    assert_eq!(output.status.code(), Some(0));
    assert!(
        text.contains("--time-limit <SECONDS>") && text.contains("Exit codes:\n  0 "),
        "{text}"
    );
}

#[test]
fn a_slice_that_is_expected_to_fail_counts_as_success() {
    let said = |arguments: &[&str]| {
        let output = quorate_model(arguments);
        assert_eq!(output.status.code(), Some(0), "{arguments:?}");
        String::from_utf8(output.stdout).expect("UTF-8")
    };
    assert!(said(&["check", "single"]).contains("\n1 slice as expected:"));
    let two = said(&["check", "isolated", "n-deaf-naive"]);
    assert!(two.contains("\n2 slices as expected:"), "{two}");
    assert!(two.contains("on purpose: NonDisruption fails after 2 steps"));
}

/// An interrupted run of an hour loses no recorded result: recorded slices do not run again.
#[test]
fn a_recorded_slice_is_not_run_again() {
    let folder = tempfile::tempdir().expect("a temporary directory can be created");
    let file = folder.path().join("deep.json");
    let path = file.to_str().expect("UTF-8");
    let said = || {
        let output = quorate_model(&["check", "deep-isolated", "--deep", "--record", path]);
        assert_eq!(output.status.code(), Some(0));
        String::from_utf8(output.stdout).expect("UTF-8")
    };
    let first = said();
    assert!(first.starts_with("0 of 1 slices are in") && first.contains("1 slice as expected"));
    let record = std::fs::read_to_string(&file).expect("the file was written");
    assert!(record.contains("\"slice\":\"deep-isolated\""));
    let again = said();
    assert!(again.starts_with("1 of 1 slices are in") && !again.contains("as expected"), "{again}");
    std::fs::write(&file, "{").expect("the file can be written");
    let text = refusal(&["check", "--deep", "--record", path]);
    assert!(
        text.contains("cannot read") && text.contains("choose another --record file"),
        "{text}"
    );
}

#[test]
fn explore_refuses_a_claim_without_a_violation() {
    let text = refusal(&["explore", "single", "--claim", "NonDisruption"]);
    assert!(text.contains("NonDisruption is not checked in slice single"), "{text}");
    let text = refusal(&["explore", "single", "--claim", "VoteStable"]);
    assert!(text.contains("VoteStable holds in slice single"), "{text}");
    assert!(refusal(&["explore", "--claim", "VoteStable"]).contains("SLICE"));
}

#[test]
fn a_pattern_of_cut_links_is_explained_and_reported_as_json() {
    let file = std::env::temp_dir().join(format!("links-{}.json", std::process::id()));
    let path = file.to_str().expect("UTF-8");
    let output = quorate_model(&["check", "links/one-link", "--json", path]);
    let text = String::from_utf8(output.stdout).expect("UTF-8");
    assert_eq!(output.status.code(), Some(0), "{text}");
    assert!(text.contains("and then for ever:") && text.contains("8 cells as expected"), "{text}");
    let report = std::fs::read_to_string(&file).expect("the file was written");
    std::fs::remove_file(&file).expect("the file exists");
    let report: serde_json::Value = serde_json::from_str(&report).expect("JSON");
    let row = &report["links"][0];
    assert_eq!((&row["live"], &row["stable"]), (&true.into(), &false.into()), "{row}");
    assert!(refusal(&["check", "links/one-lnk"]).contains("did you mean links/one-link?"));
}

#[test]
fn a_closed_output_pipe_ends_the_program_quietly() {
    let (reader, writer) = std::io::pipe().expect("a pipe");
    drop(reader);
    let child = Command::new(env!("CARGO_BIN_EXE_quorate-model"))
        .arg("list")
        .stdout(writer)
        .stderr(Stdio::piped())
        .spawn()
        .expect("the program starts");
    let output = child.wait_with_output().expect("the program ends");
    assert_eq!(output.status.code(), Some(141));
    assert!(output.stderr.is_empty(), "{}", String::from_utf8_lossy(&output.stderr));
}

/// The words of a text, without the spaces and line breaks between them.
fn words(text: &str) -> Vec<&str> {
    text.split_whitespace().collect()
}

/// Without a terminal, the width is 100 columns. Names and sentences are never broken inside a word.
#[test]
fn no_output_line_is_longer_than_the_terminal() {
    let printed = |arguments: &[&str]| {
        let output = quorate_model(arguments);
        assert_eq!(output.status.code(), Some(0), "{arguments:?}");
        let text = String::from_utf8(output.stdout).expect("UTF-8");
        for line in text.lines().filter(|line| !line.starts_with("cargo run")) {
            assert!(line.chars().count() <= 100, "{arguments:?}: {line}");
        }
        text
    };
    for command in ["check", "list", "mutants", "claims", "coverage", "explore", "lab", "math"] {
        printed(&[command, "--help"]);
    }
    printed(&["--help"]);
    printed(&["math", "quorum"]);
    printed(&["math", "quorum", "--nodes", "12", "--quorum", "6"]);
    printed(&["math", "jitter", "--runs", "20", "--rtt", "10s"]);
    printed(&["math", "latency", "--runs", "20", "--rtt", "10s", "--factor", "100"]);
    printed(&[
        "check",
        "single",
        "isolated",
        "deaf-sticky",
        "lease-skew-e3-d1-past",
        "links/one-link",
    ]);
    printed(&["check", "flaky-two-of-five", "single", "--verbose"]);
    printed(&["mutants", "VotesForEveryone", "--verbose"]);
    printed(&["claims", "CheckQuorumSoundness", "ElectionSafety", "StableLeader"]);
    let list = printed(&["list", "--verbose"]);
    // An auditor compares this hash with those in `model/deep.json`.
    assert!(list.lines().last().is_some_and(|line| line.contains(SPECIFICATION)), "{list}");
    let all = words(&list);
    for slice in slices::all() {
        assert!(all.contains(&slice.name), "{}", slice.name);
        words(slice.about).iter().for_each(|word| assert!(all.contains(word), "{word}"));
    }
    for mutation in Mutation::ALL {
        assert!(all.contains(&mutation.name()), "{}", mutation.name());
    }
}

/// A pipe gets each result at once: the first row is there before the second slice has ended.
#[test]
fn a_result_is_printed_before_the_next_check_ends() {
    let mut child = Command::new(env!("CARGO_BIN_EXE_quorate-model"))
        .args(["check", "single", "replication-restart"])
        .stdout(Stdio::piped())
        .spawn()
        .expect("the program starts");
    let mut lines = BufReader::new(child.stdout.take().expect("a pipe")).lines();
    let mut line = || lines.next().expect("a line").expect("UTF-8");
    assert!(line().trim_start().starts_with("slice"));
    assert!(line().contains("EXHAUSTED"));
    assert_eq!(child.try_wait().expect("a child"), None, "the second slice is still being checked");
    child.kill().expect("the node runs");
    child.wait().expect("the program has ended");
}

#[test]
fn shell_completions_and_a_man_page_are_printed() {
    let printed =
        |arguments: &[&str]| String::from_utf8(quorate_model(arguments).stdout).expect("UTF-8");
    assert!(printed(&["completions", "bash"]).contains("complete -F"));
    assert!(printed(&["man"]).contains(".TH quorate-model"));
    assert!(
        !printed(&["--help"]).contains("  completions"),
        "the help does not list these commands"
    );
}

#[test]
fn the_error_without_a_command_names_every_command_of_the_help() {
    let help = String::from_utf8(quorate_model(&["--help"]).stdout).unwrap();
    let rows = help.lines().skip_while(|line| *line != "Commands:").skip(1);
    let rows = rows.take_while(|line| !line.is_empty()).filter(|line| !line.starts_with("   "));
    let commands: Vec<&str> = rows.filter_map(|line| line.split_whitespace().next()).collect();
    assert!(commands.contains(&"record"), "{help}");

    let error = refusal(&[]);
    assert!(commands.iter().all(|command| error.contains(command)), "{error}");
}
