//! Stateright visits every state of each scenario, and finds a counterexample for each bug.

use quorate_actors::results::{Outcome, Verdict, search, shortest};
use quorate_actors::{BUGS, Bug, SCENARIOS, STAKES, Scenario, WALKS, model};
use serde_json::Value;
use stateright::{Checker, Expectation, HasDiscoveries, Model};

const OUTDATED: &str = "Run: cargo run -p quorate-actors -- --json > model/actors.json";

/// What `quorate-model claims` reports of this scenario.
fn recorded(kind: &str, name: &str) -> Value {
    let all: Value = serde_json::from_str(include_str!("../../actors.json")).expect(OUTDATED);
    let mut rows = all[kind].as_array().into_iter().flatten();
    rows.find(|it| it["name"] == name).expect(OUTDATED).clone()
}

fn named(name: &str) -> Scenario {
    Scenario::named(name).expect("the scenario exists")
}

fn walk(scenario: Scenario, bug: Bug, wanted: Option<&str>, seed: u64) -> Outcome {
    search(model(scenario, bug), wanted, seed, &|_| {})
}

#[test]
fn every_property_holds_in_every_state_of_every_scenario() {
    for scenario in SCENARIOS {
        println!("{scenario}");
        let checker = model(scenario, Bug::None).checker();
        let checker = checker.finish_when(HasDiscoveries::AnyFailures).spawn_dfs().join();
        for (property, _) in STAKES {
            checker.assert_no_discovery(property);
        }
        for witness in scenario.witnesses {
            checker.assert_any_discovery(witness);
        }

        let recorded = recorded("scenarios", scenario.name);
        assert_eq!(recorded["states"], checker.unique_state_count(), "{OUTDATED}");
        for (property, witness) in STAKES {
            let verdict = if checker.discovery(witness).is_some() { "holds" } else { "n/a" };
            assert_eq!(recorded["properties"][property], verdict, "{OUTDATED}");
        }
    }
}

#[test]
fn no_random_walk_breaks_a_property() {
    for scenario in WALKS {
        let outcome = walk(scenario, Bug::None, None, 1);
        assert_eq!(outcome.run.map(|run| run.story), None, "{scenario}");
        for witness in scenario.witnesses {
            assert!(outcome.verdicts.contains(&(witness, Verdict::Seen)), "{witness}: {scenario}");
        }
        assert!(outcome.verdicts.iter().all(|(_, verdict)| *verdict != Verdict::Holds));
        assert_eq!(recorded("walks", scenario.name)["walks"], outcome.walks, "{OUTDATED}");
    }
}

#[test]
fn every_bug_has_a_counterexample() {
    for &(bug, scenario, broken) in BUGS {
        for property in broken {
            let outcome = shortest(model(named(scenario), bug), Some(property), &|_| {});
            let run = outcome.run.unwrap_or_else(|| panic!("{bug:?} keeps {property}"));
            assert!(!run.story.contains(property), "{bug:?} has no story: {}", run.story);
        }
    }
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
        let outcome = shortest(model(named(scenario), bug), Some(property), &|_| {});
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
    ] {
        let run = walk(named(scenario), bug, Some(property), 1).run;
        let run = run.unwrap_or_else(|| panic!("{bug:?} keeps {property} in {scenario}"));
        let actions = run.path.into_actions();
        let model = model(named(scenario), bug);
        let holds = Model::property(&model, property).condition;
        for left_out in 0..actions.len() {
            let rest = [&actions[..left_out], &actions[left_out + 1..]].concat();
            let path = stateright::Path::from_actions(&model, model.init_states().remove(0), &rest);
            let states = path.map_or(Vec::new(), |path| path.into_states());
            let is_run = states.iter().all(|state| Model::within_boundary(&model, state));
            let breaks = states.iter().any(|state| !holds(&model, state));
            assert!(!(is_run && breaks), "{bug:?} does not need step {left_out}");
        }
    }
}

#[test]
fn the_seed_decides_the_walks() {
    let short = Scenario { steps: 5_000, ..named("walk5") };
    let walks = [1, 1, 2, 3].map(|seed| walk(short, Bug::None, None, seed));
    let counts = walks.map(|it| (it.walks, it.states));
    assert_eq!(counts[0], counts[1]);
    assert!(counts[2] != counts[0] || counts[3] != counts[0], "{counts:?}");
}

#[test]
fn a_node_accepts_the_settings_of_every_scenario() {
    for scenario in Scenario::all() {
        assert_eq!(scenario.params.validate(), Ok(()), "{scenario}");
    }
}

#[test]
fn every_property_is_put_to_the_test() {
    let properties = model(SCENARIOS[0], Bug::None).properties;
    let broken = Vec::from_iter(BUGS.iter().flat_map(|(_, _, broken)| *broken));
    let needed = Vec::from_iter(SCENARIOS.iter().flat_map(|scenario| scenario.witnesses));
    for property in &properties {
        let name = &property.name;
        if property.expectation == Expectation::Always {
            assert!(broken.contains(&name), "no bug breaks {name}: add it to a row of BUGS");
            assert!(STAKES.iter().any(|it| it.0 == *name), "{name} has no witness in STAKES");
        } else {
            assert!(needed.contains(&name), "no default scenario has {name} among its witnesses");
        }
    }
    let stakes = STAKES.iter().map(|(_, witness)| witness);
    for name in Scenario::all().flat_map(|it| it.witnesses).chain(stakes) {
        assert!(properties.iter().any(|it| it.name == *name), "there is no witness {name}");
    }
}
