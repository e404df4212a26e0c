//! Lists states by the plainest search: one thread, and whole states instead of fingerprints.

use std::collections::HashSet;

use quorate_checker::state_space::state::State;

/// The states that `next` reaches from the initial ones, nearest first. The search stops once it has
/// `limit` of them.
pub(crate) fn reachable(
    initial: Vec<State>,
    next: &dyn Fn(&State) -> Vec<State>,
    limit: usize,
) -> Vec<State> {
    let mut seen: HashSet<State, foldhash::fast::FixedState> = HashSet::default();
    let mut states = initial;
    states.retain(|state| seen.insert(state.clone()));
    let mut at = 0;
    while at < states.len() && states.len() < limit {
        let successors = next(&states[at]);
        states.extend(successors.into_iter().filter(|state| seen.insert(state.clone())));
        at += 1;
    }
    states
}
