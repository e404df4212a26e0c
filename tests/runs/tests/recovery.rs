//! Once all faults end, the cluster recovers within a bounded time. A leader commits new proposals,
//! and every server learns of them (claim NoDeadlock). Waiting reads are answered (claim
//! ReadProgress). A pending transfer has ended, and a new one succeeds (claim TransferProgress).

#![allow(clippy::unwrap_used, missing_docs)]

use quorate_lab::simulation::{BOUND, Count, Scenario, Setup};
use quorate_random_runs::Search;

const REGRESSIONS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/proptest-regressions/recovery.txt");

#[test]
fn prop_five_servers_recover_once_all_faults_end() {
    recover(5);
}

#[test]
fn prop_seven_servers_recover_once_all_faults_end() {
    recover(7);
}

fn recover(servers: usize) {
    let setup = Setup::sound(servers, Scenario::Recovery);
    let seen = Search { setup, runs: 1000, steps: 20..600 }.holds(REGRESSIONS);
    let mut rounds: Vec<_> = seen.settled.iter().map(|settled| settled.rounds).collect();
    rounds.sort_unstable();
    let (median, most) = (rounds[rounds.len() / 2], rounds[rounds.len() - 1]);
    println!("{setup}: {median} fair rounds in the median, {most} at most, {BOUND} allowed");
    assert_eq!(rounds.len() as u64, seen.counts.of(Count::Runs), "every run recovered");
    assert!(most > 40, "no run had to wait for an election timeout");
    for (count, least) in [(Count::ReadsOwed, 300), (Count::TransfersOwed, 10)] {
        let times = seen.counts.of(count);
        println!("{times} {}", count.words());
        assert!(times >= least, "only {times} {}, of at least {least}", count.words());
    }
}
