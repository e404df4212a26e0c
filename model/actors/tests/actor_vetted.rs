//! The symmetry reduction and the outlines meet only conditions that were vetted for them.
//!
//! `.ci/actor-recipe` edits ElectionSafety in a copy of the repository, and demands the violation.

#[path = "../src/vetted.rs"]
mod vetted;

use std::collections::{HashMap, HashSet};
use std::hash::Hash;

use quorate_actors::search::{OUTLINE_AND_LINK_READERS, OUTLINE_READERS, Outline};
use quorate_actors::{Bug, Scenario, SmallModel, SmallState, State, model};
use stateright::Model;
use vetted::{PROPERTIES, VETTED, code, hash, is_vetted};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

#[test]
fn the_conditions_are_the_vetted_ones() {
    let present = hash(&code(PROPERTIES));
    assert!(
        present == VETTED,
        "A condition has changed, so no search has the symmetry reduction. If all conditions meet the \
         rule in model/actors/src/vetted.rs, set VETTED there to {present:#018x}."
    );
}

#[test]
fn an_edit_of_a_condition_or_of_its_helper_ends_the_trust_but_a_users_record_does_not() {
    const MARK: &str = "// Add your own properties here.";
    let with_record =
        format!("{MARK}\nInvariant {{ name: \"Mine\", condition: |_, _| true, ..PLAIN }},");

    for (old, new, is_trusted) in [
        ("two_leaders(state).is_none()", "!state.actor_states[2].node.is_leader()", false),
        ("a.node.id() != b.node.id()", "a.node.id().0 == 2", false),
        ("s.past.rejections.is_empty()", "s.node.id().0 != 2", false),
        (MARK, &with_record, true),
        ("/// Two servers have led", "/// Both have led", true),
        ("\n", "\r\n", true),
    ] {
        assert!(PROPERTIES.contains(old), "{old}");
        let edited = code(&PROPERTIES.replace(old, new));

        assert_eq!(hash(&edited) == hash(&code(PROPERTIES)), is_trusted, "{new}");
        assert!(!edited.contains("Mine"));
    }
    assert!(!is_vetted("Mine") && !is_vetted(""));
}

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
        assert_key_decides(scenario, is_vetted, SmallModel::class);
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
            |name| OUTLINE_READERS.contains(&name),
            |small, state| small.read(state, |_, state| outlines(state)),
        );
        assert_key_decides(
            scenario,
            |name| OUTLINE_AND_LINK_READERS.contains(&name),
            |small, state| small.read(state, |_, state| (outlines(state), state.network.clone())),
        );
    }
}
