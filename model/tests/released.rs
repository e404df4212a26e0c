//! The traces, scenarios, saved runs, exports and failed steps of each release open whole.

use std::path::{Path, PathBuf};

use quorate_checker::server::members::TargetMembers;
use quorate_checker::state_space::action::{Action, Fates};
use quorate_lab::simulation::SimulationTrace;
use quorate_model::explorer::{Regression, Replayed, TraceWalk, ViolationStory};
use quorate_spec::NodeId;
use serde_json::Value;

use crate::imports::imported;

fn fixture(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures").join(name)
}

fn read(name: &str) -> String {
    std::fs::read_to_string(fixture(name)).unwrap()
}

fn released(extension: &str) -> Vec<(String, String)> {
    let releases = ["d4223df", "9e12f47", "410e320", "a3a62227", "9a7c06b1", "677f00a5"];
    let files = releases.into_iter().flat_map(|it| std::fs::read_dir(fixture(it)).unwrap());
    let paths =
        files.map(|entry| entry.unwrap().path()).filter(|it| it.extension().unwrap() == extension);
    paths.map(|path| (path.display().to_string(), std::fs::read_to_string(path).unwrap())).collect()
}

fn breaks_its_claim(name: &str, text: &str) {
    let scenario = Regression::parse(text).unwrap_or_else(|error| panic!("{name}: {error}"));
    assert_eq!(scenario.replay(), Replayed::Violated(scenario.steps.len()), "{name}: {text}");
}

#[test]
fn the_scenarios_of_each_release_still_break_their_claims() {
    assert_eq!(released("scenario").len(), 11);
    released("scenario").iter().for_each(|(name, text)| breaks_its_claim(name, text));
    let all = read("9e12f47/counterexamples.txt");
    assert_eq!(all.split("\n\n").inspect(|text| breaks_its_claim("9e12f47", text)).count(), 103);
}

#[test]
fn the_actions_are_understood_in_the_words_of_d4223df() {
    let steps = |lines: &str| {
        Regression::parse(&format!("slice single\nfinds VoteStable\n{lines}")).unwrap().steps
    };
    let old = "n0 looks whether a quorum is in contact\nan operator asks n0 for the members n1\n\
               an operator asks n0 to hand its leadership over to n1\nn0 stops moving its snapshot to n1";
    let ([a, b], fates) = ([NodeId(0), NodeId(1)], Fates::ON_THEIR_WAY);
    let members = TargetMembers { voters: &[1], learners: &[] };
    let actions = [
        Action::Tick(a, fates),
        Action::ChangeMembers(a, members, fates),
        Action::Transfer(a, b, fates),
        Action::StopMoving(a, b),
    ];
    assert_eq!(steps(old), actions.map(|action| action.to_string()));
}

/// Whether a trace still ends in its violation depends on the protocol, so that is not promised.
#[test]
fn the_traces_of_each_release_open_with_all_their_steps() {
    assert_eq!(released("trace").len(), 10);
    for (name, text) in released("trace") {
        let (setup, trace) =
            SimulationTrace::parse(&text).unwrap_or_else(|error| panic!("{name}: {error}"));
        let lines: Vec<&str> = text.lines().filter(|line| !line.starts_with('#')).collect();
        assert_eq!(trace.file(&setup).lines().collect::<Vec<_>>(), lines, "{name}");
        assert!(TraceWalk::of_file(&name, &text).is_ok_and(|walk| walk.last() > 0), "{name}");
    }
}

/// The number of steps of the run in this file, and the claim or invariant that is false at its end.
fn opened(name: &str) -> (usize, Value) {
    let path = imported(&fixture(name))["path"].take();
    let steps = path.as_array().unwrap().len() - 1;
    (steps, path[steps]["state"]["explained"][0]["claim"].clone())
}

#[test]
fn the_saved_runs_of_each_release_open_with_all_their_steps() {
    for release in ["410e320", "a3a62227", "9a7c06b1", "677f00a5"] {
        for (file, broken) in [("invariant", "no second term"), ("rules", "ElectionSafety")] {
            let name = format!("{release}/{file}.json");
            let saved: Value = read(&name).parse().unwrap();
            assert_eq!(opened(&name), (saved["steps"].as_array().unwrap().len(), broken.into()));
        }
    }
}

#[test]
fn the_exports_of_each_release_open_with_all_their_steps() {
    for (run, broken) in [
        ("410e320/export", "ElectionSafety"),
        ("a3a62227/export", "ElectionSafety"),
        ("a3a62227/actors", "ElectionSafety"),
        ("a3a62227/one-server", "VoteStable"),
        ("9a7c06b1/export", "ElectionSafety"),
        ("9a7c06b1/actors", "ElectionSafety"),
        ("9a7c06b1/one-server", "VoteStable"),
        ("677f00a5/export", "ElectionSafety"),
        ("677f00a5/actors", "ElectionSafety"),
        ("677f00a5/one-server", "VoteStable"),
        ("32249abb/late-reply", "ConfirmationSound"),
        ("e65c8ab5/export", "ElectionSafety"),
        ("975fdf76/export", "ElectionSafety"),
        ("05d37ed0/export", "ElectionSafety"),
        ("0f7f4627/export", "ElectionSafety"),
        ("5ab64496/export", "ElectionSafety"),
        ("0eefb864/export", "ElectionSafety"),
        ("548223e5/export", "ElectionSafety"),
        ("d85b32f3/export", "ElectionSafety"),
    ] {
        let export: Value = read(&format!("{run}.json")).parse().unwrap();
        let steps = export["path"].as_array().unwrap().len() - 1;
        for name in [format!("{run}.json"), format!("{run}.itf.json")] {
            assert_eq!(opened(&name), (steps, broken.into()), "{name}");
        }
    }
}

/// The fingerprint of each state of an export, and the sentence of the step before it.
fn steps(run: &Value) -> Vec<(Value, Value)> {
    let path = run["path"].as_array().unwrap().iter();
    path.map(|it| (it["state"]["fingerprint"].clone(), it["step"]["sentence"].clone())).collect()
}

/// A hash of the state chooses the rounds in these messages.
#[test]
fn the_runs_of_one_server_of_release_16_get_the_same_inputs() {
    for name in ["548223e5/one-server.json", "548223e5/one-server-random.json"] {
        assert_eq!(steps(&imported(&fixture(name))), steps(&read(name).parse().unwrap()), "{name}");
    }
}

/// An inquiry and its reply have the form of a pre-vote, which the fingerprints and the numbers of steps include.
#[test]
fn the_runs_of_release_16_with_an_inquiry_in_flight_open_with_all_their_steps() {
    let broken = "no inquiry is in flight beside a reply and a request";
    assert_eq!(opened("548223e5/inquiry-saved.json"), (2, broken.into()));

    let exported = steps(&read("548223e5/inquiry.json").parse().unwrap());
    assert_eq!(exported.len(), 6);
    for name in ["548223e5/inquiry.json", "548223e5/inquiry.itf.json"] {
        assert_eq!(steps(&imported(&fixture(name))), exported, "{name}");
    }
}

#[test]
fn the_copy_in_a_failed_step_of_release_16_is_among_its_messages() {
    let text = read("548223e5/violations/send-snapshot.trace");
    let story = ViolationStory::of_file(&text).unwrap().unwrap();
    let [_, withheld] = &story.effects[0];
    assert!(withheld.contains("send n3 a copy of a snapshot up to 2@t1"), "{withheld}");
}

#[test]
fn each_kind_of_failed_step_of_release_16_opens_from_its_file_and_from_json() {
    for (name, input, broken) in [
        ("start", "the node starts", "RestartRecovers"),
        ("poll", "asks for the next request", "MessageTermPersisted"),
        ("inquiry", r#"n3 sends "was I removed?""#, "VoteDurability"),
        ("inquiry-reply", "a reply that a learner ignores", "VoteDurability"),
        ("snapshot-copy", "n3 sends a copy of a snapshot up to 3@t1", "VoteDurability"),
        ("snapshot-lost", "my snapshot up to 3@t1 is lost", "VoteDurability"),
        ("committed", "3@t1 was committed by term 1", "VoteDurability"),
        ("without-snapshot", "n1 lacks its snapshot, and n2 sends it", "VoteDurability"),
        ("send-snapshot", "a snapshot up to entry 2 for n3", "AddedTermPersisted"),
    ] {
        let [story, from_json] = ["trace", "json"].map(|extension| {
            let text = read(&format!("548223e5/violations/{name}.{extension}"));
            ViolationStory::of_file(&text)
                .unwrap()
                .unwrap_or_else(|error| panic!("{name}: {error}"))
        });
        assert_eq!(story.step, from_json.step, "{name}");
        let exported = ViolationStory::of_file(&story.export()).unwrap().unwrap();
        assert_eq!(story.step, exported.step, "{name}");

        let [_, failed] = story.inputs.last().unwrap();
        assert!(failed.contains(input), "{name}: {failed}");
        assert!(
            story.broken.iter().any(|[claim, _]| claim == broken),
            "{name}: {:?}",
            story.broken
        );
    }
}
