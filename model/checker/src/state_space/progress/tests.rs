//! The verdict of the fault-free run does not depend on the names of the servers.

use std::collections::HashSet;

use quorate_spec::Rename;
use stateright::Model;

use super::*;
use crate::rules::guards::Guards;
use crate::rules::mutants::Mutation;
use crate::server::Server;
use crate::slices;
use crate::state_space::slice::Slice;

/// At most this many states, the nearest first.
fn states(model: &SliceModel, most: usize) -> Vec<State> {
    let mut states = model.init_states();
    let mut seen: HashSet<State> = states.iter().cloned().collect();
    let mut at = 0;
    while at < states.len() && states.len() < most {
        let next = model.next_states(&states[at]);
        states.extend(next.into_iter().filter(|state| seen.insert(state.clone())));
        at += 1;
    }
    states
}

/// The state under other server names. The verdict depends only on the servers.
fn renamed(state: &State, names: &[usize]) -> State {
    let mut servers = state.servers.clone();
    for (old, server) in state.servers.iter().enumerate() {
        let mut server: Server = (**server).clone();
        server.rename(&|id| NodeId(names[id.0 as usize] as u64));
        servers[names[old]] = Interned::new(server);
    }
    State { servers, ..state.clone() }
}

/// Compares the verdicts under all server names. Returns the number of states with a violation.
fn compare(slice: Slice, mutation: Mutation, most: usize) -> usize {
    let model = SliceModel::new(slice, Guards::broken(mutation));
    let benign = Benign::new(slice.servers);
    let names: Vec<usize> = (0..slice.servers).collect();
    let mut stuck = 0;
    for state in states(&model, most) {
        let verdict = benign.progress(&model, &state);
        for names in permutations(&names) {
            let other = benign.progress(&model, &renamed(&state, &names));
            assert_eq!(verdict, other, "{} as {names:?}: {state:?}", mutation.name());
        }
        stuck += usize::from(!verdict.is_empty());
    }
    stuck
}

#[test]
fn the_progress_verdict_does_not_depend_on_server_names() {
    let named = |name| slices::named(name).expect("the slice exists");
    let mut stuck = 0;
    for mutation in Mutation::ALL {
        for name in ["replication", "pre-vote", "step-down"] {
            stuck += compare(named(name), *mutation, 400);
        }
    }
    assert!(stuck >= 1000, "only {stuck} states were compared");
}

#[test]
fn the_progress_verdict_of_five_servers_does_not_depend_on_names() {
    let five = slices::named("replication-five").expect("the slice exists");
    assert!(compare(five, Mutation::NeverLearnsCommit, 3) > 0);
    assert_eq!(compare(five, Mutation::IgnoresLogs, 100), 0);
}
