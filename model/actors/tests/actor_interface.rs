//! What programs may rely on: every line of `interface.txt` must stay true.

// The crate of this file would add tokio to the build of these tests.
#[allow(unreachable_pub)]
#[path = "../../../tests/support/src/facts.rs"]
mod facts;

use std::path::Path;
use std::process::Command;

use facts::{Facts, fields, flags, hold};
use serde_json::Value;

#[test]
fn nothing_that_a_release_offered_is_removed_or_renamed() {
    let recorded = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/interface.txt");

    hold(&recorded, env!("CARGO_BIN_EXE_quorate-actors"), |program, questions| {
        let mut facts = Facts::new();
        flags(program, "quorate-actors", &mut facts);
        names(program, &mut facts);

        for question in questions {
            answer(program, question, &mut facts);
        }
        facts
    });
}

/// The scenarios, bugs, properties and witnesses that `--help` lists.
fn names(program: &Path, facts: &mut Facts) {
    let output = Command::new(program).arg("--help").output().expect("the program starts");
    let help = String::from_utf8(output.stdout).expect("UTF-8");
    let lists = help.split("\n\n").find(|paragraph| paragraph.starts_with("Default scenarios:"));

    for line in lists.expect("the help lists the names").lines() {
        let names = line.split_once(':').map_or(line, |(_, names)| names);
        facts.extend(names.split_whitespace().map(|name| format!("name {name}")));
    }
}

/// The exit code of `exit ARGUMENTS`, and the fields and verdicts of its JSON.
fn answer(program: &Path, question: &str, facts: &mut Facts) {
    let arguments = question.split(' ').skip(1);
    let output = Command::new(program).args(arguments).output().expect("the program starts");
    facts.extend(output.status.code().map(|code| format!("{question} -> {code}")));

    let Ok(report) = serde_json::from_slice::<Value>(&output.stdout) else { return };
    fields("json check ", &report, facts);

    for kind in ["scenarios", "walks"] {
        let verdicts = report[kind][0]["properties"].as_object().into_iter().flatten();
        facts.extend(verdicts.map(|(_, verdict)| format!("verdict of {kind} {verdict}")));
    }
}
