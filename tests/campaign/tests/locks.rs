//! The check of locks finds what it must.

use quorate_campaign::locks::{LockHold, LockSighting, overlap, shortfall};

#[test]
fn only_holds_that_share_a_moment_overlap() {
    let [first, next, late, inside] = [(1, 0, 10), (2, 10, 20), (3, 15, 5), (4, 19, 30)]
        .map(|(client, from, until)| LockHold { client, from, until });
    assert_eq!(overlap(&[next, late, first]), None);
    assert_eq!(overlap(&[inside, next, late, first]), Some([next, inside]));
}

#[test]
fn a_life_that_began_before_its_grant_falls_short() {
    let [before, whole, short, dead] = [(500, 1, 0), (600, 2, 900), (600, 2, 899), (600, 2, 0)]
        .map(|(at, token, left)| LockSighting { at, token, left });
    assert_eq!(shortfall(&[whole, before], 1_000), None);
    assert_eq!(shortfall(&[short, before], 1_000), Some((short, 1)));
    assert_eq!(shortfall(&[before, short, dead], 1_000), Some((dead, 900)));
}
