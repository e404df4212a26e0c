//! No setting is ignored: in each mode of `check`, it takes effect, or a refusal names it.

use quorate_checker::ClusterCheck;
use quorate_checker::slices::custom::SETTINGS;

use crate::common::checked;

const TINY: &str = "--voters 2 --terms 1";
const LED: &str = "--voters 2 --led --terms 1";
const WRITES: &str = "--voters 2 --led --terms 1 --commands 2";
const TIMED: &str = "--voters 2 --led --lease";

/// Each setting as a flag, with a cluster in which it matters.
const CASES: [(&str, &str); 47] = [
    ("--terms 1", "--voters 1"),
    (TINY, "--learners 1"),
    (TINY, "--joiners 1"),
    (TINY, "--led"),
    ("--led --terms 1 --commands 1", "--quorum 3"),
    ("--voters 2 --terms 1 --only ElectionSafety", "--election-quorum 1"),
    (WRITES, "--commit-quorum 1"),
    ("--voters 2 --led", "--terms 1"),
    (LED, "--crashes 1"),
    (LED, "--commands 1"),
    (LED, "--reads 1"),
    (LED, "--transfers 1"),
    (LED, "--snapshots 1"),
    (LED, "--change 0"),
    ("--led --terms 1", "--wipe 1"),
    ("--flaky 2", "--campaigns"),
    (LED, "--late-messages 2"),
    ("--voters 2 --terms 1 --late-messages 1", "--no-late-votes"),
    ("--led --terms 1 --commands 1", "--cut 0-1"),
    ("--led --terms 1 --cut 0-1", "--cutting heals"),
    (LED, "--lease"),
    (TIMED, "--lease-ticks 1"),
    (TIMED, "--election-timeout 4"),
    (TIMED, "--drift 2"),
    ("--voters 2 --led --lease --own-clocks", "--skew 1"),
    ("--voters 2 --led --lease --no-any-timer", "--own-clocks"),
    (TIMED, "--any-timer"),
    (TINY, "--no-pre-vote"),
    (TINY, "--no-promise"),
    (TINY, "--no-check-quorum"),
    ("--voters 1 --led --terms 1 --commands 2 --change 0,1", "--no-node-settings"),
    ("--voters 1 --led --terms 1 --commands 2 --change 0,1", "--catch-up-lag 2"),
    (WRITES, "--max-uncommitted 1"),
    (WRITES, "--window 1"),
    (WRITES, "--entries 1"),
    ("--voters 2 --terms 1 --skip progress", "--no-appends"),
    ("--voters 2 --led --terms 1 --commands 2 --late-messages 1", "--heartbeats"),
    ("--voters 2 --led --terms 1 --commands 2 --crashes 1", "--pending-writes 2"),
    (TINY, "--no-instant-writes"),
    (TINY, "--only ElectionSafety"),
    (TINY, "--skip ElectionSafety"),
    ("--voters 2", "--flaky 1"),
    ("--flaky 2 --commands 1", "--changed 0,1"),
    (TINY, "--actors"),
    (TINY, "--no-symmetry"),
    ("--voters 2 --terms 1 --late-messages 1 --no-check-quorum", "--no-drop-dead-messages"),
    ("--voters 2", "--no-forget-votes"),
];

/// The states and the claims of a check, or `None` if a refusal names the setting.
fn found(line: &str, name: &str) -> Option<String> {
    let (code, report, text) = checked(&format!("{line} --threads 1"));
    if code == 2 {
        assert!(
            text.contains(name.trim_end_matches('s')) || text.contains("actors"),
            "{line}: {text}"
        );
        return None;
    }
    let (own, row) = (&report["cluster"], &report["slices"][0]);
    let claims = own["claims"].as_array().or(row["claims"].as_array()).expect(&text).len();
    Some(format!("{} {} {} {claims}", own["states"], row["unique_states"], row["generated_states"]))
}

#[test]
fn each_setting_changes_the_search_or_is_refused_by_name() {
    let folder = tempfile::tempdir().unwrap();
    for (row, (cluster, flag)) in SETTINGS.iter().zip(CASES) {
        assert!(flag.contains(row.name), "{flag} is not {}", row.name);
        let value = flag
            .split_once(' ')
            .map_or((!flag.contains("--no-")).to_string(), |(_, it)| format!("{it:?}"));
        let file = folder.path().join(row.name);
        std::fs::write(&file, format!("{} = {value}", row.name)).unwrap();
        let by_flag = found(&format!("{cluster} {flag}"), row.name);
        assert!(by_flag.is_some() && by_flag != found(cluster, row.name), "{flag}");
        assert_eq!(
            by_flag,
            found(&format!("{cluster} --file {}", file.display()), row.name),
            "{flag}"
        );
        for mode in ["--stateright", "--actors"].into_iter().filter(|mode| *mode != flag) {
            // The actors have these by default.
            let flag = if mode == "--actors" && ["own-clocks", "any-timer"].contains(&row.name) {
                flag.replace("--", "--no-")
            } else {
                flag.to_owned()
            };
            let with = found(&format!("{cluster} {flag} {mode}"), row.name);
            assert!(
                with.is_none() || with != found(&format!("{cluster} {mode}"), row.name),
                "{flag} {mode}"
            );
        }
        // Random runs have no count of states to compare.
        let simulated = |flag| {
            let (code, report, _) =
                checked(&format!("{cluster} {flag} --simulate --runs 1 --time-limit 0"));
            (code == 2, report["cluster"]["bounds"].clone(), report["cluster"]["claims"].clone())
        };
        let is_off = ["symmetry", "forget-votes"].contains(&row.name);
        assert_eq!(simulated(flag) == simulated(""), is_off, "{flag}");
        for mode in ["one-server", "links", "--all"] {
            let (code, _, text) = checked(&format!("{mode} {flag}"));
            assert!(code == 2 && text.contains(row.name), "{mode} {flag}: {text}");
        }
    }
    assert_eq!(CASES.len(), SETTINGS.len());
}

#[test]
fn a_flag_wins_over_each_key_that_would_overrule_it() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("my.toml");
    let text = "terms = 1\nelection-quorum = 3\ncommit-quorum = 1\nskip = [\"ElectionSafety\"]";
    std::fs::write(&file, text).unwrap();
    let line = format!("--file {} --quorum 1 --only ElectionSafety,LogMatching", file.display());
    let (code, report, text) = checked(&line);
    assert_eq!((code, &report["cluster"]["violated"]), (12, &"ElectionSafety".into()), "{text}");
}

#[test]
fn an_option_without_effect_is_refused_by_name() {
    for (line, name) in [
        ("links --mutant HalfIsAQuorum", "--mutant"),
        ("links --max-states 5", "--max-states"),
        ("--actors --max-steps 5", "--max-steps"),
    ] {
        let (code, _, text) = checked(line);
        assert!(code == 2 && text.contains(name), "{line}: {text}");
    }
    for line in ["links --time-limit 0", "--time-limit 0"] {
        assert_eq!(checked(line).0, 3, "{line}");
    }
}

#[test]
fn a_leader_that_may_rightly_go_gets_a_note() {
    for (line, expected, note) in [
        ("--flaky 1,2", 12, "--flaky names a majority"),
        ("--flaky 1,2 --terms 1", 3, "--flaky names a majority"),
        ("--flaky 2 --transfers 1", 12, "--transfers ends"),
        ("--flaky 2 --change 1,2", 12, "--change ends"),
    ] {
        let (code, _, text) = checked(line);
        assert!(code == expected && text.contains(&format!("Note: {note}")), "{line}: {text}");
    }
    // The second line has no flaky servers, and its majority may elect.
    for line in ["--flaky 2", "--led --cut 0-1,0-2"] {
        let (code, _, text) = checked(line);
        assert!(code == 0 && !text.contains("Note:"), "{line}: {text}");
    }
}

#[test]
fn the_builder_refuses_a_setting_without_effect() {
    let two = || ClusterCheck::new().voters(2);
    let check = two().set("quorum", 2).set("election-quorum", 2).set("commit-quorum", 1);
    assert_eq!(check.run().unwrap_err().setting(), "quorum");
    assert_eq!(two().set("late-votes", false).actor_model().unwrap_err().setting(), "late-votes");
}
