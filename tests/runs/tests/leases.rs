//! Leases depend on clocks (thesis §6.4.1). No read is stale while every clock keeps the bound of
//! the lease, whatever else fails. Beyond that bound a read can be stale.
//!
//! After every operation the tests ask every server for a lease read. The server uses its latest
//! published view and its own clock.

#![allow(clippy::unwrap_used, missing_docs)]

use quorate_lab::simulation::{Count, Scenario, Setup, Watch, run};
use quorate_random_runs::{Counterexample, Search, Seen, Shrink};
use quorate_spec::property::Claim;
use quorate_testbed::rules::mutants::Mutation;

const REGRESSIONS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/proptest-regressions/leases.txt");

#[test]
fn prop_three_servers_serve_no_stale_read() {
    leaders_are_replaced(&hold(3, Scenario::Leases));
}

#[test]
fn prop_five_servers_serve_no_stale_read() {
    leaders_are_replaced(&hold(5, Scenario::Leases));
}

#[test]
fn prop_no_read_is_stale_while_the_members_change() {
    let seen = hold(5, Scenario::LeasedMembership);
    at_least(&seen, &[(Count::Phantoms, 5), (Count::TransfersDone, 15), (Count::Joint, 50)]);
}

/// Two leaders with different clocks. The deposed one serves the stale read.
#[test]
fn prop_clocks_beyond_the_drift_bound_cause_a_stale_read() {
    let claim = Claim::LinearizableRead;
    let setup = Setup { watch: Watch::Only(claim), ..Setup::sound(5, Scenario::Overdrift) };
    let found = find(setup);
    if quorate_random_runs::is_to_be_recorded("Overdrift", &setup) {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../traces/Overdrift.trace");
        std::fs::write(path, found.trace.file(&setup)).unwrap();
    }
    let within = run(&Setup::sound(5, Scenario::Leases), &found.trace);
    assert!(within.is_ok(), "the same within the bound: {}", within.unwrap_err());
}

/// A lease also depends on promises. Without them a stale read is found at once.
#[test]
fn prop_without_promises_two_leaders_hold_a_lease() {
    let (servers, scenario, mutation) = (3, Scenario::Leases, Some(Mutation::NoPromise));
    let watch = Watch::Only(Claim::LeaseExclusive);
    let found = find(Setup { servers, scenario, mutation, watch });
    let sound = run(&Setup::sound(servers, scenario), &found.trace);
    assert!(sound.is_ok(), "the sound rules: {}", sound.unwrap_err());
}

fn find(setup: Setup) -> Counterexample {
    let shrink = std::env::var_os("QUORATE_BLESS").map_or(Shrink::Once, |_| Shrink::Fully);
    let found = Counterexample::to_claim_of(setup, shrink);
    let (before, after) = (found.steps_before, found.trace.0.len());
    assert!(after < before, "{before} steps shrank to {after}");
    found
}

/// Servers answer reads everywhere, while the clocks change their rates.
fn hold(servers: usize, scenario: Scenario) -> Seen {
    let setup = Setup::sound(servers, scenario);
    let seen = Search { setup, runs: 30, steps: 500..3500 }.holds(REGRESSIONS);
    println!("{setup}:\n{}", seen.counts);
    let least = [
        (Count::Steps, 30_000),
        (Count::Crashes, 200),
        (Count::Dropped, 500),
        (Count::Duplicates, 300),
        (Count::Overtakes, 200),
        (Count::Cuts, 500),
        (Count::PromisesKept, 500),
        (Count::RatesChanged, 150),
        (Count::LeaseReads, 100),
        (Count::LeaseReadsRefused, 40),
        (Count::ReadsAnswered, 200),
        (Count::ReadsAnsweredElsewhere, 250),
        (Count::ReadsFailed, 30),
    ];
    at_least(&seen, &least);
    assert_eq!(seen.settled.len() as u64, seen.counts.of(Count::Runs), "every run recovered");
    seen
}

/// Elections and transfers replace leaders that do not notice, and clients ask those leaders for
/// reads. Other transfers are given up. The minimum is about a third of the usual numbers.
fn leaders_are_replaced(seen: &Seen) {
    let least = [
        (Count::Phantoms, 30),
        (Count::PhantomsRefuse, 1),
        (Count::TransfersDone, 50),
        (Count::TransfersGivenUp, 4),
    ];
    at_least(seen, &least);
}

fn at_least(seen: &Seen, least: &[(Count, u64)]) {
    for (count, least) in least {
        let times = seen.counts.of(*count);
        assert!(times >= *least, "only {times} {}, of at least {least}", count.words());
    }
}
