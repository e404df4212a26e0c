//! The names of properties and witnesses. Stateright and the verdicts know a condition only by its name.

use std::ptr::fn_addr_eq;

use stateright::Property;

use crate::{Invariant, PROPERTIES, RaftModel, witnesses};

/// Whether the source of this crate has a property or a witness of this name.
pub(crate) fn is_built_in(name: &str) -> bool {
    Invariant::named(name).is_some() || witnesses::of(PROPERTIES).any(|(it, _)| *it == name)
}

/// Two functions with one address do the same, so a yes is always right.
pub(crate) fn is_same(a: &Property<RaftModel>, b: &Property<RaftModel>) -> bool {
    a.name == b.name && a.expectation == b.expectation && fn_addr_eq(a.condition, b.condition)
}

/// Panics if one name stands for two conditions. Either would get the other's verdict.
pub(crate) fn assert_unambiguous(properties: &[Property<RaftModel>]) {
    for property in properties {
        let name = property.name;
        let mut namesakes = properties.iter().filter(|it| it.name == name);

        assert!(
            namesakes.all(|it| is_same(it, property)),
            "Two conditions have the name {name}. Rename your property or witness."
        );
    }
}
