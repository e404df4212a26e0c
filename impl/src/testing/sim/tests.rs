//! Runs simulations by seed. Sound nodes must keep every claim, runs must be repeatable, and broken
//! nodes must be caught.

use std::sync::Arc;

use quorate_spec::{Configuration, NodeId};

use super::at_rest;
use super::dice::Dice;
use super::disk::{SimDisk, SimStorage};
use super::files::DiskFault;
use super::journal::{EventCounts, Journal};
use super::plan::{E, FaultScenario, Plan};
use super::workload::BuiltInWorkload;
use crate::runtime::safeguards::Safeguard;
use crate::storage::conformance::{self, CrashingDisk};
use crate::testing::broken::Promise;

/// The number of random runs. `QUORATE_SCALE=100` multiplies it by a hundred.
const RUNS: u64 = 72;

fn run(plan: Plan) -> Journal {
    super::run(plan, BuiltInWorkload)
}

fn scale() -> u64 {
    number("QUORATE_SCALE").unwrap_or(1)
}

/// A number from an environment variable.
fn number(name: &str) -> Option<u64> {
    std::env::var(name).ok().and_then(|text| text.parse().ok())
}

/// Runs the plan. If a claim breaks, panics with the error, the last log lines and the command that
/// repeats the run.
fn holds(plan: &Plan, test: &str) -> EventCounts {
    let Journal { wrong, counts, .. } = run(plan.clone());
    if wrong.is_empty() {
        return counts;
    }
    let again = run(Plan { lines: 60, ..plan.clone() });
    again.lines().for_each(|line| println!("{line}"));
    let crash_at = plan.crash_at.map_or(String::new(), |at| format!("QUORATE_CRASH_AT={at} "));
    panic!(
        "{wrong:#?}\nin the run of seed {seed}; every line of it: {crash_at}QUORATE_SEED={seed} \
         cargo test -p quorate-unit-tests sim::tests::{test} -- --nocapture",
        seed = plan.seed
    )
}

/// Repeats the run given by the environment variables and prints every line. False if none is
/// given.
fn repeats(plan: impl Fn(u64) -> Plan) -> bool {
    let Some(seed) = number("QUORATE_SEED") else { return false };
    let plan = plan(seed);
    let crash_at = number("QUORATE_CRASH_AT").or(plan.crash_at);
    let journal = run(Plan { lines: usize::MAX, crash_at, ..plan });
    journal.lines().for_each(|line| println!("{line}"));
    assert_eq!(journal.wrong, Vec::<String>::new());
    true
}

#[test]
fn random_runs_keep_every_claim() {
    if repeats(Plan::random) {
        return;
    }
    let mut counts = EventCounts::default();
    for seed in 0..RUNS * scale() {
        counts.absorb(&holds(&Plan::random(seed), "random_runs_keep_every_claim"));
    }
    println!("{} runs:\n{counts}", RUNS * scale());
    eventful(&counts);
}

/// Checks that every kind of fault and its consequences occurred, at about a third of the usual
/// counts.
fn eventful(counts: &EventCounts) {
    let least = [
        ("steps", 100_000),
        ("boundaries passed", 300_000),
        ("losses of power", 30),
        ("crashes right after a submit", 10),
        ("crashes between a sync and its report", 10),
        ("crashes between a state and its report", 5),
        ("crashes between a report and its reading", 15),
        ("crashes between a fetch and its use", 10),
        ("crashes before a packet leaves", 20),
        ("crashes after a packet left", 15),
        ("crashes before a packet is taken in", 15),
        ("crashes before a batch is applied", 5),
        ("crashes between applying and answering", 10),
        ("unsynced writes lost", 25),
        ("unsynced writes that survived", 20),
        ("nodes that stopped for a failed sync", 30),
        ("nodes that stopped for a full disk", 30),
        ("nodes that were shut down", 10),
        ("disks that stood still", 50),
        ("fetches", 1_000),
        ("packets and letters lost", 10_000),
        ("links cut in one direction", 35),
        ("nodes cut off", 35),
        ("links that were slow", 35),
        ("clocks that changed their rate", 70),
        ("campaigns", 120),
        ("elections", 100),
        ("leaders that stepped down", 20),
        ("leaderships handed over", 5),
        ("campaigns asked for", 3),
        ("entries truncated", 12),
        ("states compared", 200),
        ("snapshots taken", 800),
        ("snapshots installed", 80),
        ("writes acknowledged", 4_000),
        ("writes in pieces", 50),
        ("writes repeated", 300),
        ("reads by a lease", 2_500),
        ("reads by a round", 4_000),
    ];
    for (what, least) in least {
        let times = counts.of(what);
        assert!(times >= least, "only {times} {what}, of at least {least}");
    }
}

#[test]
fn true_and_false_news_of_lost_leaders_break_no_claim() {
    let plan = |seed| Plan { reports_losses: true, ..Plan::random(seed) };
    if repeats(plan) {
        return;
    }
    let mut counts = EventCounts::default();
    for seed in 0..RUNS / 9 * scale() {
        counts.absorb(&holds(&plan(seed), "true_and_false_news_of_lost_leaders_break_no_claim"));
    }
    for (what, least) in [("leaders reported as gone", 300), ("reads by a lease", 100)] {
        assert!(counts.of(what) >= least, "only {} {what}, of at least {least}", counts.of(what));
    }
}

fn operated(seed: u64) -> Plan {
    Plan { servers: 6, faults: FaultScenario::Operations, ..Plan::random(seed) }
}

#[test]
fn operated_clusters_heal() {
    if repeats(operated) {
        return;
    }
    let mut counts = EventCounts::default();
    for seed in 0..RUNS / 3 * scale() {
        counts.absorb(&holds(&operated(seed), "operated_clusters_heal"));
    }
    println!("{} runs:\n{counts}", RUNS / 3 * scale());
    for (what, least) in [
        ("changes of the members", 10),
        ("nodes that moved", 10),
        ("removed nodes that say so", 8),
        ("snapshots that rotted", 15),
        ("machines that hung", 15),
        ("long absences", 30),
        ("writes in shared sessions", 200),
    ] {
        assert!(counts.of(what) >= least, "only {} {what}, of at least {least}", counts.of(what));
    }
}

#[test]
fn members_catch_up_under_steady_writes_although_snapshots_are_slow() {
    let slowly = |seed| run(Plan { transfer_time: E * 10, ..operated(seed) });
    let least = [("snapshots installed", 10), ("changes of the members", 2)];
    at_rest::holds(slowly, 12, &least);
    at_rest::fails_without(Safeguard::KeepsLogForCatchUps, slowly, "never catches up");
}

#[test]
fn the_same_seed_repeats_the_run_exactly() {
    for plan in [Plan::random(3), Plan::random(8), operated(1)] {
        let plan = Plan { lines: usize::MAX, ..plan };
        let (once, again) = (run(plan.clone()), run(plan));
        let differs = once.lines().zip(again.lines()).find(|(one, other)| one != other);
        assert_eq!(differs, None, "of {} lines", once.lines().len());
        assert!(once == again);
        assert!(once.lines().len() > 3_000, "only {} lines", once.lines().len());
    }
}

#[test]
fn random_runs_catch_every_broken_promise_of_the_driver() {
    for promise in Promise::ALL {
        let tries = 12;
        let broken = |seed| Plan { broken: Some(promise), ..Plan::random(seed) };
        let mut runs = (0..tries).map(|seed| (seed, run(broken(seed)).wrong));
        let found = runs.find(|(_, wrong)| !wrong.is_empty());
        let Some((seed, wrong)) = found else { panic!("{promise:?} is missed in {tries} runs") };
        println!("{promise:?} is found with seed {seed}: {}", wrong[0]);
    }
}

/// The nodes' internal states are not checked here, so only visible damage counts.
#[test]
fn clients_can_observe_the_damage_of_broken_driver_promises() {
    for promise in Promise::ALL {
        if promise == Promise::KeepsStateBeforeCompaction {
            // A disk that keeps the laws holds the write back until the snapshot is durable (rule S5).
            continue;
        }
        let tries = 40;
        let broken = |seed| {
            let plan = Plan { servers: 3, from_outside: true, ..Plan::random(seed) };
            Plan { broken: Some(promise), ..plan }
        };
        let mut runs = (0..tries).map(|seed| (seed, run(broken(seed)).wrong));
        let found = runs.find(|(_, wrong)| !wrong.is_empty());
        let Some((seed, wrong)) = found else {
            panic!("{promise:?} costs nothing in {tries} runs")
        };
        println!("{promise:?} with seed {seed}: {}", wrong[0]);
    }
}

#[test]
fn lease_reads_are_stale_only_if_clocks_drift_beyond_the_bound() {
    let cut_off = |seed, drift| Plan { drift, faults: FaultScenario::CutOff, ..Plan::random(seed) };
    for seed in 0..6 {
        let plan = cut_off(seed, super::plan::DRIFT);
        let journal = run(plan);
        assert_eq!(journal.wrong, Vec::<String>::new());
        assert!(journal.counts.of("reads by a lease") > 0);
    }
    // The lease allows for a drift of 50,000 parts per million.
    let beyond = |seed| Plan { from_outside: true, ..cut_off(seed, 800_000) };
    let stale = |wrong: &String| wrong.contains("a stale read");
    let found = (0..6).find_map(|seed| run(beyond(seed)).wrong.into_iter().find(stale));
    println!("{found:?}");
    assert!(found.is_some(), "nothing is wrong with clocks that are off by far too much");
}

#[test]
fn a_crash_at_any_point_of_a_run_breaks_no_claim() {
    let script = |seed| Plan { faults: FaultScenario::None, servers: 3, ..Plan::random(seed) };
    if repeats(script) {
        return;
    }
    let (test, mut counts) =
        ("a_crash_at_any_point_of_a_run_breaks_no_claim", EventCounts::default());
    for seed in 0..scale() {
        let all = holds(&script(seed), test).of("boundaries passed");
        for at in 1..=all {
            counts.absorb(&holds(&Plan { crash_at: Some(at), ..script(seed) }, test));
        }
        println!("{all} boundaries, a crash at each");
        assert!(all > 500, "only {all} boundaries");
    }
    println!("{counts}");
}

/// Adapts [`SimDisk`] to the conformance checks for storages.
struct Laws(SimDisk);

impl CrashingDisk for Laws {
    type Storage = SimStorage;

    fn open(&mut self) -> SimStorage {
        self.0.open(Arc::new(drop))
    }

    fn crash(&mut self, running: SimStorage) {
        self.0.lose_power();
        drop(running);
    }

    fn hold(&mut self) -> bool {
        self.0.hold(true);
        true
    }

    fn release(&mut self) {
        self.0.hold(false);
    }

    fn fail(&mut self) -> bool {
        self.0.set_fault(Some(DiskFault::Sync));
        true
    }
}

#[tokio::test(start_paused = true)]
async fn the_simulated_disk_passes_the_storage_conformance_suite() {
    for seed in 0..20 {
        let disk = || {
            let configuration = Configuration::of((1..=3).map(NodeId));
            Laws(SimDisk::new(NodeId(1), configuration, Dice::new(seed, 0)))
        };
        assert_eq!(conformance::check(disk).await, Ok(()));
    }
}
