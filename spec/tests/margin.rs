//! The assumption `Margin` of the proof: a lease that keeps rule L12 ends before every promise that
//! began no earlier. The tests cover all magnitudes, from one tick to 2^64.

use quorate_spec::property::refines::keeps_margin;
use quorate_spec::{Duration, Lease, Params};
use quorate_test_seed::with_chosen_seeds;

use crate::common::dice::Dice;
use crate::common::params;

const MILLION: u128 = 1_000_000;

/// A number of up to `bits` bits. Each length is as likely as any other, and so are its ends.
fn magnitude(dice: &mut Dice, bits: u64) -> u64 {
    let largest = u64::MAX >> (63 - dice.below(bits));
    let any = dice.next() & largest;
    dice.pick(&[largest, largest / 2, largest / 2 + 1, any, any, any])
}

/// Election timeouts, each with its longest lease.
fn longest_leases(seed: u64) -> impl Iterator<Item = (u64, Lease)> {
    let mut dice = Dice(seed);
    (0..200_000).map(move |_| {
        let (timeout, granularity) = (magnitude(&mut dice, 64), magnitude(&mut dice, 64));
        let bits = dice.pick(&[20, 20, 32]);
        let drift = magnitude(&mut dice, bits) as u32;
        (timeout, Lease::longest(Duration(timeout), drift, Duration(granularity)))
    })
}

/// Whether the worst clocks end the lease no later than a promise that began with it. The leader's clock is
/// slow, exact at the request, and late at the read. The voter's clock is fast, late at the promise, and
/// exact at the vote.
fn lease_ends_first(timeout: u64, Lease { duration, drift_ppm, granularity }: Lease) -> bool {
    let (tick, drift) = (u128::from(granularity.0), u128::from(drift_ppm));
    // Each real duration is a fraction: what the clock has to count, and its rate.
    let lease = (u128::from(duration.0) + tick, MILLION.saturating_sub(drift));
    let promise = (u128::from(timeout).saturating_sub(tick), MILLION + drift);
    duration.0 == 0 || lease.0 * promise.1 <= promise.0 * lease.1
}

#[test]
fn prop_the_longest_lease_ends_before_the_promise_and_a_longer_one_does_not() {
    let mut lengths = std::collections::BTreeSet::new();
    for (timeout, lease) in with_chosen_seeds([12]).into_iter().flat_map(longest_leases) {
        let kept = |lease| {
            let params = Params { election_timeout: Duration(timeout), ..params() };
            (
                lease_ends_first(timeout, lease),
                keeps_margin(&Params { lease: Some(lease), ..params }),
            )
        };
        assert_eq!(kept(lease), (true, true), "{timeout}, {lease:?}");
        if let Some(duration) = lease.duration.0.checked_add(1).map(Duration) {
            assert_eq!(kept(Lease { duration, ..lease }), (false, false), "{timeout}, {lease:?}");
        }
        lengths.insert(lease.duration.0.leading_zeros());
    }
    assert_eq!(lengths.len(), 65, "there are leases of every number of bits");
}

#[test]
fn no_lease_keeps_the_margin_without_a_promise() {
    let leased = params().with_lease(0, Duration(0));
    assert!(keeps_margin(&leased));
    assert!(!keeps_margin(&Params { stickiness: false, ..leased }));
}
