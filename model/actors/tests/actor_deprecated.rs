//! A program of release 10. `interrupt` ends all later searches, so it needs a process of its own.

#![allow(deprecated)]

use std::alloc::System;

use quorate_actors::results::{Verdict, interrupt, search};
use quorate_actors::{Bug, Invariant, STAKES, Scenario, model};

/// This would not compile if the library chose an allocator.
#[global_allocator]
static ALLOCATOR: System = System;

#[test]
fn each_stake_is_a_witness_of_its_property() {
    for (property, witness) in STAKES {
        let witnesses = Invariant::named(property).expect("the property exists").witnesses;
        assert_eq!(witnesses[0].0, witness);
    }
}

#[test]
fn interrupt_ends_the_present_search_and_later_ones() {
    let of = |name| model(Scenario::named(name).expect("the scenario exists"), Bug::None);

    let present = search(of("cross"), None, 1, &|states| {
        if states > 0 {
            interrupt();
        }
    });
    let later = search(of("walk3"), None, 1, &|_| {});

    for outcome in [present, later] {
        assert!(outcome.is_interrupted && outcome.says("ElectionSafety", Verdict::Unknown));
    }
}
