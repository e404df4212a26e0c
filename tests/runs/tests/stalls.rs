//! No run leaves the cluster stuck. From many states of each run, a copy of the cluster must make
//! progress in a *calm*, without further faults. `model/lab/src/simulation/calm` says what that means.
//!
//! `model/planted/run --stalls` shows that these tests catch the bugs of `model/planted/stalls.txt`.

use quorate_lab::simulation::{Count, PATIENCE, Scenario, Setup};
use quorate_random_runs::Search;

const REGRESSIONS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/proptest-regressions/stalls.txt");

#[test]
fn prop_three_servers_never_stall() {
    never_stall(3, Scenario::Stalls, 150);
}

#[test]
fn prop_four_servers_never_stall() {
    never_stall(4, Scenario::Stalls, 100);
}

#[test]
fn prop_five_servers_never_stall() {
    never_stall(5, Scenario::Stalls, 50);
}

#[test]
fn prop_four_servers_with_leases_never_stall() {
    never_stall(4, Scenario::LeasedStalls, 60);
}

fn never_stall(servers: usize, scenario: Scenario, runs: u32) {
    let setup = Setup::sound(servers, scenario);
    let steps = 20..600;
    println!(
        "{setup}: {steps:?} steps in a run, {PATIENCE} election timeouts for each task of a calm"
    );

    let seen = Search { setup, runs, steps }.holds(REGRESSIONS);
    println!("{}", seen.counts);

    let runs = seen.counts.of(Count::Runs);
    for (count, least) in [
        (Count::Calms, 20 * runs),
        (Count::CalmsWithMinorityDown, 10 * runs),
        (Count::Joint, runs / 10),
        (Count::Snapshots, runs / 10),
        (Count::ReadsForwarded, runs),
    ] {
        let times = seen.counts.of(count);
        assert!(times >= least, "only {times} {}, of at least {least}", count.words());
    }
}
