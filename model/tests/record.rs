//! `record` accepts new counts and no new verdict. The hashes cover what decides a result, and nothing else.

#[path = "../source_hash.rs"]
mod source_hash;

use std::fs;
use std::path::Path;
use std::process::Command;

use quorate_checker::slices::{self, counts};
use quorate_model::ledger::results::{MODEL, Record, RecordedResult, ResultFile, SPECIFICATION};
use quorate_model::ledger::vetted::{CLAIMS, are_vetted};
use quorate_testbed::server::narrate::grouped;
use tempfile::TempDir;

const COUNTS: &str = "model/checker/counts.txt";
const RESULTS: &str = "model/results.json";
const OLD_COUNTS: &str = "gone 1\nisolated 5\none-server-log 1\nsingle 12345\n";

/// A repository with wrong counts, in which the slice `single` had this verdict.
fn repository(verdict: &str) -> TempDir {
    let root = tempfile::tempdir().unwrap();
    fs::create_dir_all(root.path().join("model/checker")).unwrap();
    fs::write(root.path().join(COUNTS), OLD_COUNTS).unwrap();
    fs::write(root.path().join("README.md"), "single has 12,345 states").unwrap();
    let kept = Record::built_in().results.of("single").unwrap().clone();
    let results = vec![RecordedResult { verdict: verdict.to_owned(), unique: 12_345, ..kept }];
    ResultFile { results }.save(&root.path().join(RESULTS)).unwrap();
    root
}

fn record(root: &TempDir, names: &[&str]) -> (Option<i32>, String) {
    let mut program = Command::new(env!("CARGO_BIN_EXE_quorate-model"));
    let output = program.arg("record").args(names).current_dir(root).output().unwrap();
    (output.status.code(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
}

fn read(root: &TempDir, file: &str) -> String {
    fs::read_to_string(root.path().join(file)).unwrap()
}

#[test]
fn new_counts_are_written_in_one_run() {
    let root = repository("EXHAUSTED");
    let (code, text) = record(&root, &["single", "one-server-log"]);
    assert_eq!(code, Some(0), "{text}");
    let [log, single] = ["one-server-log", "single"].map(|it| (it, counts::pinned(it).unwrap()));
    assert_eq!(counts::parse(&read(&root, COUNTS)), [("isolated", 5), log, single].into());
    assert_eq!(read(&root, "README.md"), format!("single has {} states", grouped(single.1)));
    let found = ResultFile::load(&root.path().join(RESULTS)).unwrap().results.remove(0);
    assert!(found.unique == single.1 && found.is_present(&slices::named("single").unwrap()));
    assert!(read(&root, "CLAIMS.md").starts_with("# Claims"));
}

#[test]
fn a_new_verdict_is_not_recorded() {
    let root = repository("VIOLATED NonDisruption");
    let before = read(&root, RESULTS);
    let (code, text) = record(&root, &["isolated", "single"]);
    assert!(code == Some(12) && text.contains("single was VIOLATED NonDisruption"), "{text}");
    assert_eq!([read(&root, COUNTS), read(&root, RESULTS)], [OLD_COUNTS, &before]);
}

#[test]
fn a_wrong_name_or_folder_is_refused_before_the_run() {
    let empty = tempfile::tempdir().unwrap();
    for (names, says) in [(&["singel"][..], "did you mean single?"), (&[], "the project's root")] {
        let (code, text) = record(&empty, names);
        assert!(code == Some(2) && text.contains(says), "{text}");
    }
}

#[test]
fn each_hash_changes_only_with_the_code_that_decides() {
    let model = Path::new(env!("CARGO_MANIFEST_DIR"));
    let folders = [("spec", "../spec/src"), ("checker", "checker/src"), ("testbed", "testbed/src")];
    let sources = folders.iter().flat_map(|(name, at)| source_hash::read(name, &model.join(at)));
    let sources: source_hash::Sources = sources.collect();
    for (file, old, new, changes) in [
        ("spec/types.rs", "fmt::Display::fmt(&self.0, f)", "f.pad(\"x\")", [false, false]),
        ("spec/types.rs", "{}@t{}", "{}/{}", [false, false]),
        ("spec/role.rs", "stateDiagram-v2", "graph", [false, false]),
        ("spec/effects.rs", "restore this node", "stop", [false, false]),
        ("checker/server/breach.rs", "neglects a duty", "fails", [false, false]),
        ("checker/state_space/slice.rs", "narrate::{counted, ", "narrate::{", [false, false]),
        ("checker/cluster/advice.rs", "let ", "let mut ", [false, false]),
        ("checker/slices/custom/build.rs", "let ", "let mut ", [false, false]),
        ("spec/types.rs", "u64::MAX / 2", "7", [true, false]),
        ("spec/types.rs", "pub draw: u64", "pub draw: u32", [true, false]),
        ("spec/monitor/mod.rs", "<= id", "< id", [false, true]),
        ("checker/state_space/progress/mod.rs", "let ", "let mut ", [false, true]),
        ("checker/state_space/reduce/symmetry.rs", "let ", "let mut ", [false, true]),
        ("testbed/server/mod.rs", "let ", "let mut ", [false, true]),
    ] {
        assert!(sources[file].contains(old), "{file} lacks {old}");
        let mut edited = sources.clone();
        edited.insert(file.to_owned(), sources[file].replace(old, new));
        let [specification, model] = source_hash::hashes(&edited);
        assert_eq!([specification != SPECIFICATION, model != MODEL], changes, "{file}: {old}");
    }
}

#[test]
fn the_actor_models_hash_changes_with_a_property_or_the_monitor_but_not_with_its_words() {
    let model = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut sources = source_hash::read("spec", &model.join("../spec/src"));
    sources.extend(source_hash::read("actors", &model.join("actors/core/src")));
    sources.extend(source_hash::read("actors/symbolic", &model.join("symbolic/src")));

    for (file, changes) in [
        ("actors/properties.rs", true),
        ("actors/monitor.rs", true),
        ("actors/symbolic/table.rs", true),
        ("spec/monitor/mod.rs", true),
        ("actors/words/story.rs", false),
    ] {
        let mut edited = sources.clone();
        edited.insert(file.to_owned(), sources[file].replace("let ", "let mut "));

        let hash = source_hash::hash_of_actors(&edited);
        assert_eq!(hash != quorate_model::ledger::ACTOR_MODEL, changes, "{file}");
    }
}

#[test]
fn the_claims_are_the_vetted_ones() {
    assert!(
        are_vetted(CLAIMS),
        "A claim has changed, so each pass is searched again without symmetry. If all claims meet the \
         rule in model/src/ledger/vetted.rs, set VETTED there to {CLAIMS}."
    );
}

#[test]
fn only_an_edit_of_a_claim_needs_new_vetting() {
    let model = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut sources = source_hash::read("spec", &model.join("../spec/src"));
    sources.extend(source_hash::read("checker", &model.join("checker/src")));

    for (file, old, new, changes) in [
        ("spec/property/history.rs", "leaders.len() <= 1", "!leaders.contains(&NodeId(2))", true),
        ("checker/state_space/properties.rs", "ElectionSafety ", "", true),
        ("spec/property/history.rs", "/// ", "/// Other words. ", false),
        ("spec/types.rs", "u64::MAX / 2", "7", false),
    ] {
        assert!(sources[file].contains(old), "{file} lacks {old}");
        let mut edited = sources.clone();
        edited.insert(file.to_owned(), sources[file].replace(old, new));
        assert_eq!(source_hash::hash_of_claims(&edited) != CLAIMS, changes, "{file}: {old}");
    }
}

#[test]
fn kept_results_keep_their_text() {
    assert!(Record::built_in().results.text().lines().eq(include_str!("../results.json").lines()));
}
