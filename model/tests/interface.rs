//! What programs and files of a release rely on: flags, names, exit codes, JSON fields, and the formats of
//! traces and scenarios. `fixtures/interface.txt` may grow, but each of its lines must stay true.

use std::path::{Path, PathBuf};
use std::process::Command;

use quorate_checker::server::members::TargetMembers;
use quorate_checker::state_space::action::{Action, Fates};
use quorate_lab::simulation::SimulationTrace;
use quorate_model::explorer::{Regression, Replayed, TraceWalk};
use quorate_spec::NodeId;
use serde_json::Value;

use crate::facts::{Facts, fields, flags, hold};
use crate::imports::imported;

fn fixture(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures").join(name)
}

fn read(name: &str) -> String {
    std::fs::read_to_string(fixture(name)).unwrap()
}

#[test]
fn nothing_that_a_release_offered_is_removed_or_renamed() {
    hold(&fixture("interface.txt"), env!("CARGO_BIN_EXE_quorate-model"), offered);
}

/// The name under which the fields of a JSON document are recorded, and a command that writes one.
const DOCUMENTS: [(&str, &str); 23] = [
    ("check", "check one-server-voter --mutant VotesForEveryone --claim VoteStable --json -"),
    ("check", "check --voters 2 --terms 1 --no-late-votes --no-pre-vote --json -"),
    ("check", "check single --mutant VotesForEveryone --json -"),
    ("check", "check single links/one-link --json -"),
    ("check", "check election-two --mutant HalfIsAQuorum --stateright --json -"),
    ("check", "check election --time-limit 0 --json -"),
    ("check", "check --voters 1 --json -"),
    ("check", "check --voters 2 --quorum 1 --json -"),
    ("check", "check --voters 3 --max-steps 1 --json -"),
    ("check", "check --voters 3 --crashes 1 --commands 1 --max-states 3000 --json -"),
    ("check", "check --voters 3 --crashes 1 --commands 2 --terms 3 --max-states 3000 --json -"),
    ("check", "check --voters 1 --simulate --runs 1 --json -"),
    ("mutants", "mutants HalfIsAQuorum --json -"),
    ("coverage", "coverage --json -"),
    ("proof", "proof --without vote_is_free --json -"),
    ("explore", "explore --mutant HalfIsAQuorum --export -"),
    ("explore", "explore --mutant LeaseOneTickLonger --export -"),
    ("itf", "explore --mutant HalfIsAQuorum --export run.itf.json"),
    ("violation", "explore --trace long-lease.trace --export -"),
    ("quorum", "math quorum --json -"),
    ("quorum", "math quorum --nodes 4 --quorum 2 --list --json -"),
    ("jitter", "math jitter --nodes 3 --rtt 2ms --runs 10 --json -"),
    ("latency", "math latency --runs 10 --json -"),
];

fn offered(program: &Path, questions: &[&str]) -> Facts {
    let (folder, mut facts) = (tempfile::tempdir().unwrap(), Facts::new());
    for file in ["410e320/cluster.toml", "violations/long-lease.trace"].map(fixture) {
        std::fs::copy(&file, folder.path().join(file.file_name().unwrap())).unwrap();
    }
    let run = |command: &str| {
        let command = crate::common::unhurried(command);
        Command::new(program).args(command.split(' ')).current_dir(&folder).output().unwrap()
    };
    let printed = |command: &str| String::from_utf8(run(command).stdout).unwrap();
    for hidden in ["", " completions", " man"] {
        flags(program, &format!("quorate-model{hidden}"), &mut facts);
    }
    let list = printed("list");
    let rows =
        list.lines().filter_map(|line| line.strip_prefix(' ')).filter(|row| !row.starts_with(' '));
    facts.extend(rows.filter_map(|row| row.split(' ').next()).map(|name| format!("name {name}")));
    for command in questions.iter().filter_map(|question| question.strip_prefix("exit ")) {
        facts.insert(format!("exit {command} -> {}", run(command).status.code().unwrap()));
    }
    for (name, command) in DOCUMENTS {
        let text = match (printed(command), command.rsplit_once(' ').unwrap()) {
            (text, (_, "-")) => text,
            (_, (_, file)) => std::fs::read_to_string(folder.path().join(file)).unwrap(),
        };
        let document = text.parse().unwrap_or_else(|error| panic!("{command}: {error}"));
        fields(&format!("json {name} "), &document, &mut facts);
    }
    // The keys of `sources` are the names of functions.
    facts.retain(|fact| !fact.contains(".sources."));
    facts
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
    ] {
        let export: Value = read(&format!("{run}.json")).parse().unwrap();
        let steps = export["path"].as_array().unwrap().len() - 1;
        for name in [format!("{run}.json"), format!("{run}.itf.json")] {
            assert_eq!(opened(&name), (steps, broken.into()), "{name}");
        }
    }
}
