//! Each vetted condition meets the demands of the symmetry reduction, and reads no more than its record says.

use std::collections::{HashMap, HashSet};
use std::hash::Hash;

use quorate_actors::search::{Outline, vetted_reads};
use quorate_actors::{Bug, Scenario, SmallModel, SmallState, State, model};
use quorate_symbolic::Reads;
use stateright::Model;

fn named(name: &str) -> Scenario {
    Scenario::named(name).expect("the scenario exists")
}

fn with_lease() -> Scenario {
    Scenario { crashes: Some(0), max_candidates: Some(1), ..named("restart") }
}

/// Each chosen condition must be equally true in all states that have one `key`.
fn assert_key_decides<K: Eq + Hash>(
    scenario: Scenario,
    is_chosen: fn(&str) -> bool,
    key: fn(&SmallModel, &SmallState) -> K,
) {
    let mut model = model(Scenario { is_monitored: false, ..scenario }, Bug::None);
    model.properties.retain(|it| is_chosen(it.name));
    assert!(!model.properties.is_empty());

    let small = SmallModel::new(model).with_symmetry(false);
    let mut answers = HashMap::new();
    let mut seen = HashSet::new();
    let mut open = small.init_states();

    while let Some(state) = open.pop() {
        if !seen.insert(state.clone()) {
            continue;
        }

        let names = small.read(&state, |model, state| {
            let true_ones = model.properties.iter().filter(|it| (it.condition)(model, state));
            Vec::from_iter(true_ones.map(|it| it.name))
        });
        assert_eq!(*answers.entry(key(&small, &state)).or_insert_with(|| names.clone()), names);

        open.extend(small.next_states(&state));
    }
    assert!(answers.len() < seen.len(), "{scenario}");
}

#[test]
fn each_vetted_condition_is_equally_true_in_all_states_of_one_class() {
    for scenario in [named("wipe"), named("reload"), named("add"), with_lease()] {
        assert_key_decides(
            scenario,
            |name| vetted_reads(name) != Reads::Everything,
            SmallModel::class,
        );
    }
}

fn outlines(state: &State) -> Vec<Outline> {
    state.actor_states.iter().map(|server| Outline::of(server)).collect()
}

#[test]
fn each_reader_of_outlines_is_equally_true_in_all_states_with_the_same_outlines() {
    for scenario in [named("wipe"), named("alone"), named("reload"), with_lease()] {
        assert_key_decides(
            scenario,
            |name| vetted_reads(name) == Reads::Outlines,
            |small, state| small.read(state, |_, state| outlines(state)),
        );
        assert_key_decides(
            scenario,
            |name| vetted_reads(name) == Reads::OutlinesAndOneLink,
            |small, state| small.read(state, |_, state| (outlines(state), state.network.clone())),
        );
    }
}
