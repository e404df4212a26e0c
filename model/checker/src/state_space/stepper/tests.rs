//! The tables give the steps that the model takes without them, in every slice and for every mutant.

use std::collections::HashMap;

use stateright::Model;

use super::*;
use crate::rules::guards::Guards;
use crate::rules::mutants::Mutation;
use crate::search::reachable::reachable;
use crate::slices;
use crate::state_space::slice::Slice;

/// Whether the tables give the same successors as the model itself, in the same order.
fn agrees(stepper: &mut Stepper<'_>, state: &State) -> bool {
    stepper.step_from(state);
    let found = stepper.found.iter().map(|(_, next)| stepper.parts.state(next));
    found.eq(stepper.model.next_states(state))
}

/// The nearest states, at most this many.
fn nearest(model: &SliceModel, most: usize) -> Vec<State> {
    reachable(model.init_states(), &|state| model.next_states(state), most)
}

fn assert_agreement(slice: Slice, guards: Guards, most: usize) {
    let model = SliceModel::new(slice, guards);
    let mut stepper = Stepper::new(&model);
    for state in nearest(&model, most) {
        assert!(agrees(&mut stepper, &state), "other steps in {}: {state:?}", slice.name);
    }
}

#[test]
fn the_tables_agree_with_the_model_in_every_slice() {
    slices::all().into_iter().for_each(|slice| assert_agreement(slice, Guards::sound(), 500));
}

#[test]
fn the_tables_agree_with_the_model_for_every_mutant() {
    for mutation in Mutation::ALL {
        let slice = slices::named(mutation.slices()[0]).expect("the slice exists");
        assert_agreement(slice, Guards::broken(*mutation), 500);
    }
}

/// A key without the receiver would find the effect of a message on another server.
#[test]
fn an_incomplete_table_key_is_caught() {
    let slice = slices::named("election-async").expect("the slice exists");
    let model = SliceModel::new(slice, Guards::sound());
    let mut stepper = Stepper::new(&model);
    let states = nearest(&model, 500);
    assert!(states.iter().all(|state| agrees(&mut stepper, state)));
    let mut first = HashMap::new();
    for ((_, message, _), outcome) in &mut stepper.steps.arrivals.0 {
        *outcome = *first.entry(*message).or_insert(*outcome);
    }
    let noticed = states.iter().filter(|state| !agrees(&mut stepper, state)).count();
    assert!(noticed > 50, "only {noticed} wrong look-ups were noticed");
}
