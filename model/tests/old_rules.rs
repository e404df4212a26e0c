//! A run that a release has saved opens under the rules of its time. Nothing else uses those rules.

use std::path::{Path, PathBuf};

use quorate_checker::slices;
use quorate_lab::scenes;
use quorate_model::explorer::{ActorWalk, SliceWalk, Walk};
use quorate_testbed::rules::released::Release;
use serde_json::Value;

use crate::common::{checked, quorate_model, refusal};

const OF_RELEASE_4: &str =
    "replayed under the rules of release 4. The present protocol no longer allows it";

/// The cluster in which release 4 has a deadlock.
const PROMOTION: &str = "--voters 3 --learners 1 --led --change 0,1,2,3 --wipe 1 --no-check-quorum";

fn fixture(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/old-rules").join(name)
}

fn read(name: &str) -> Value {
    serde_json::from_slice(&std::fs::read(fixture(name)).unwrap()).unwrap()
}

/// The export of `explore` with these arguments, and the printed text in one line.
pub(crate) fn explored(arguments: &[&str]) -> (Value, String) {
    let output = quorate_model(&[&["explore"], arguments, &["--export", "-"]].concat());
    let text = String::from_utf8(output.stderr).unwrap();
    assert!(output.status.success(), "{arguments:?}: {text}");
    let export = serde_json::from_slice(&output.stdout).unwrap();
    (export, Vec::from_iter(text.split_whitespace()).join(" "))
}

pub(crate) fn opened(file: &Path) -> (Value, String) {
    explored(&["--trace", file.to_str().unwrap()])
}

pub(crate) fn reopened(export: &Value) -> (Value, String) {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("run.json");
    std::fs::write(&file, export.to_string()).unwrap();
    opened(&file)
}

/// The fingerprint of each state. It covers the servers, the messages and the false claims.
pub(crate) fn states(export: &Value) -> Vec<&Value> {
    export["path"].as_array().unwrap().iter().map(|it| &it["state"]["fingerprint"]).collect()
}

fn short_export(name: &str) -> Value {
    read("short-exports.json")[name]["export"].take()
}

/// What `explore` makes of the `--steps` of this sample.
fn stepped(name: &str) -> (Value, String) {
    let arguments = read("short-exports.json")[name]["explore"].take();
    explored(&Vec::from_iter(arguments.as_str().unwrap().split(' ')))
}

#[test]
fn the_deadlock_of_release_4_opens_from_every_kind_of_file() {
    let original = read("promotion.json");
    for name in
        ["promotion.json", "promotion.itf.json", "promotion.scenario", "promotion-saved.json"]
    {
        let (export, text) = opened(&fixture(name));
        assert_eq!(states(&export), states(&original), "{name}");
        for part in [OF_RELEASE_4, "rule J14", "After step 7, NoDeadlock is false"] {
            assert!(text.contains(part), "{name}: {text}");
        }
        assert!(export["served"]["about"].as_str().unwrap().contains(OF_RELEASE_4), "{name}");
        assert_eq!(states(&reopened(&export).0), states(&original), "the export of {name}");
    }
}

/// With all claims, the duties of release 4 apply too. With a mutant, both rules do.
#[test]
fn the_steps_that_release_4_printed_open_the_same_run() {
    for name in ["deadlock", "all-claims", "mutant"] {
        let (export, text) = stepped(name);
        assert_eq!(states(&export), states(&short_export(name)), "{name}");
        assert!(text.contains(OF_RELEASE_4), "{name}: {text}");
    }
}

#[test]
fn the_exports_of_every_model_pass_through_their_saved_states() {
    for name in ["all-claims", "mutant", "actors", "same-end", "one-server", "simulation"] {
        let original = short_export(name);
        let (export, text) = reopened(&original);
        assert_eq!(states(&export), states(&original), "{name}");
        assert!(text.contains(OF_RELEASE_4), "{name}: {text}");
    }
}

#[test]
fn the_numbers_of_release_3_name_the_same_steps() {
    for (name, needs_old_rule) in [("renumbered", false), ("no-inquiry", true)] {
        let original = short_export(name);
        let (export, text) = reopened(&original);
        assert_eq!(states(&export), states(&original), "{name}");
        assert_eq!(text.contains("rules of release 3"), needs_old_rule, "{name}: {text}");
    }
}

#[test]
fn a_run_with_a_corrected_verdict_opens_with_the_present_one() {
    for ((export, text), claim, steps, holds) in [
        (reopened(&short_export("transfer")), "TransferProgress", 3, true),
        (stepped("transfer"), "TransferProgress", 3, true),
        (reopened(&short_export("quorums")), "QuorumIntersection", 0, false),
    ] {
        assert!(text.contains(&format!("An earlier release judged {claim} wrongly")), "{text}");
        assert_eq!(states(&export).len(), steps + 1);
        let verdict = &export["path"][steps]["state"]["claims"][0];
        assert_eq!((&verdict["claim"], &verdict["holds"]), (&claim.into(), &holds.into()));
    }
}

#[test]
fn a_link_of_release_4_shows_the_same_run_in_the_lab() {
    let answer = |query: &str| -> Value { scenes::answer(query).unwrap().parse().unwrap() };
    let scene = "scene=own&servers=4&voters=3&writes=200&end=3000&script=600.crash.0";
    let saved = "73603aba7c6d467b";
    let replay = answer(&format!("{scene}&run={saved}"));
    assert_eq!(replay["fingerprint"], saved);
    assert!(replay["note"].as_str().unwrap().contains(OF_RELEASE_4));
    let present = answer(scene);
    assert!(present["fingerprint"] != saved && present["note"].is_null());
    for fingerprint in [present["fingerprint"].as_str().unwrap(), "0"] {
        assert!(answer(&format!("{scene}&run={fingerprint}")) == present, "{fingerprint}");
    }
}

#[test]
fn a_run_that_the_present_protocol_allows_has_no_note() {
    let export = fixture("../a3a62227/export.json");
    let (_, text) = opened(&export);
    assert!(text.contains("ElectionSafety is false") && !text.contains("release"), "{text}");
}

#[test]
fn steps_that_no_release_can_take_are_refused() {
    for (steps, says) in [("0,0,3,999", "no possible step"), ("0,0", "NoDeadlock holds after")] {
        let line = format!("explore {PROMOTION} --claim NoDeadlock --steps {steps} --export -");
        let text = refusal(&Vec::from_iter(line.split(' ')));
        assert!(text.contains(says), "{text}");
    }
}

#[test]
fn no_search_uses_an_old_rule() {
    let (_, _, text) = checked(&format!("{PROMOTION} --claim NoDeadlock --max-steps 7"));
    assert!(text.contains("no violation within 7 steps"), "{text}");
    let slice = slices::named("--voters 2 --learners 1 --led").unwrap();
    for release in [None, Some(Release(4))] {
        let direct = SliceWalk::as_in(slice, None, release).searched();
        let actors = ActorWalk::as_in(&slice, None, release).unwrap().searched();
        assert_eq!([direct.is_some(), actors.is_some()], [release.is_none(); 2]);
    }
}
