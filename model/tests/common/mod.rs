//! Runs the program as people do.

pub(crate) mod connections;
pub(crate) mod mutants;
pub(crate) mod reachable;

use std::process::{Command, Output};

use quorate_checker::search::check::CheckOptions;

/// A run on two threads, without a limit, that reports no progress.
pub(crate) const WATCH: CheckOptions<'_> =
    CheckOptions { threads: 2, time_limit: None, stateright: false, progress: &|_| {} };

pub(crate) fn quorate_model(arguments: &[&str]) -> Output {
    let program = env!("CARGO_BIN_EXE_quorate-model");
    Command::new(program).args(arguments).output().expect("the program starts")
}

/// A check of one's own cluster stops after a minute. This lifts that default, for a busy machine.
pub(crate) fn unhurried(command: &str) -> String {
    let has_default = command.starts_with("check --") && !command.contains("--time-limit");
    if has_default { format!("{command} --time-limit 3600") } else { command.to_owned() }
}

/// The exit code, the report and the text of `check` with these arguments. The text is one line.
pub(crate) fn checked(line: &str) -> (i32, serde_json::Value, String) {
    let line = unhurried(&format!("check {line} --json -"));
    let output = quorate_model(&Vec::from_iter(line.split_whitespace()));
    let text = String::from_utf8(output.stderr).expect("UTF-8");
    let report = serde_json::from_slice(&output.stdout).unwrap_or_default();
    (output.status.code().unwrap(), report, Vec::from_iter(text.split_whitespace()).join(" "))
}

/// Whether a check has ended without a violation, and with exit code 3 exactly if it has a warning or a doubt.
pub(crate) fn has_no_violation(code: i32, text: &str) -> bool {
    let has_ended = ["EXHAUSTED", "BOUNDED", "SIMULATED"].iter().any(|it| text.contains(it));
    let has_caveat =
        text.contains("Warning:") || text.contains("A reduction may hide a violation.");
    has_ended && code == if has_caveat { 3 } else { 0 }
}

/// If another program has the default port, `explore` would report that first.
fn on_any_port<'a>(arguments: &[&'a str]) -> Vec<&'a str> {
    let has_destination = arguments.contains(&"--address") || arguments.contains(&"--export");

    let mut arguments = arguments.to_vec();
    if arguments.first() == Some(&"explore") && !has_destination {
        arguments.insert(1, "--address=127.0.0.1:0");
    }
    arguments
}

/// The error message of a refused command line: one line, with exit code 2.
pub(crate) fn refusal(arguments: &[&str]) -> String {
    let output = quorate_model(&on_any_port(arguments));
    let text = String::from_utf8(output.stderr).expect("UTF-8");
    assert_eq!(output.status.code(), Some(2), "{arguments:?}: {text}");
    assert!(output.stdout.is_empty(), "{arguments:?} prints only the error");
    assert_eq!(text.lines().count(), 1, "{text}");
    text
}
