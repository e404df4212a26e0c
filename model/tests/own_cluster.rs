//! A user's own cluster on the command line: settings, files, quorums, limits and simulation.

use std::path::Path;

use quorate_checker::ClusterCheck;
use quorate_checker::cluster::Ending;
use quorate_checker::slices::custom::{ClusterSettings, SETTINGS};
use quorate_checker::slices::{self, named};
use quorate_checker::state_space::slice::Slice;
use serde_json::Value;

use crate::common::{has_no_violation, quorate_model, refusal};

fn words(line: &str) -> Vec<&str> {
    line.split(' ').collect()
}

/// The exit code, the report and the text of a check.
fn check(line: &str) -> (i32, Value, String) {
    let output = quorate_model(&words(&format!("check {line} --json -")));
    let text = String::from_utf8(output.stderr).unwrap();
    let report: Value = serde_json::from_slice(&output.stdout).expect(&text);
    (output.status.code().unwrap(), report["cluster"].clone(), text)
}

fn file(folder: &Path, content: impl AsRef<[u8]>) -> String {
    let path = folder.join("my.toml");
    std::fs::write(&path, content).unwrap();
    path.display().to_string()
}

#[test]
fn settings_describe_every_slice_of_the_catalogue() {
    for slice in slices::all() {
        let arguments = ClusterSettings::of_slice(&slice).arguments();
        let described = ClusterSettings::parse(&arguments).and_then(|it| it.slice());
        let described = described.unwrap_or_else(|error| panic!("{}: {error}", slice.name));
        assert_eq!(named(described.name), Some(described), "the name is the cluster");
        let Slice { name, about, claims, declared, pinned, deep, .. } = slice;
        assert_eq!(Slice { name, about, claims, declared, pinned, deep, ..described }, slice);
    }
    let all = ClusterSettings::all_of(&slices::all()[0]);
    let without = SETTINGS.iter().map(|row| row.name).filter(|name| all.get(name).is_none());
    assert_eq!(without.collect::<Vec<_>>(), ["only", "skip"]);
}

#[test]
fn the_file_of_a_slice_has_the_states_of_that_slice() {
    let folder = tempfile::tempdir().unwrap();
    for name in ["node-join-unreachable", "node-five-lease", "node-lease-transfer", "isolated"] {
        let text = String::from_utf8(quorate_model(&["list", name, "--toml"]).stdout).unwrap();
        let uncommented = text.lines().map(|line| match line.strip_prefix("# ") {
            Some(setting) if setting.contains(" = ") && !setting.starts_with("only") => setting,
            _ => line,
        });
        for text in [uncommented.collect::<Vec<_>>().join("\n"), text.clone()] {
            let (code, report, told) = check(&format!("--file {}", file(folder.path(), text)));
            assert!(has_no_violation(code, &told), "{name}: {told}");
            assert_eq!(report["states"].as_u64(), named(name).unwrap().pinned, "{name}");
        }
    }
}

#[test]
fn a_file_may_come_from_any_editor_and_flags_override_it() {
    let folder = tempfile::tempdir().unwrap();
    let text = "\u{feff}Voters = 2\r\nLED = True\r\nTerms = 3\r\nLate_Messages = 0\r\n\
                change = [[0], [0, 1]]\r\nskip = [\"REFINES\"]\r\n";
    let wide: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
    for bytes in [text.as_bytes(), &wide] {
        let (code, report, _) = check(&format!("--file {} --terms 1", file(folder.path(), bytes)));
        let arguments =
            "--voters 2 --led --terms 1 --change 0/0,1 --late-messages 0 --skip refines";
        assert_eq!((code, report["arguments"].as_str()), (0, Some(arguments)));
        assert!(!report["claims"].as_array().unwrap().contains(&"Refines".into()));
    }
}

#[test]
fn nonsense_in_a_file_is_reported_with_its_line() {
    let folder = tempfile::tempdir().unwrap();
    for (line, says) in [
        ("crashs = 1", "did you mean crashes?"),
        ("crashes = -1", "a whole number from 0 to 100"),
        ("crashes = 1.5", "does not take this float"),
        ("crashes 1", "write each setting like"),
        ("VOTERS = 3", "duplicate key"),
        ("lease = 7", "give true or false"),
        ("cut = \"0-5\"", "there is no server n5"),
        ("quorum = 4", "there are only 3 voters"),
        ("[cluster]", "no setting is named"),
    ] {
        let path = file(folder.path(), format!("# Mine\r\nvoters = 3\r\n{line}\r\nterms = 1\r\n"));
        let text = refusal(&["check", "--file", &path]);
        assert!(text.contains("my.toml, line 3: ") && text.contains(says), "{line}: {text}");
    }
    assert!(refusal(&["check", "--file", &file(folder.path(), "")]).contains("has no settings"));
    assert!(refusal(&["check", "--file", &file(folder.path(), [0xC3])]).contains("not text"));
}

#[test]
fn nonsense_in_flags_is_refused_before_anything_runs() {
    for (line, says) in [
        ("--voters 8", "--voters: \"8\" is not possible: give a whole number from 1 to 7"),
        ("--voters 6 --learners 2", "this makes 8 servers"),
        ("--change 0,1,2", "are the members already"),
        ("--change 0,0", "name each server once"),
        ("--change 0,1+1", "either a voter or a learner"),
        ("--cutting heals", "no effect without cut"),
        ("--own-clocks", "no effect without lease"),
        ("--lease --skew 2", "needs an election-timeout of at least 5"),
        ("--lease-ticks 4", "at most the election timeout"),
        ("--voters 7 --lease --own-clocks", "cannot hold so many clocks"),
        ("--flaky 1 --lease", "time would disturb the leader"),
        ("--voters 2 --claim LeaseExclusive", "nothing in this cluster can break LeaseExclusive"),
        ("--only none", "nothing is left to check"),
        ("--quorum 2 --mutant HalfIsAQuorum", "quorums of their own"),
        ("--actors --snapshots 1", "but no snapshots"),
        ("--actors --simulate", "only --time-limit and --memory"),
        ("--all --voters 2", "apply to one cluster"),
        ("lease --crashes 1", "apply to one slice"),
        ("--seed 1", "--simulate"),
        ("--mutant HalfIsAQuorum", "need something to check"),
        ("--voters 2 --json - --export -", "takes one document"),
    ] {
        let text = refusal(&words(&format!("check {line}")));
        assert!(text.contains(says), "{line}: {text}");
    }
}

#[test]
fn flexible_quorums_are_safe_exactly_if_they_overlap() {
    let verdict = |quorums: &str| {
        let (code, report, _) = check(&format!("--voters 3 {quorums}"));
        (code, report["violated"].as_str().map(str::to_owned))
    };
    assert_eq!(verdict("--election-quorum 3 --commit-quorum 1"), (0, None));
    assert_eq!(verdict("--commit-quorum 1"), (12, Some("LeaderCompleteness".into())));
    assert_eq!(
        verdict("--election-quorum 1 --commit-quorum 3"),
        (12, Some("ElectionSafety".into()))
    );
    let claims = |line| check(line).1["claims"].clone();
    assert_eq!(claims("--terms 1 --quorum 2"), claims("--terms 1"), "2 of 3 is a majority");
}

#[test]
fn reductions_change_no_verdict_under_other_quorums() {
    for quorums in
        ["--quorum 1", "--commit-quorum 1 --late-messages 1", "--election-quorum 1 --lease --led"]
    {
        let plain = "--no-symmetry --no-drop-dead-messages --no-forget-votes";
        let [(_, with, _), (_, without, _)] =
            [check(quorums), check(&format!("{quorums} {plain}"))];
        assert!(with["steps"].is_u64() && with["states"] != without["states"], "{with}");
        assert_eq!(with["steps"], without["steps"], "{quorums}");
    }
}

#[test]
fn a_limit_names_the_steps_within_which_nothing_fails() {
    let broken = "--voters 4 --mutant HalfIsAQuorum --only ElectionSafety";
    let steps = check(broken).1["steps"].as_u64().unwrap();
    let (code, report, text) = check(&format!("{broken} --max-steps {}", steps - 1));
    assert!(has_no_violation(code, &text) && report["verdict"] == "BOUNDED", "{text}");
    assert_eq!(report["checked_steps"], steps - 1);
    assert_eq!(check(&format!("{broken} --max-steps {steps}")).0, 12);

    let folder = tempfile::tempdir().unwrap();
    let large = format!("--file {}", file(folder.path(), "voters = 5"));
    let (code, report, text) = check(&format!("{large} --max-states 2000"));
    let within = format!("no violation within {} steps", report["checked_steps"]);
    assert!(code == 3 && text.contains(&within), "{text}");
    let advice = &report["advice"][0];
    let states = |flag| {
        let line = format!("{large} {flag} --max-steps {}", advice["steps"]);
        check(&line).1["states"].as_f64().unwrap()
    };
    let factor = states("--terms 2") / states(advice["flag"].as_str().unwrap());
    assert!(factor > 1.5 && (factor - advice["factor"].as_f64().unwrap()).abs() < 1e-6, "{advice}");
}

#[test]
fn a_check_that_reaches_a_limit_never_passes() {
    if cfg!(target_os = "linux") {
        let outcome = ClusterCheck::new().memory_limit(1).run().unwrap();
        assert_eq!(outcome.details().1, Ending::Limit("memory"), "{outcome}");
    }
    for option in ["--time-limit 0", "--simulate --time-limit 0"] {
        let (code, report, _) = check(&format!("--voters 3 {option}"));
        assert_eq!((code, report["limit"].as_str()), (3, Some("time")), "{option}");
        assert!(report["checked_steps"].is_null(), "{report}");
    }
}

#[test]
fn a_simulation_repeats_with_any_threads_and_shortens_its_run() {
    let simulate = |more: &str| {
        let (code, mut report, text) = check(&format!("--voters 7 --quorum 3 --simulate {more}"));
        assert_eq!((code, report["violated"].take()), (12, "ElectionSafety".into()), "{text}");
        (report["runs"].take(), report["steps"].take(), text.lines().last().unwrap().to_owned())
    };
    let first = simulate("--only ElectionSafety --threads 1");
    assert_eq!(first, simulate("--only ElectionSafety --threads 4"));
    assert_ne!(first, simulate("--only ElectionSafety --seed 1"));
    // Each of two leaders needs a timeout, two pre-votes and two votes.
    assert_eq!(first.1, 10);
    let (code, report, text) =
        check("--voters 5 --crashes 1 --change 0,1,2 --lease --simulate --runs 5");
    assert!(has_no_violation(code, &text), "{text}");
    assert_eq!((&report["verdict"], &report["runs"]), (&"SIMULATED".into(), &5.into()));
}

#[test]
fn stateright_finds_the_same_states_in_a_cluster_of_your_own() {
    let line = "check --voters 2 --election-quorum 2 --commit-quorum 1 --stateright --json -";
    let report: Value = serde_json::from_slice(&quorate_model(&words(line)).stdout).unwrap();
    let ours = check("--voters 2 --election-quorum 2 --commit-quorum 1").1;
    assert_eq!(report["slices"][0]["search"], "stateright");
    assert_eq!(report["slices"][0]["unique_states"], ours["states"]);
}
