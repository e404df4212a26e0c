//! Trace files at the edges of their format.

use quorate_lab::simulation::{FailedRun, Findings, replay};

#[test]
fn a_trace_may_have_more_servers_than_a_number_has_bits() {
    let trace = "scenario Membership\nservers 65\nchange-members 0 5 7\npartition 0 1 0";
    let story = replay(trace).expect("it is a trace");

    // Only n0 has its bit, so its links are cut in both directions.
    assert_eq!(story.iter().map(|(_, state)| state.cuts.len()).max(), Some(2 * 64));
}

#[test]
fn a_run_that_fails_at_once_counts_one_step() {
    let failed = FailedRun { found: Findings::default(), steps: 1 };
    assert!(failed.to_string().starts_with("after 1 step:"), "{failed}");
}
