//! The model can fail: each property has a counterexample.
//!
//! The longer tests of the model itself are in `model/testbed/tests`.

use quorate_actors::results::steps;
use quorate_actors::search::{Outcome, Verdict, search};
use quorate_actors::{
    BUGS, Bug, DEEP, Invariant, PROPERTIES, REFINES, SCENARIOS, Scenario, model, model_for,
    property_names,
};
use stateright::Expectation;

fn named(name: &str) -> Scenario {
    Scenario::named(name).expect("the scenario exists")
}

fn look_for(property: &str, scenario: &str, bug: Bug) -> Outcome {
    search(model_for(named(scenario), bug, Some(property)), Some(property), 1, &|_| {})
}

#[test]
fn every_property_has_a_counterexample() {
    let bugs = [
        ("ElectionSafety", "elect", Bug::VotesTwice),
        ("QuorumIntersection", "replace", Bug::NoJointConsensus),
        ("LeaseExclusive", "lease", Bug::LongLease),
        ("NonDisruption", "lease", Bug::NoPreVote),
        ("NoStaleRead", "leave", Bug::LeaseBeforeOwnCommit),
        ("CommitSurvives", "unsynced", Bug::AcksBeforeDurable),
        ("StateMachineSafety", "command", Bug::IgnoresLogs),
        ("NoFatalError", "command", Bug::IgnoresLogs),
        ("Refines", "elect", Bug::VotesTwice),
    ];
    assert!(bugs.iter().map(|(property, ..)| *property).eq(property_names()));

    for (property, scenario, bug) in bugs {
        let outcome = look_for(property, scenario, bug);
        assert!(outcome.says(property, Verdict::Violated), "{bug:?} keeps {property}");
        assert_eq!(outcome.run.map(|run| run.property), Some(property));
    }
}

#[test]
fn the_monitor_runs_unless_a_bug_or_another_property_asks_for_harm() {
    for (bug, wanted, runs) in [
        (Bug::None, None, true),
        (Bug::None, Some(REFINES), true),
        (Bug::VotesTwice, Some(REFINES), true),
        (Bug::VotesTwice, None, false),
        (Bug::None, Some("ElectionSafety"), false),
        (Bug::None, Some("LeaderChanged"), false),
    ] {
        let model = model_for(named("elect"), bug, wanted);
        let has_refines = model.properties.iter().any(|it| it.name == REFINES);
        assert_eq!((model.cfg.is_monitored, has_refines), (runs, runs), "{bug:?} {wanted:?}");
    }
}

#[test]
fn the_monitor_finds_a_wrong_step_whose_harm_lies_beyond_the_bounds() {
    // The harm needs a crash.
    let scenario = Scenario { crashes: Some(0), witnesses: &[], ..named("elect") };
    let check = |wanted| search(model_for(scenario, Bug::ForgetsVote, wanted), wanted, 1, &|_| {});

    let without = check(None);
    assert!(without.is_complete() && without.says(REFINES, Verdict::Unchecked));
    assert!(check(Some(REFINES)).says(REFINES, Verdict::Violated));
}

#[test]
fn only_a_committed_change_of_the_voters_counts_as_completed() {
    // Two of these servers begin without any voters.
    let run =
        look_for("ChangeCompleted", "walk5", Bug::None).run.expect("a walk changes the voters");

    let steps = steps(&named("walk5"), &run);
    assert!(steps.iter().any(|step| step.contains("is asked to change the voters")), "{steps:#?}");
    assert!(steps[steps.len() - 1].contains("commits entry"), "{steps:#?}");
}

#[test]
fn the_seed_decides_the_walks() {
    let short = Scenario { steps: 5_000, ..named("walk5") };
    let walks = [1, 1, 2, 3].map(|seed| search(model(short, Bug::None), None, seed, &|_| {}));
    assert!(walks[0].verdicts.iter().all(|(_, verdict)| *verdict != Verdict::Holds));

    let counts = walks.map(|it| (it.walks, it.states));
    assert_eq!(counts[0], counts[1]);
    assert!(counts[2] != counts[0] || counts[3] != counts[0], "{counts:?}");
}

#[test]
fn a_node_accepts_the_settings_of_every_scenario() {
    for scenario in Scenario::all() {
        for id in scenario.servers.ids() {
            assert_eq!(scenario.params_of(id).validate(), Ok(()), "{scenario}");
        }
    }
}

#[test]
fn every_property_is_put_to_the_test() {
    let properties = model(SCENARIOS[0], Bug::None).properties;
    let rows = BUGS.iter().filter(|(_, name, _)| SCENARIOS.iter().any(|it| it.name == *name));
    let broken = Vec::from_iter(rows.flat_map(|(_, _, broken)| *broken));
    let needed = Vec::from_iter(SCENARIOS.iter().flat_map(|scenario| scenario.witnesses));

    // Refines needs no witness, and nearly every bug breaks it.
    let (claimed, users): (Vec<_>, Vec<_>) = PROPERTIES.iter().partition(|it| it.is_claimed());
    for Invariant { name, witnesses, .. } in claimed.iter().filter(|it| it.name != REFINES) {
        assert!(broken.contains(&name), "add {name} to a row of BUGS with a default scenario");
        assert!(!witnesses.is_empty(), "{name} has no witness");
    }

    for witness in properties.iter().filter(|it| it.expectation == Expectation::Sometimes) {
        let name = &witness.name;
        let is_users = users.iter().flat_map(|it| it.witnesses).any(|(own, _)| own == name);
        assert!(is_users || needed.contains(&name), "no default scenario needs the witness {name}");
    }

    for name in Scenario::all().flat_map(|it| it.witnesses) {
        assert!(properties.iter().any(|it| it.name == *name), "there is no witness {name}");
    }
}

#[test]
fn a_deep_scenario_differs_from_a_default_one_only_in_its_second_message() {
    for deep in DEEP {
        let usual = SCENARIOS.iter().find(|it| it.name == deep.name).expect("a default scenario");

        assert_eq!((deep.in_flight, deep.witnesses), (2, usual.witnesses));
        assert_eq!(Scenario { in_flight: 1, ..*deep }.to_string(), usual.to_string());
    }
}
