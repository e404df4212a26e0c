//! `--export` saves a run, and `--trace` replays it or says why it cannot.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::{Value, json};

use crate::actors_path;

/// Release 17 wrote the files in `fixtures`. Never change them.
const SAMPLE: &str = "fixtures/double-vote.json";

const LARGER_CHECKER: &str = "../../tests/fixtures";

struct Answer {
    code: Option<i32>,
    printed: String,
    /// The text on stderr, in one line.
    said: String,
}

/// `FILE` in the arguments stands for this file.
fn run(arguments: &str, file: impl AsRef<Path>) -> Answer {
    let mut program = Command::new(actors_path());
    program.current_dir(env!("CARGO_MANIFEST_DIR")).arg("--threads=1");
    for word in arguments.split(' ') {
        program.arg(if word == "FILE" { file.as_ref() } else { Path::new(word) });
    }

    let output = program.output().expect("the program starts");
    let said = String::from_utf8_lossy(&output.stderr);
    Answer {
        code: output.status.code(),
        printed: String::from_utf8_lossy(&output.stdout).into_owned(),
        said: Vec::from_iter(said.split_whitespace()).join(" "),
    }
}

fn assert_refused(arguments: &str, file: impl AsRef<Path>, why: &str) {
    let Answer { code, printed, said } = run(arguments, file);
    assert_eq!((code, printed.as_str()), (Some(2), ""), "{arguments}: {said}");
    assert!(said.contains(why), "{arguments}: {said}");
}

/// A name that no file has.
fn new_file(name: &str) -> PathBuf {
    let file = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("actor run {name}.json"));
    let _ = fs::remove_file(&file);
    file
}

fn read(file: impl AsRef<Path>) -> Value {
    let text = fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join(file));
    text.expect("the file exists").parse().expect("the file is JSON")
}

/// The value at this place in each visit of the path.
fn along(export: &Value, pointer: &str) -> Vec<Option<Value>> {
    let path = export["path"].as_array().expect("the path is a list");
    path.iter().map(|visit| visit.pointer(pointer).cloned()).collect()
}

#[test]
fn a_violation_and_a_witness_come_back_with_their_words_and_exit_codes() {
    for (arguments, code) in [
        ("elect VotesTwice ElectionSafety", 1),
        ("elect VotesTwice Refines --terms 3 --in-flight 2 --crashes any", 1),
        ("elect RivalInLeadersTerm", 3),
        ("walk3 RivalInLeadersTerm --seed 7", 3),
    ] {
        let file = new_file("found");
        let found = run(&format!("{arguments} --export FILE"), &file);
        assert!(found.said.contains("The run is saved in"), "{arguments}: {}", found.said);

        let replayed = run("--trace FILE", &file);
        assert_eq!([found.code, replayed.code], [Some(code); 2], "{arguments}: {}", replayed.said);
        let (_, told) = replayed.printed.split_once("The file has this run").expect(arguments);
        let (told, _verdict) = told.rsplit_once("\n\n").expect(arguments);
        assert!(told.contains("  1. ") && found.printed.contains(told), "{arguments}: {told}");

        let again: Value = run("--trace FILE --json", &file).printed.parse().expect(arguments);
        let saved = read(&file);
        assert_eq!(again["path"], saved["path"], "{arguments}");
        assert_eq!(again["served"]["limits"], saved["served"]["limits"], "{arguments}");
    }
}

#[test]
fn the_samples_of_release_17_replay_with_all_their_steps() {
    for sample in [SAMPLE, "fixtures/walk.json"] {
        let replayed = run("--trace FILE --json", sample);
        assert_eq!(replayed.code, Some(1), "{sample}: {}", replayed.said);

        let again: Value = replayed.printed.parse().expect(sample);
        for pointer in ["/step/action", "/state/nodes/0/term", "/state/nodes/1/log"] {
            assert_eq!(along(&again, pointer), along(&read(sample), pointer), "{sample}");
        }
    }
}

#[test]
fn a_saved_run_has_the_fields_of_the_larger_checkers_exports() {
    let ours: Value = run("--trace FILE --json", SAMPLE).printed.parse().expect("JSON");
    let theirs = read(format!("{LARGER_CHECKER}/548223e5/inquiry.json"));
    let ours_last = ours["path"].as_array().and_then(|path| path.last()).expect("a state");
    let theirs_last = &theirs["path"][5];

    for pointer in ["/state", "/state/nodes/0", "/state/nodes/0/log/0", "/state/claims/0"] {
        let fields = ours_last.pointer(pointer).and_then(Value::as_object).expect(pointer);
        for name in fields.keys() {
            assert!(theirs_last.pointer(&format!("{pointer}/{name}")).is_some(), "{name}");
        }
    }

    let broken = json!({ "claim": "ElectionSafety", "holds": false });
    assert_eq!(ours_last["state"]["claims"][0], broken);
    assert_eq!(ours["path"][0]["state"]["claims"][0]["holds"], true);
}

#[test]
fn a_damaged_file_and_a_run_that_the_model_does_not_allow_are_refused() {
    let file = new_file("edited");
    let path = read(SAMPLE)["path"].take();
    let without_last = path.as_array().and_then(|path| path.split_last()).expect("a state").1;

    for (pointer, value, why) in [
        ("/quorate_actors_run", json!(2), "has format 2"),
        ("/served/slice", json!("\u{1b}[2J"), r#"needs the scenario "\u{1b}[2J""#),
        ("/served/mutant/name", json!("Other"), r#"needs the bug "Other""#),
        ("/served/claim", json!("Other"), r#"needs the property or witness "Other""#),
        ("/served/limits/terms", json!(u64::MAX), "served.limits.terms is missing or wrong"),
        ("/path", json!([]), "path is missing or wrong"),
        ("/path/1/step", json!({}), "path.step.action is missing or wrong"),
        ("/path/1/step/action", json!({ "timer": "other" }), "does not allow: step 1,"),
        ("/served/limits/terms", json!(0), "does not allow: step"),
        // Without the bug, the second vote is refused.
        ("/served/mutant", Value::Null, "does not allow: step"),
        ("/path", json!(without_last), "do not end in a violation or example of ElectionSafety"),
    ] {
        let mut edited = read(SAMPLE);
        *edited.pointer_mut(pointer).expect(pointer) = value;
        fs::write(&file, edited.to_string()).expect("the folder exists");
        assert_refused("--trace FILE", &file, why);
    }

    let whole = read(SAMPLE).to_string();
    for (text, why) in [(&whole[..100], "is damaged, or is not JSON"), ("[]", "not a saved run")] {
        fs::write(&file, text).expect("the folder exists");
        assert_refused("explore --trace FILE", &file, why);
    }

    fs::write(&file, format!("\u{feff}{whole}\r\n")).expect("the folder exists");
    assert_eq!(run("--trace FILE", &file).code, Some(1));
}

#[test]
fn each_file_of_the_larger_checker_is_sent_there() {
    for name in [
        "548223e5/export.json",
        "548223e5/export.itf.json",
        "548223e5/inquiry-saved.json",
        "677f00a5/own-cluster.scenario",
        "410e320/NeverTruncates.trace",
        "violations/format-2.trace",
        "violations/format-2.json",
    ] {
        let file = format!("{LARGER_CHECKER}/{name}");
        assert_refused("--trace FILE", file, "quorate-model explore --trace");
    }
}

#[test]
fn flags_that_cannot_be_obeyed_are_refused_before_the_search() {
    for (arguments, why) in [
        ("--trace FILE elect", r#"Leave out "elect""#),
        ("--trace FILE --terms=2", r#"Leave out "--terms""#),
        ("--trace FILE --export run.json", r#"Leave out "--export""#),
        ("--trace missing.json", "Cannot read"),
        ("explore --export run.json", "Leave out `explore`"),
        ("--export --json", "--export needs the name of a file"),
        ("--export missing/run.json", "in a folder that exists"),
        ("--export fixtures", "in a folder that exists"),
        ("--export run.itf.json", "only quorate-model writes ITF"),
    ] {
        assert_refused(arguments, SAMPLE, why);
    }
}

#[test]
fn a_check_without_a_run_leaves_the_file_as_it_is() {
    let file = new_file("kept");
    fs::write(&file, "an earlier run").expect("the folder exists");

    let Answer { code, said, .. } = run("wipe --export FILE", &file);
    assert!(code == Some(0) && said.contains("is not written"), "{code:?}: {said}");
    assert_eq!(fs::read_to_string(&file).expect("the file exists"), "an earlier run");
}
