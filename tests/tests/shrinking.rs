//! The file of a shrunk run repeats its failure in the Explorer.

use quorate_checker::state_space::state::State;
use quorate_lab::simulation::{Scenario, Setup, Watch};
use quorate_model::explorer::{TraceWalk, Walk, replay};
use quorate_random_runs::{Search, Shrink};
use quorate_spec::property::Claim;
use quorate_testbed::rules::mutants::Mutation;

/// The file of a shrunk run repeats the failure of a mutant.
#[test]
fn a_shrunk_run_replays_from_its_file() {
    let claim = Claim::VoteOncePerTerm;
    let setup = Setup {
        servers: 5,
        scenario: Scenario::Faults,
        mutation: Some(Mutation::VotesForEveryone),
        watch: Watch::Only(claim),
    };
    let found = Search { setup, runs: 600, steps: 100..900 }.finds(Shrink::Fully).unwrap();
    assert!(found.trace.0.len() < found.steps_before);
    let path = concat!(env!("CARGO_TARGET_TMPDIR"), "/shrunk.trace");
    std::fs::write(path, found.trace.file(&setup)).unwrap();
    let scenes = replay(&std::fs::read_to_string(path).unwrap()).unwrap();
    let broken = |state: &State| state.broken.contains(claim);
    let first = scenes.iter().position(|(_, state)| broken(state));
    assert_eq!(first, Some(scenes.len() - 1), "the claim breaks only in the last state");
}

/// A failing property prints a command that works as it stands.
#[test]
fn a_failure_report_has_a_command_that_shows_the_run() {
    let setup = Setup {
        servers: 5,
        scenario: Scenario::Faults,
        mutation: Some(Mutation::PromiseLostAtRestart),
        watch: Watch::Everything,
    };
    let found = Search { setup, runs: 600, steps: 100..900 }.finds(Shrink::Fully).unwrap();
    let report = found.report(&setup);
    let command = "cargo run --release -p quorate-model -- explore --trace ";
    let file = report.lines().last().unwrap().strip_prefix(command).unwrap();
    let walk = TraceWalk::of_file("found", &std::fs::read_to_string(file).unwrap()).unwrap();
    let broken: Vec<_> = found.failure.found.broken().iter().map(Claim::name).collect();
    let verdicts = walk.verdicts(&walk.last()).into_iter();
    let shown: Vec<_> = verdicts.filter(|verdict| !verdict.holds).map(|v| v.claim).collect();
    assert!(!shown.is_empty());
    assert_eq!(shown, broken);
}
