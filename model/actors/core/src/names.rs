//! The names of properties and witnesses. Stateright and the verdicts know a condition only by its name.

use std::ptr::fn_addr_eq;

use stateright::Property;

use crate::{PROPERTIES, RaftModel, witnesses};

/// Whether the source of this crate has a property or a witness of this name.
pub fn is_built_in(name: &str) -> bool {
    built_in(name).is_some()
}

/// This crate's own copy of that name.
pub(crate) fn built_in(name: &str) -> Option<&'static str> {
    let properties = PROPERTIES.iter().map(|it| it.name);
    let witnesses = witnesses::of(PROPERTIES).map(|(it, _)| *it);
    properties.chain(witnesses).find(|it| *it == name)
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
