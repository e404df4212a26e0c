//! Tests how broken claims and answered reads are reported.

use quorate_spec::property::history::{Event, answered};
use quorate_spec::property::{Claim, ClaimSet};
use quorate_spec::{Effects, Index, ReadAnswer, Refusal, Token};

use crate::common::*;

const BOTH: [Claim; 2] = [Claim::ElectionSafety, Claim::Refines];

#[test]
fn claims_are_printed_by_name() {
    assert_eq!(Claim::Refines.to_string(), "Refines");
    assert_eq!(format!("{:?}", ClaimSet::of(&BOTH)), "{ElectionSafety, Refines}");
}

#[test]
fn removing_a_claim_from_a_set_keeps_the_other_claims() {
    let both = ClaimSet::of(&BOTH);
    assert_eq!(both.without(Claim::Refines), ClaimSet::of(&[Claim::ElectionSafety]));
    assert_eq!(both.without(Claim::LogMatching), both);
}

#[test]
fn served_and_failed_reads_both_become_events() {
    let (server, token) = (n(1), Token(7));
    for (outcome, index) in [(Ok(Index(2)), Some(Index(2))), (Err(Refusal::NoLease), None)] {
        let effects = Effects { reads: vec![ReadAnswer { token, outcome }], ..Effects::default() };
        let events: Vec<Event> = answered(server, &effects).collect();
        assert_eq!(events, [Event::ReadAnswered { server, token, index }]);
    }
}
