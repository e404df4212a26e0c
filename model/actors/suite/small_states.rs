//! Checks that `SmallModel` reaches exactly the states of the plain model, which has no table of steps.

use std::collections::HashSet;

use quorate_actors::{Bug, Group, RaftModel, Scenario, SmallModel, State, model};
use quorate_spec::{NodeId, Term};
use stateright::util::HashableHashSet;
use stateright::{Checker, Model};

fn named(name: &str) -> Scenario {
    Scenario::named(name).expect(name)
}

fn group(numbers: &[u64]) -> Group {
    Group::of(numbers.iter().copied().map(NodeId))
}

/// The model without a user's properties, which may be false in these scenarios.
fn unjudged(scenario: Scenario) -> RaftModel {
    let mut model = model(scenario, Bug::None);
    model.properties.clear();
    model
}

/// In each state, both models must offer the same steps to the same states, in the same order.
/// Returns the number of states, and of their classes.
fn compare_steps(scenario: Scenario) -> (usize, usize) {
    let plain = unjudged(scenario);
    let small = SmallModel::new(plain.clone()).with_symmetry(false);
    let whole = |state: &_| small.read(state, |_, state| State::clone(state));

    let mut open = small.init_states();
    assert!(whole(&open[0]) == plain.init_states()[0]);

    let mut seen = HashableHashSet::new();
    let mut classes = HashSet::new();
    while let Some(state) = open.pop() {
        if !seen.insert(state.clone()) {
            continue;
        }
        classes.insert(small.class(&state));

        let mut expected = plain.next_steps(&whole(&state));
        expected.retain(|(_, next)| Model::within_boundary(&plain, next));

        let steps = small.next_steps(&state);
        let found = steps.iter().map(|(turn, next)| (small.action(*turn), whole(next)));
        assert!(found.eq(expected), "{scenario}");
        open.extend(steps.into_iter().map(|(_, next)| next));
    }
    (seen.len(), classes.len())
}

fn reduced_states(scenario: Scenario, threads: usize) -> usize {
    let small = SmallModel::new(unjudged(scenario)).with_symmetry(true);
    small.checker().threads(threads).spawn_dfs().join().unique_state_count()
}

#[test]
fn both_models_take_the_same_steps() {
    let pair = named("change-plain-01-to-0");

    for scenario in [
        named("wipe"),
        named("reload"),
        named("change-plain-012-to-0"),
        named("change-read-01-to-0"),
        named("change-lease-01-to-0"),
        named("change-stall-01-to-0"),
        Scenario { in_flight: 2, is_lossy: true, ..pair },
        Scenario { in_flight: 2, is_lossy: true, duplicates: true, ..pair },
    ] {
        let (states, _) = compare_steps(scenario);
        assert!(states > 50, "only {states} states in {scenario}");
    }
}

#[test]
fn the_reduction_renames_any_like_servers_and_loses_no_class() {
    let election = Scenario { max_term: Term(1), in_flight: 1, ..named("late") };
    let four = group(&[0, 1, 2, 3]);

    // An average class must have more states than the number beside its scenario.
    for (scenario, least_saving) in [
        // The first two servers are alike.
        (election, 1),
        // n0 and n2 are alike, and so are n1 and n3.
        (
            Scenario {
                servers: four,
                voters: four,
                may_campaign: Some(group(&[0, 2])),
                ..election
            },
            2,
        ),
        // Four servers are alike.
        (
            Scenario {
                voters: named("repeat").voters,
                servers: named("repeat").servers,
                may_campaign: Some(group(&[0])),
                ..election
            },
            6,
        ),
    ] {
        let (states, classes) = compare_steps(scenario);
        assert!(
            states > least_saving * classes,
            "{states} states in {classes} classes: {scenario}"
        );

        for threads in [1, 4] {
            assert_eq!(reduced_states(scenario, threads), classes, "{scenario}");
        }
    }
}
