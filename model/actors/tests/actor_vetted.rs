//! An edit of a condition ends the trust of the symmetry reduction and of the outlines.
//!
//! `.ci/actor-recipe` edits ElectionSafety in a copy of the repository, and demands the violation.

#[path = "../core/src/vetted.rs"]
mod vetted;

use vetted::{PROPERTIES, VETTED, code, hash, is_vetted};

#[test]
fn the_conditions_are_the_vetted_ones() {
    let present = hash(&code(PROPERTIES));
    assert!(
        present == VETTED,
        "A condition has changed, so no search has the symmetry reduction. If all conditions meet the \
         rule in model/actors/core/src/vetted.rs, set VETTED there to {present:#018x}."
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
