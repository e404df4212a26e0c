//! Stateright visits every state of each scenario, and finds a counterexample for each bug.

use quorate_actors::{BUGS, Bug, SCENARIOS, Scenario, model};
use stateright::{Checker, Expectation, HasDiscoveries, Model};

#[test]
fn every_property_holds_in_every_state_of_every_scenario() {
    for scenario in SCENARIOS {
        println!("{scenario}");
        let mut model = model(scenario, Bug::None);
        model.properties.retain(|property| {
            property.expectation == Expectation::Always
                || scenario.witnesses.contains(&property.name)
        });
        let checker = model.checker().finish_when(HasDiscoveries::AnyFailures).spawn_bfs().join();
        checker.assert_properties();
    }
}

#[test]
fn every_bug_has_a_counterexample() {
    for &(bug, scenario, broken) in BUGS {
        println!("{bug:?} in {scenario}");
        let model = model(Scenario::named(scenario).expect("the scenario exists"), bug);
        let all_fail = HasDiscoveries::AllOf(broken.iter().copied().collect());
        let checker = model.checker().finish_when(all_fail).spawn_bfs().join();
        for property in broken {
            checker.assert_any_discovery(property);
        }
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
        } else {
            assert!(needed.contains(&name), "no scenario has {name} among its witnesses");
        }
    }
    for name in needed {
        assert!(properties.iter().any(|it| it.name == *name), "there is no witness {name}");
    }
}
