//! Trace files at the edges of their format.

use quorate_lab::simulation::{FailedRun, Findings, SimulationTrace};

#[test]
fn a_trace_with_too_many_servers_is_refused_with_its_line() {
    let parse = |servers| SimulationTrace::parse(&format!("partition 0 1 0\nservers {servers}"));
    assert!(parse(31).is_ok());

    for servers in [32, 65] {
        let error = parse(servers).expect_err("the trace has too many servers").to_string();
        assert!(error.starts_with("line 2:") && error.ends_with("1 to 31 servers"), "{error}");
    }
}

#[test]
fn a_run_that_fails_at_once_counts_one_step() {
    let failed = FailedRun { found: Findings::default(), steps: 1 };
    assert!(failed.to_string().starts_with("after 1 step:"), "{failed}");
}
