//! The verdict of the fault-free run does not depend on the names of the servers.

use quorate_checker::server::permutations;
use quorate_checker::slices;
use quorate_checker::state_space::model::SliceModel;
use quorate_checker::state_space::slice::Slice;
use quorate_checker::state_space::state::State;
use quorate_testbed::rules::guards::Guards;
use quorate_testbed::rules::mutants::Mutation;
use stateright::Model;

use crate::common::reachable::reachable;

/// The state under other server names. The verdict depends only on the servers.
fn renamed(state: &State, names: &[usize]) -> State {
    let mut servers = state.servers.clone();
    for (old, server) in state.servers.iter().enumerate() {
        servers[names[old]] = server.renamed(names);
    }
    State { servers, ..state.clone() }
}

/// Compares the verdicts under all server names. Returns the number of states with a violation.
fn compare(slice: Slice, mutation: Mutation, most: usize) -> usize {
    let model = SliceModel::new(slice, Guards::broken(mutation));
    let names: Vec<usize> = (0..slice.servers).collect();
    let mut stuck = 0;
    for state in reachable(model.init_states(), &|it| model.next_states(it), most) {
        let verdict = model.progress(&state);
        for names in permutations(&names) {
            let other = model.progress(&renamed(&state, &names));
            assert_eq!(verdict, other, "{} as {names:?}: {state:?}", mutation.name());
        }
        stuck += usize::from(!verdict.is_empty());
    }
    stuck
}

/// Compares every mutant in so many of three slices. Returns the number of states without progress.
fn compare_mutants(slices_each: usize) -> usize {
    let all = ["replication", "pre-vote", "step-down"]
        .map(|name| slices::named(name).expect("the slice exists"));
    let turns = Mutation::ALL.iter().enumerate().flat_map(|(at, mutation)| {
        (at..at + slices_each).map(move |turn| compare(all[turn % 3], *mutation, 400))
    });
    turns.sum()
}

#[test]
fn the_progress_verdict_does_not_depend_on_server_names() {
    assert!(compare_mutants(1) > 0, "no state without progress was compared");
}

#[test]
#[ignore = "a minute: .ci/long reductions"]
fn the_progress_verdict_does_not_depend_on_server_names_in_any_of_three_slices() {
    let stuck = compare_mutants(3);
    assert!(stuck >= 1000, "only {stuck} states were compared");
}

#[test]
fn the_progress_verdict_of_five_servers_does_not_depend_on_names() {
    let five = slices::named("replication-five").expect("the slice exists");
    assert!(compare(five, Mutation::NeverLearnsCommit, 3) > 0);
    assert_eq!(compare(five, Mutation::IgnoresLogs, 100), 0);
}
