//! A failing run shrinks to the steps that it needs, and its text is enough to repeat it.

#![allow(clippy::unwrap_used, missing_docs)]

use proptest::test_runner::{
    Config, RngAlgorithm, RngSeed, TestCaseError, TestError, TestRng, TestRunner,
};
use quorate_lab::simulation::{Scenario, Setup, SimulationTrace, TraceStep, Verb, run};
use quorate_random_runs::Traces;
use quorate_test_seed::chosen_seed;

const TRACES: Traces = Traces { servers: 5, steps: 1000..2000, scenario: Scenario::Faults };

#[test]
fn shrinking_keeps_only_the_necessary_steps() {
    let crashes =
        |trace: &SimulationTrace| trace.0.iter().filter(|step| step.verb == Verb::Crash).count();
    let shrunk = shrink(|trace| crashes(trace) < 3);
    let crash = TraceStep { verb: Verb::Crash, who: 0, size: 0, draw: 0 };
    assert_eq!(shrunk, SimulationTrace(vec![crash; 3]));
}

#[test]
fn shrinking_makes_numbers_as_small_as_possible() {
    let late = |step: &TraceStep| step.who >= 2 && step.size >= 777;
    let shrunk = shrink(|trace| !trace.0.iter().any(late));
    assert_eq!(shrunk.0.len(), 1);
    let TraceStep { who, size, draw, .. } = shrunk.0[0];
    assert_eq!((who, size, draw), (2, 777, 0));
}

#[test]
fn prop_a_trace_survives_writing_and_reading() {
    let setup = Setup::sound(5, Scenario::LeasedMembership);
    // This scenario uses every verb.
    let traces = Traces { scenario: setup.scenario, ..TRACES };
    law_runner(20)
        .run(&traces, |trace| {
            assert_eq!(SimulationTrace::parse(&trace.file(&setup)).unwrap(), (setup, trace));
            Ok(())
        })
        .unwrap();
}

#[test]
fn prop_the_same_trace_gives_the_same_run() {
    let setup = Setup::sound(5, Scenario::LeasedMembership);
    let traces = Traces { scenario: setup.scenario, ..TRACES };
    law_runner(5)
        .run(&traces, |trace| {
            assert_eq!(run(&setup, &trace), run(&setup, &trace));
            Ok(())
        })
        .unwrap();
}

#[test]
fn an_unreadable_trace_line_is_reported_by_number() {
    let error = SimulationTrace::parse("# a comment\nservers 5\n\nstep 1 2\n").unwrap_err();
    assert_eq!(error.line, 4);
}

fn shrink(holds: impl Fn(&SimulationTrace) -> bool) -> SimulationTrace {
    let fails = || TestCaseError::fail("it does not hold");
    let outcome =
        runner(100).run(&TRACES, |trace| if holds(&trace) { Ok(()) } else { Err(fails()) });
    match outcome {
        Err(TestError::Fail(_, trace)) => trace,
        Err(TestError::Abort(reason)) => panic!("{reason}"),
        Ok(()) => panic!("no run failed"),
    }
}

/// Draws the same traces as [`runner`], unless `QUORATE_SEED` chooses others.
fn law_runner(cases: u32) -> TestRunner {
    match chosen_seed() {
        Some(seed) => TestRunner::new(Config { rng_seed: RngSeed::Fixed(seed), ..config(cases) }),
        None => runner(cases),
    }
}

fn runner(cases: u32) -> TestRunner {
    TestRunner::new_with_rng(config(cases), TestRng::deterministic_rng(RngAlgorithm::ChaCha))
}

fn config(cases: u32) -> Config {
    Config { cases, max_shrink_iters: 20_000, failure_persistence: None, ..Config::default() }
}
