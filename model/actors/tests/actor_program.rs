//! The program's verdicts and exit codes.

use std::net::TcpListener;
use std::process::{Command, Output};

use serde_json::Value;

fn run(arguments: &str) -> Output {
    let mut program = Command::new(env!("CARGO_BIN_EXE_quorate-actors"));
    program.args(arguments.split(' ')).output().expect("the program starts")
}

/// The exit code, and the report on the first scenario.
fn check(arguments: &str) -> (Option<i32>, Value) {
    let output = run(&format!("{arguments} --json"));
    let mut report: Value = serde_json::from_slice(&output.stdout).expect("the output is JSON");
    (output.status.code(), report["scenarios"][0].take())
}

#[test]
fn a_violation_fails_the_check_and_has_a_run() {
    let (code, scenario) = check("NoPreVote");
    assert_eq!(code, Some(1));
    assert_eq!(scenario["properties"]["NonDisruption"], "VIOLATED");
    let last = scenario["run"]["steps"].as_array().and_then(|steps| steps.last()?.as_str());
    assert!(last.is_some_and(|step| step.starts_with("n0 receives")), "{scenario}");
}

#[test]
fn a_search_that_stops_early_neither_passes_nor_says_that_a_property_holds() {
    let (code, scenario) = check("shrink LeaseWhileJoint");
    assert_eq!((code, &scenario["exhausted"]), (Some(3), &false.into()));
    assert_eq!(scenario["properties"]["LeaseWhileJoint"], "seen");
    assert_eq!(scenario["properties"]["ElectionSafety"], "unknown");
}

#[test]
fn wrong_arguments_are_named() {
    let taken = TcpListener::bind("127.0.0.1:0").expect("a port is free");
    let in_use =
        format!("explore NoPreVote --address {}", taken.local_addr().expect("it is bound"));
    for (arguments, reason) in [
        ("shrunk", "\"shrunk\" is not a scenario"),
        ("NoPreVote LongLease", "at most one bug"),
        ("explore", "`explore` needs a bug or a property"),
        ("explore NoPreVote --address", "needs HOST:PORT"),
        ("explore NoPreVote --json", "works only without"),
        (&in_use, "Choose another with --address"),
    ] {
        let output = run(arguments);
        assert_eq!(output.status.code(), Some(2), "{arguments}");
        assert!(String::from_utf8_lossy(&output.stderr).contains(reason), "{output:?}");
    }
}
