//! Checks the actor model itself: each planted bug has a counterexample, and no reduction hides one.

#[expect(dead_code, reason = "only `actor_mutants` reads tables")]
mod pages;

use std::collections::HashSet;

use pages::{README, figures_beside};
use quorate_actors::search::{Outcome, search};
use quorate_actors::{
    BUGS, Bug, Invariant, PROPERTIES, REFINES, RaftModel, SCENARIOS, Scenario, SmallModel, model,
    model_for, property_names, uses_symmetry,
};
use serde_json::Value;
use stateright::{Checker, Model, Path};

fn named(name: &str) -> Scenario {
    Scenario::named(name).expect("the scenario exists")
}

fn recorded() -> Value {
    serde_json::from_str(include_str!("../../actors.json")).expect("JSON")
}

fn look_for(property: &str, scenario: &str, bug: Bug) -> Outcome {
    search(model_for(named(scenario), bug, Some(property)), Some(property), 1, &|_| {})
}

/// Whether one of these properties fails. Only asks Stateright, because a short run takes longer to find.
fn fails(mut model: RaftModel, properties: &[&str]) -> bool {
    model.properties.retain(|it| properties.contains(&it.name));
    !SmallModel::new(model).checker().spawn_dfs().join().discoveries().is_empty()
}

fn breaks(bug: Bug, property: &'static str, scenario: Scenario) -> bool {
    fails(model_for(scenario, bug, Some(property)), &[property])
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
fn every_broken_rule_also_breaks_refines() {
    // Without pre-vote, the protocol follows the proof of another setting.
    for &(bug, scenario, _) in BUGS.iter().filter(|(bug, ..)| *bug != Bug::NoPreVote) {
        assert!(breaks(bug, REFINES, named(scenario)), "{bug:?} in {scenario}");
    }
}

#[test]
fn the_readme_counts_the_scenarios_with_further_limits() {
    let led = SCENARIOS.iter().filter(|it| it.led).count();
    let limited = SCENARIOS.iter().filter_map(|it| it.max_candidates.or(it.max_pre_candidates));

    assert_eq!(figures_beside(README, ".ci/long actor-scenarios"), [led, limited.count()]);
}

#[test]
fn the_front_page_has_the_ranges_of_the_bounds() {
    let bounds: [fn(&Scenario) -> usize; 3] =
        [|it| it.servers.ids().count(), |it| it.max_term.0 as usize, |it| it.in_flight];

    let mut ranges = Vec::new();
    for bound in bounds {
        ranges.extend(SCENARIOS.iter().map(bound).min());
        ranges.extend(SCENARIOS.iter().map(bound).max());
    }

    let mut lines = include_str!("../../../README.md").lines();
    let row = lines.find(|line| line.contains("#the-scenarios")).expect("the table has that row");
    assert_eq!(figures_beside(row, "#the-scenarios"), ranges);
}

/// Each bug, and default scenarios in which it does harm.
const HARMFUL: &[(Bug, &str)] = &[
    (Bug::VotesTwice, "elect repeat even"),
    (Bug::CountsOldVotes, "late"),
    (Bug::AnswersForTheLost, "wipe"),
    (Bug::GrantsBeforeDurable, "handover stall"),
    (Bug::ForgetsVote, "blackout join"),
    (Bug::IgnoresLogs, "command"),
    (Bug::CommitsOldTerms, "eight"),
    (Bug::LongLease, "lease expire mixed misled"),
    (Bug::NoPreVote, "third evict failover relet"),
    (Bug::LeaseAfterAbort, "transfer"),
    (Bug::LeaseBeforeOwnCommit, "leave"),
    (Bug::NoJointConsensus, "remove replace add swap demote compact reload narrow"),
    (Bug::AcksBeforeDurable, "unsynced gap"),
    (Bug::CountsOwnVoteAtOnce, "alone"),
    (Bug::DropsMatchingLog, "snapshot"),
    (Bug::TakesTermOfSnapshot, "install"),
    (Bug::ReadsUnconfirmed, "read reread"),
    (Bug::ForgetsPromise, "promise"),
];

#[test]
fn a_bug_does_harm_in_each_default_scenario() {
    let mut harmless = Vec::new();
    for scenario in SCENARIOS {
        let row = HARMFUL.iter().find(|(_, names)| names.split(' ').any(|it| it == scenario.name));
        let (bug, _) = row.unwrap_or_else(|| panic!("add {} to HARMFUL", scenario.name));

        if !fails(model(scenario, *bug), &Vec::from_iter(property_names())) {
            harmless.push(format!("{} {bug:?}", scenario.name));
        }
    }
    assert!(harmless.is_empty(), "{harmless:#?}");
}

#[test]
fn a_property_holds_only_in_scenarios_where_its_own_bug_breaks_it() {
    let recorded = recorded();
    let mut unbroken = Vec::new();
    for scenario in recorded["scenarios"].as_array().expect("a list") {
        let name = scenario["name"].as_str().expect("a text");

        // `model/actors/suite/any_network.rs` plants the bugs of these.
        if named(name).is_any_network {
            continue;
        }

        for &Invariant { name: property, bugs, .. } in
            PROPERTIES.iter().filter(|it| it.is_claimed())
        {
            let bugs = match (name, property) {
                // These have no rival.
                ("snapshot", "CommitSurvives") => &[Bug::DropsMatchingLog],
                ("gap", "CommitSurvives") => &[Bug::AcksBeforeDurable],
                // These have no lease.
                ("read" | "reread", "NoStaleRead") => &[Bug::ReadsUnconfirmed],
                // Its clocks stop before a lease ends. `model/actors/suite/failover.rs` breaks that lease.
                ("relet", "LeaseExclusive") => continue,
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
        (Bug::ForgetsVote, "elect", "ElectionSafety"),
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
    let small = SmallModel::new(plain.clone()).with_symmetry(false);
    let mut open = small.init_states();
    let mut states = HashSet::new();
    while let Some(state) = open.pop() {
        if states.insert(state.clone()) {
            open.extend(small.next_states(&state));
        }
    }

    let classes: HashSet<_> = states.iter().map(|it| small.class(it)).collect();

    // A user's record in `PROPERTIES` turns the symmetry off.
    let expected = if uses_symmetry(&plain) { classes.len() } else { states.len() };
    assert_eq!(search(plain, None, 1, &|_| {}).states, expected, "{scenario}");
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
    for name in ["wipe", "late", "handover", "even", "add", "join", "reload"] {
        assert_loses_no_class_of_states(named(name));
    }
}

#[test]
fn symmetry_loses_no_class_of_states_in_generated_scenarios() {
    // The servers that swap names join, stay, are removed, or become learners.
    for name in [
        "change-plain-0-to-123",
        "change-plain-0123-to-123",
        "change-plain-01234-to-1",
        "change-plain-0-to-01234",
        "change-plain-012-to-34",
        "change-rivals-012-to-0",
        "change-handover-0-to-12",
        "change-crash-012-to-0-demote",
    ] {
        assert_loses_no_class_of_states(named(name));
    }

    // n1 and n2 begin alike, but a request may name just one of them.
    assert_eq!(compare_with_plain_search(named("change-twice-0-of-012")), 0);
}

#[test]
#[ignore = "slow: .ci/long actor-scenarios"]
fn symmetry_loses_no_class_of_states_in_larger_scenarios() {
    for name in ["blackout", "command", "lease", "third", "remove", "twice", "five", "replace"] {
        assert_loses_no_class_of_states(named(name));
    }
    assert_loses_no_class_of_states(named("change-duel-012-to-3"));
}

#[test]
#[ignore = "slow: .ci/long actor-scenarios"]
fn symmetry_loses_no_class_of_states_with_rarer_steps() {
    for name in
        ["repeat", "gap", "swap", "demote", "install", "reread", "expire", "promise", "narrow"]
    {
        assert_loses_no_class_of_states(named(name));
    }

    // Each server has a part of its own in these, and no crash or read is counted.
    for name in ["eight", "transfer", "alone", "compact", "evict", "mixed"] {
        assert_eq!(compare_with_plain_search(named(name)), 0, "{name}");
    }
}
