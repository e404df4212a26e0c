//! The smaller slices of the catalogue have their recorded counts and verdicts.

use quorate_checker::search::check::{CheckOptions, check};
use quorate_checker::slices;

const MOST_STATES: u64 = 30_000;

#[test]
fn every_small_slice_has_its_expected_result() {
    let options =
        CheckOptions { threads: 2, time_limit: None, stateright: false, progress: &|_| {} };
    let mut small = slices::all();
    small.retain(|slice| slice.pinned.is_some_and(|states| states <= MOST_STATES));
    assert!(small.len() >= 40, "only {} slices are small", small.len());
    for slice in small {
        assert_eq!(check(slice, &options).complaint(), None, "slice {}", slice.name);
    }
}
