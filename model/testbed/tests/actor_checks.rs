//! Checks the actor model itself: each planted bug has a counterexample, and no reduction hides one.

use quorate_actors::results::{Outcome, search};
use quorate_actors::{BUGS, Bug, STAKES, Scenario, model, symmetry};
use serde_json::Value;
use stateright::util::HashableHashSet;
use stateright::{Checker, HasDiscoveries, Model, Path};

fn named(name: &str) -> Scenario {
    Scenario::named(name).expect("the scenario exists")
}

fn look_for(property: &str, scenario: &str, bug: Bug) -> Outcome {
    search(model(named(scenario), bug), Some(property), 1, &|_| {})
}

/// Only asks Stateright, because a short run takes longer to find.
fn breaks(bug: Bug, property: &'static str, scenario: Scenario) -> bool {
    let checker = model(scenario, bug).checker().symmetry_fn(symmetry(&scenario));
    let checker = checker.finish_when(HasDiscoveries::AnyOf([property].into())).spawn_dfs();
    checker.join().discovery(property).is_some()
}

#[test]
fn every_bug_has_a_counterexample() {
    for &(bug, scenario, broken) in BUGS {
        for property in broken {
            let run = look_for(property, scenario, bug).run;
            let run = run.unwrap_or_else(|| panic!("{bug:?} keeps {property}"));
            assert!(!run.story.contains(property), "{bug:?} has no story: {}", run.story);
        }
    }
}

#[test]
fn a_property_holds_only_in_scenarios_where_its_own_bug_breaks_it() {
    let own_bugs: [(&str, &[Bug]); 8] = [
        ("ElectionSafety", &[Bug::VotesTwice]),
        ("QuorumIntersection", &[Bug::NoJointConsensus]),
        ("LeaseExclusive", &[Bug::LongLease]),
        ("NonDisruption", &[Bug::NoPreVote]),
        // The leader that lags may be a deposed one, or a new one.
        ("NoStaleRead", &[Bug::LongLease, Bug::LeaseBeforeOwnCommit]),
        ("CommitSurvives", &[Bug::IgnoresLogs]),
        ("StateMachineSafety", &[Bug::IgnoresLogs]),
        ("NoFatalError", &[Bug::IgnoresLogs]),
    ];
    assert_eq!(own_bugs.map(|(property, _)| property), STAKES.map(|(property, _)| property));

    let recorded: Value = serde_json::from_str(include_str!("../../actors.json")).expect("JSON");
    let mut unbroken = Vec::new();
    for scenario in recorded["scenarios"].as_array().expect("a list") {
        let name = scenario["name"].as_str().expect("a text");
        for (property, bugs) in own_bugs {
            let bugs = match (name, property) {
                // These have no rival.
                ("snapshot", "CommitSurvives") => &[Bug::DropsMatchingLog],
                ("gap", "CommitSurvives") => &[Bug::AcksBeforeDurable],
                // These have no lease.
                ("read" | "reread", "NoStaleRead") => &[Bug::ReadsUnconfirmed],
                // Only one server campaigns at a time.
                ("eight", "ElectionSafety") => &[Bug::NoJointConsensus],
                _ => bugs,
            };

            let is_cited = scenario["properties"][property] == "holds";
            if is_cited && !bugs.iter().any(|bug| breaks(*bug, property, named(name))) {
                unbroken.push(format!("{name} {bugs:?} {property}"));
            }
        }
    }
    assert!(unbroken.is_empty(), "these witnesses promise too much: {unbroken:#?}");
}

#[test]
fn the_scenarios_of_release_5_still_catch_their_bugs() {
    for (bug, scenario, property) in [
        (Bug::NoJointConsensus, "shrink", "ElectionSafety"),
        (Bug::NoPreVote, "shrink", "NonDisruption"),
        (Bug::LongLease, "shrink", "LeaseExclusive"),
        (Bug::ForgetsPromise, "restart", "LeaseExclusive"),
        (Bug::VotesTwice, "late", "ElectionSafety"),
        (Bug::ForgetsVote, "votes", "ElectionSafety"),
    ] {
        let outcome = look_for(property, scenario, bug);
        assert!(outcome.run.is_some(), "{bug:?} keeps {property} in {scenario}");
    }
}

#[test]
fn the_walks_find_bugs_without_a_scenario_and_shorten_their_runs() {
    for (bug, scenario, property) in [
        (Bug::NoJointConsensus, "race5", "QuorumIntersection"),
        (Bug::VotesTwice, "race3", "ElectionSafety"),
        (Bug::NoPreVote, "walk5", "NonDisruption"),
        (Bug::LeaseBeforeOwnCommit, "walk3", "NoStaleRead"),
        (Bug::IgnoresLogs, "race3", "CommitSurvives"),
    ] {
        let run = look_for(property, scenario, bug).run;
        let run = run.unwrap_or_else(|| panic!("{bug:?} keeps {property} in {scenario}"));
        let actions = run.path.into_actions();

        let model = model(named(scenario), bug);
        let holds = Model::property(&model, property).condition;
        for left_out in 0..actions.len() {
            let rest = [&actions[..left_out], &actions[left_out + 1..]].concat();
            let path = Path::from_actions(&model, model.init_states().remove(0), &rest);
            let states = path.map_or(Vec::new(), |path| path.into_states());

            let is_run = states.iter().all(|state| Model::within_boundary(&model, state));
            let breaks = states.iter().any(|state| !holds(&model, state));
            assert!(!(is_run && breaks), "{bug:?} does not need step {left_out}");
        }
    }
}

fn assert_loses_no_class_of_states(scenario: Scenario) {
    assert!(compare_with_plain_search(scenario) > 0, "{scenario}");
}

/// The search must reach each class of states that a search without symmetry reaches. Returns how
/// many states the symmetry saves.
fn compare_with_plain_search(scenario: Scenario) -> usize {
    let plain = model(scenario, Bug::None);
    let mut open = plain.init_states();
    let mut states = HashableHashSet::new();
    while let Some(state) = open.pop() {
        if Model::within_boundary(&plain, &state) && states.insert(state.clone()) {
            open.extend(plain.next_states(&state));
        }
    }

    let classes: HashableHashSet<_> = states.iter().map(symmetry(&scenario)).collect();
    assert_eq!(search(plain, None, 1, &|_| {}).states, classes.len(), "{scenario}");
    states.len() - classes.len()
}

#[test]
fn symmetry_loses_no_class_of_states() {
    assert_loses_no_class_of_states(named("elect"));
    // The leader chooses a successor here, so a rule could prefer a name.
    assert_loses_no_class_of_states(named("leave"));
}

#[test]
fn symmetry_loses_no_class_of_states_with_slow_disks_snapshots_or_reads() {
    for name in ["stall", "snapshot", "read"] {
        assert_loses_no_class_of_states(named(name));
    }

    // Each server has a part of its own here, so no two states may count as one.
    assert_eq!(compare_with_plain_search(named("unsynced")), 0);
}

#[test]
fn symmetry_loses_no_class_of_states_with_lost_disks_handovers_or_new_servers() {
    for name in ["wipe", "handover", "even", "add", "join", "reload"] {
        assert_loses_no_class_of_states(named(name));
    }
}

#[test]
#[ignore = "slow: .ci/long actor-scenarios"]
fn symmetry_loses_no_class_of_states_in_larger_scenarios() {
    for name in ["blackout", "command", "lease", "third", "remove", "twice", "five", "replace"] {
        assert_loses_no_class_of_states(named(name));
    }
}

#[test]
#[ignore = "slow: .ci/long actor-scenarios"]
fn symmetry_loses_no_class_of_states_with_rarer_steps() {
    for name in ["repeat", "gap", "swap", "demote", "install", "reread", "expire"] {
        assert_loses_no_class_of_states(named(name));
    }

    // Each server has a part of its own in these, and no crash or read is counted.
    for name in ["late", "eight", "transfer", "alone", "compact"] {
        assert_eq!(compare_with_plain_search(named(name)), 0, "{name}");
    }
}
