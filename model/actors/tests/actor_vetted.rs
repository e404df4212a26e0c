//! The symmetry reduction runs only with conditions that were vetted for it.
//!
//! `.ci/actor-recipe` edits ElectionSafety in a copy of the repository, and demands the violation.

#[path = "../src/vetted.rs"]
mod vetted;

use quorate_actors::{Bug, Scenario, model, symmetry};
use stateright::Model;
use stateright::util::{HashableHashMap, HashableHashSet};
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

#[test]
fn each_vetted_condition_is_equally_true_in_all_states_with_one_representative() {
    let named = |name| Scenario::named(name).expect("the scenario exists");
    let with_lease = Scenario { crashes: Some(0), max_candidates: Some(1), ..named("restart") };

    for scenario in [named("wipe"), named("reload"), with_lease] {
        let mut model = model(Scenario { is_monitored: false, ..scenario }, Bug::None);
        model.properties.retain(|it| is_vetted(it.name));

        let representative = symmetry(&scenario);
        let mut classes = HashableHashMap::new();
        let mut seen = HashableHashSet::new();
        let mut open = model.init_states();

        while let Some(state) = open.pop() {
            if !Model::within_boundary(&model, &state) || !seen.insert(state.clone()) {
                continue;
            }

            let true_ones = model.properties.iter().filter(|it| (it.condition)(&model, &state));
            let names = Vec::from_iter(true_ones.map(|it| it.name));
            assert_eq!(
                *classes.entry(representative(&state)).or_insert_with(|| names.clone()),
                names
            );

            open.extend(model.next_states(&state));
        }
        assert!(classes.len() < seen.len() && !model.properties.is_empty(), "{scenario}");
    }
}
