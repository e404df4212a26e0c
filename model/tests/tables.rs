//! The tables give the steps that the model takes without them, in every slice and for every mutant.

use quorate_checker::slices;
use quorate_checker::state_space::model::SliceModel;
use quorate_checker::state_space::progress::Benign;
use quorate_checker::state_space::slice::Slice;
use quorate_checker::state_space::state::State;
use quorate_checker::state_space::stepper::Stepper;
use quorate_checker::state_space::verdicts::{ABOUT_LOGS, ABOUT_MATCHES, ABOUT_READS};
use quorate_spec::property::ClaimSet;
use quorate_testbed::rules::guards::Guards;
use quorate_testbed::rules::mutants::Mutation;
use quorate_testbed::rules::witness::Witness;
use stateright::Model;

use crate::common::reachable::reachable;

/// Whether the tables give the same successors as the model itself, in the same order.
fn agrees(model: &SliceModel, stepper: &mut Stepper<'_>, state: &State) -> bool {
    stepper.successors(state) == model.next_states(state)
}

/// The nearest states, at most this many.
fn nearest(model: &SliceModel, most: usize) -> Vec<State> {
    reachable(model.init_states(), &|state| model.next_states(state), most)
}

fn assert_agreement(slice: Slice, guards: Guards, most: usize) {
    let model = SliceModel::new(slice, guards);
    let mut stepper = Stepper::new(&model);
    for state in nearest(&model, most) {
        assert!(agrees(&model, &mut stepper, &state), "other steps in {}: {state:?}", slice.name);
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
    assert!(states.iter().all(|state| agrees(&model, &mut stepper, state)));
    stepper.confuse_receivers();
    let noticed = states.iter().filter(|state| !agrees(&model, &mut stepper, state)).count();
    assert!(noticed > 50, "only {noticed} wrong look-ups were noticed");
}

/// A key that omits something would give a violation the verdict of an earlier, sound state.
#[test]
fn cached_verdicts_equal_fresh_ones() {
    let claims = ABOUT_LOGS.union(ABOUT_MATCHES).union(ABOUT_READS);
    let mut violated = ClaimSet::NONE;
    for (mutation, slice) in [
        (Mutation::CountsOwnUnwritten, "replication-crash-two"),
        (Mutation::AppendsWithoutMatch, "replication-stepwise"),
        (Mutation::OldMajorityDecides, "replace"),
        (Mutation::ChangesInOneStep, "actors"),
        (Mutation::CompactsUncommitted, "snapshots-two"),
        (Mutation::AcksOwnLength, "replication-stepwise"),
        (Mutation::ReadsAreForgotten, "reads"),
        (Mutation::LeaseOneTickLonger, "lease-smallest"),
    ] {
        let slice = slices::named(slice).expect("the slice exists");
        let model = SliceModel::new(slice, Guards::broken(mutation));
        for state in nearest(&model, 10_000) {
            // Steps and benign runs also judge reads.
            let elsewhere = state.broken.union(model.progress(&state));
            for claim in claims.intersection(slice.claims).iter() {
                let holds = model.cluster(&state).holds(claim);
                let fresh = holds && !elsewhere.contains(claim);
                assert_eq!(
                    model.holds(&state, claim),
                    fresh,
                    "{claim} under {mutation:?}: {state:?}"
                );
                violated.require(claim, holds);
            }
        }
    }
    assert_eq!(violated, claims);
}

#[test]
fn a_cached_verdict_does_not_hide_a_witness_in_the_messages() {
    let slice = slices::named("reads-restart").expect("it is in the catalogue");
    let model = SliceModel::new(slice, Guards::sound());
    let states = nearest(&model, usize::MAX);
    for state in &states {
        assert!(model.false_claims(&State { net: Default::default(), ..state.clone() }).is_empty());
    }
    assert!(!model.coverage().has_witness(Witness::ReadsOfTwoRounds));
    assert!(states.iter().all(|state| model.false_claims(state).is_empty()));
    assert!(model.coverage().has_witness(Witness::ReadsOfTwoRounds));
}

/// With a key that omits something, the first of two states would decide for both.
#[test]
fn benign_runs_give_the_same_verdicts_in_any_order_of_states() {
    let mut with_both_verdicts = 0;
    for mutation in Mutation::ALL {
        let slice = slices::named(mutation.slices()[0]).expect("the slice exists");
        if slice.claims.intersection(Benign::CLAIMS).is_empty() {
            continue;
        }
        let [one, other] = [(); 2].map(|()| SliceModel::new(slice, Guards::broken(*mutation)));
        let states = nearest(&one, 300);
        let verdicts: Vec<_> = states.iter().map(|state| one.progress(state)).collect();
        for (state, verdict) in states.iter().zip(&verdicts).rev() {
            assert_eq!(other.progress(state), *verdict, "under {mutation:?}: {state:?}");
        }
        with_both_verdicts += usize::from(verdicts.iter().any(|it| *it != verdicts[0]));
    }
    assert!(with_both_verdicts >= 3, "only {with_both_verdicts} mutants can show a wrong key");
}
