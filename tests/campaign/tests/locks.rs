//! The check of locks finds what it must.

use quorate_campaign::locks::{LockHold, overlap};

#[test]
fn only_holds_that_share_a_moment_overlap() {
    let [first, next, late, inside] = [(1, 0, 10), (2, 10, 20), (3, 15, 5), (4, 19, 30)]
        .map(|(client, from, until)| LockHold { client, from, until });
    assert_eq!(overlap(&[next, late, first]), None);
    assert_eq!(overlap(&[inside, next, late, first]), Some([next, inside]));
}
