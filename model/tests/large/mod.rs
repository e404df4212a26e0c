//! Large checks: no limit of memory, checkpoint or number of workers changes a result.

mod checkpoints;
mod memory;
mod program;
mod stops;
mod threads_as_workers;
mod workers;

use quorate_checker::search::check::{CheckOptions, SliceResult, check_with};
use quorate_checker::search::resources::Resources;
use quorate_checker::slices;
use quorate_testbed::rules::guards::Guards;

use crate::common::WATCH;

/// Small slices that together have every kind of part: gates that hold messages, clocks, reads,
/// snapshots, changes of members, cut links, and claims that fail on purpose.
const VARIED: [&str; 8] = [
    "node-late",
    "node-five-crash",
    "node-lease-transfer",
    "node-join-unreachable",
    "reads-restart",
    "snapshots-two",
    "lease-smallest",
    "isolated-naive",
];

fn short_rounds() -> Resources {
    Resources { table_bytes: Some(64 << 20), ..Resources::default() }
}

fn checked(name: &str, threads: usize, resources: &Resources) -> SliceResult {
    let watch = CheckOptions { threads, ..WATCH };
    check_with(slices::named(name).unwrap(), Guards::sound(), &watch, resources)
}

/// What must be the same in every way to run a slice.
fn facts(run: &SliceResult) -> String {
    assert_eq!((run.complaint(), &run.error), (None, &None), "{}", run.slice.name);
    let traces = run.violations.iter().map(|it| (it.claim, it.steps, it.trace.is_some()));
    let counts = (run.unique, run.generated, run.depth, Vec::from_iter(traces));
    format!("{counts:?} {:?} {:?}", run.coverage.missing(), run.coverage.refusals())
}
