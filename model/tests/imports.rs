//! Every export opens again, and ITF files follow that format.

use std::path::{Path, PathBuf};

use quorate_spec::property::Claim;
use serde_json::Value;

use crate::common::{quorate_model, refusal};

/// Runs a command that exports to this file.
fn export(line: &str, file: &Path) -> PathBuf {
    let line = format!("{line} --export {}", file.display());
    let output = quorate_model(&line.split(' ').collect::<Vec<_>>());
    assert!(file.exists(), "{line}: {output:?}");
    file.to_owned()
}

/// The JSON export of what `--trace` makes of this file.
pub(crate) fn imported(file: &Path) -> Value {
    let output = quorate_model(&["explore", "--trace", file.to_str().unwrap(), "--export", "-"]);
    assert!(output.status.success(), "{}: {output:?}", file.display());
    serde_json::from_slice(&output.stdout).unwrap()
}

fn read(file: &Path) -> Value {
    serde_json::from_slice(&std::fs::read(file).unwrap()).unwrap()
}

/// Whether the value is an expression of ITF, which has neither null nor bare numbers.
fn is_expression(value: &Value) -> bool {
    let all = |list: &Value| list.as_array().is_some_and(|it| it.iter().all(is_expression));
    let Value::Object(fields) = value else {
        return value.is_string() || value.is_boolean() || all(value);
    };
    fields.iter().all(|(name, value)| match name.as_str() {
        "#bigint" => {
            fields.len() == 1 && value.as_str().is_some_and(|it| it.parse::<u64>().is_ok())
        }
        "#set" | "#tup" | "#map" => fields.len() == 1 && all(value),
        _ => !name.starts_with('#') && is_expression(value),
    })
}

#[test]
fn a_reopened_run_expects_the_claim_that_it_was_saved_with() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("run.json");
    let assert_same_claim = |saved: &Value| {
        let served = &imported(&file)["served"];
        assert_eq!(served["mutant"], saved["served"]["mutant"]);
        assert_eq!(served["claim"], saved["served"]["claim"]);
    };

    // Several claims are false at the end of each run.
    for cluster in ["election-two", "--voters 2 --actors"] {
        for claim in ["ElectionSafety", "Refines"] {
            let line = format!("explore {cluster} --mutant HalfIsAQuorum --claim {claim}");
            assert_same_claim(&read(&export(&line, &file)));
        }
    }

    // The page also saves a run that ends before its claim fails.
    let mut saved = read(&export("explore single --mutant CountsOldVotes --steps 0", &file));
    saved["served"]["mutant"]["claim"] = "Refines".into();
    saved["served"]["mutant"]["says"] = Claim::Refines.entry().sentence.into();
    std::fs::write(&file, saved.to_string()).unwrap();
    assert_same_claim(&saved);
}

#[test]
fn every_kind_of_run_comes_back_from_json_and_from_itf() {
    let trace =
        Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/9e12f47/Overdrift.trace");
    for line in [
        "explore --mutant HalfIsAQuorum",
        "check --voters 4 --quorum 2",
        "check election-two --mutant HalfIsAQuorum --claim ElectionSafety",
        // This run does not begin in the first of the initial states.
        "explore --voters 2 --lease --own-clocks --steps 1,0",
        "explore --voters 2 --quorum 1 --actors --claim ElectionSafety",
        "explore links/one-link --with none",
        &format!("explore --trace {}", trace.display()),
    ] {
        let folder = tempfile::tempdir().unwrap();
        let json = export(line, &folder.path().join("t.json"));
        let itf = export(
            &format!("explore --trace {}", json.display()),
            &folder.path().join("t.itf.json"),
        );
        let (original, states) = (read(&json), read(&itf)["states"].take());
        assert!(original["path"].as_array().unwrap().len() > 1, "{line}");
        for again in [imported(&json), imported(&itf)] {
            assert!(
                again["path"] == original["path"] && again["link"] == original["link"],
                "{line}"
            );
        }
        assert_eq!(states.as_array().unwrap().len(), original["path"].as_array().unwrap().len());
        let vars = read(&itf)["vars"].take();
        for (state, var) in states.as_array().unwrap().iter().flat_map(|state| {
            vars.as_array().unwrap().iter().map(move |var| (state, var.as_str().unwrap()))
        }) {
            assert!(is_expression(&state[var]), "{line}: {var} is {}", state[var]);
        }
    }
}

#[test]
fn two_leaders_show_in_itf_and_the_explorer_marks_their_halves() {
    let folder = tempfile::tempdir().unwrap();
    let file = export("explore --voters 6 --quorum 3", &folder.path().join("t.itf.json"));
    let last = read(&file)["states"][10].take();
    let roles = last["role"]["#map"].as_array().unwrap().iter();
    assert_eq!(roles.filter(|pair| pair[1] == "Leader").count(), 2);
    assert_eq!(last["falseClaims"]["#set"][0], "ElectionSafety");
    assert_eq!(last["currentTerm"]["#map"][0][1]["#bigint"], "1");

    let why = imported(&file)["path"][10]["state"]["explained"][0].take();
    let marks = why["marks"].as_array().unwrap();
    let halves: Vec<_> = marks.chunk_by(|a, b| a["says"] == b["says"]).map(<[_]>::len).collect();
    assert_eq!(halves, [3, 3], "{why}");
    assert!(why["sentences"][0].as_str().unwrap().contains("3 of 6 voters (3 needed)"), "{why}");
}

#[test]
fn a_scenario_opens_whether_or_not_it_still_breaks_its_claim() {
    let folder = tempfile::tempdir().unwrap();
    let file = export("check --voters 4 --quorum 2", &folder.path().join("t.scenario"));
    let explained = |it: Value| {
        it["path"].as_array().unwrap().last().unwrap()["state"]["explained"][0]["claim"].clone()
    };
    assert_eq!(explained(imported(&file)), "ElectionSafety");
    let text = std::fs::read_to_string(&file).unwrap();
    std::fs::write(
        &file,
        format!("\u{feff}{}", text.replace(" --quorum 2", "").replace('\n', "\r\n")),
    )
    .unwrap();
    assert_eq!(explained(imported(&file)), Value::Null);
}

#[test]
fn a_damaged_export_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    let file = export("check --voters 4 --quorum 2", &folder.path().join("t.json"));
    let text = std::fs::read_to_string(&file).unwrap();
    for (damaged, says) in [
        (text.replace("&state=", "&state=0"), "do not lead to the exported state"),
        (text.replace("--voters 4", "--voters 9"), "there is no slice"),
        (text.lines().take(9).collect(), "this is not JSON"),
        ("{\"#meta\": {}, \"states\": []}".to_owned(), "no trace that Quorate has exported"),
        ("{\"quorate_run\": 2}".to_owned(), "has format 2"),
        (include_str!("../actors/suite/fixtures/double-vote.json").to_owned(), "-p quorate-actors"),
    ] {
        std::fs::write(&file, damaged).unwrap();
        let text = refusal(&["explore", "--trace", file.to_str().unwrap()]);
        assert!(text.contains(says), "{text}");
    }
}
