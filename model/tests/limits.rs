//! A result prints each limit of its cluster, with the flag that changes it.

use std::collections::BTreeSet;

use quorate_checker::slices::custom::SETTINGS;

use crate::common::{checked, has_no_violation};

const IN_CLUSTER_LINE: &str = "it is a number of the cluster, which the line `Cluster` prints";
const PROTOCOL: &str = "it chooses the protocol that is checked, and leaves out no run of it";
const WIDEST: &str = "its default has every run";
const REDUCTION: &str = "the line `Reductions` names it, and a guess leaves a doubt";

/// The settings that no limit names as long as they have their defaults, each with the reason.
const NOT_PRINTED: &[(&str, &str)] = &[
    ("voters", IN_CLUSTER_LINE),
    ("joiners", "a joiner takes part only after a change, and `--change` is printed"),
    ("led", WIDEST),
    ("quorum", PROTOCOL),
    ("election-quorum", PROTOCOL),
    ("commit-quorum", PROTOCOL),
    ("late-votes", WIDEST),
    ("cutting", "it needs `--cut`, which is printed"),
    ("lease-ticks", IN_CLUSTER_LINE),
    ("election-timeout", IN_CLUSTER_LINE),
    ("drift", IN_CLUSTER_LINE),
    ("skew", IN_CLUSTER_LINE),
    ("own-clocks", "the single clock has every run of separate clocks"),
    ("any-timer", "it adds only runs that no real timer has"),
    ("pre-vote", PROTOCOL),
    ("promise", PROTOCOL),
    ("check-quorum", PROTOCOL),
    ("node-settings", PROTOCOL),
    ("catch-up-lag", IN_CLUSTER_LINE),
    ("max-uncommitted", IN_CLUSTER_LINE),
    ("window", IN_CLUSTER_LINE),
    ("appends", WIDEST),
    ("only", "its default checks every claim"),
    ("skip", "its default checks every claim"),
    ("flaky", WIDEST),
    ("changed", "it needs `--flaky`, which is printed"),
    ("actors", "it chooses who searches, and the other limits still apply"),
    ("symmetry", REDUCTION),
    ("drop-dead-messages", REDUCTION),
    ("forget-votes", REDUCTION),
];

/// The settings that the limits of this check name.
fn limited_settings(flags: &str) -> BTreeSet<String> {
    let (code, report, text) = checked(flags);
    assert!(has_no_violation(code, &text), "{text}");

    let limits = report["cluster"]["limits"].as_array().unwrap();
    let setting_of = |limit: &serde_json::Value| {
        let flag = limit["flag"].as_str().unwrap();
        assert!(text.contains(&format!("{} {flag}", limit["text"].as_str().unwrap())), "{text}");

        let without_value = flag.split(' ').next().unwrap();
        without_value.trim_start_matches("--").trim_start_matches("no-").to_owned()
    };
    limits.iter().map(setting_of).collect()
}

#[test]
fn each_default_that_leaves_runs_out_is_printed() {
    // The limit of pending writes applies only before a crash.
    let mut printed = limited_settings("--voters 2 --max-steps 1");
    printed.extend(limited_settings("--voters 2 --max-steps 1 --crashes 1"));

    let is_excused = |name: &str| NOT_PRINTED.iter().any(|(excused, _)| *excused == name);
    let names = SETTINGS.iter().map(|row| row.name);
    let others: BTreeSet<_> = names.filter(|name| !is_excused(name)).map(str::to_owned).collect();
    assert_eq!(printed, others, "print the limit in `scope.rs`, or give the reason here");

    for (name, reason) in NOT_PRINTED {
        assert!(SETTINGS.iter().any(|row| row.name == *name), "{name} is no setting: {reason}");
    }
}

#[test]
fn a_limit_that_its_flag_has_lifted_is_not_printed() {
    for (setting, flags) in [
        ("heartbeats", "--heartbeats"),
        ("campaigns", "--campaigns"),
        ("learners", "--learners 1"),
        ("cut", "--cut 0:1 --skip progress"),
        ("wipe", "--wipe 1 --change 0,2 --skip progress"),
        ("instant-writes", "--no-instant-writes"),
        ("entries", "--no-appends"),
    ] {
        let printed = limited_settings(&format!("--voters 2 --max-steps 1 {flags}"));
        assert!(!printed.contains(setting), "{flags}: {printed:?}");
    }
}

#[test]
fn a_pass_names_the_limit_on_requests_that_hides_a_violation() {
    let cluster = "--led --terms 4 --no-pre-vote --no-promise --no-check-quorum --no-node-settings \
                   --window 0 --skip progress --mutant CommitsOldTerms";

    let printed = limited_settings(cluster);
    for setting in ["entries", "heartbeats", "campaigns"] {
        assert!(printed.contains(setting), "{setting}: {printed:?}");
    }

    let (code, report, text) = checked(&format!("{cluster} --entries 1"));
    assert!(code == 12 && report["cluster"]["steps"] == 7, "{text}");
}
