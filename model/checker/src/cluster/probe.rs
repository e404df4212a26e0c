//! Finds out quickly what can happen in a cluster, without judging any claim. A probe can miss an event,
//! but each event that it sees is in the cluster's state space. Its limits count work and not time, so
//! its result is the same on every machine.

use quorate_spec::property::ClaimSet;
use quorate_testbed::draws::Draws;
use quorate_testbed::rules::coverage::Coverage;
use quorate_testbed::rules::guards::Guards;
use stateright::Model;

use super::weights::StepWeights;
use crate::search::breadth_first::{Search, SearchResult};
use crate::search::interrupt::interrupted;
use crate::slices::custom::ClusterSettings;
use crate::state_space::model::SliceModel;
use crate::state_space::slice::Slice;

/// A small cluster is searched to its end, which has at most so many states.
const STATES: usize = 2_000;

/// The random runs in a larger cluster list so many possible actions in all.
const ACTIONS: usize = 120_000;

/// The length of a random run.
const STEPS: usize = 60;

/// What a probe has seen. It stops as soon as `is_enough` accepts that.
pub(super) fn probe(
    slice: Slice,
    guards: &Guards,
    is_enough: &dyn Fn(&Coverage) -> bool,
) -> Coverage {
    let model = SliceModel::new(Slice { claims: ClaimSet::NONE, ..slice }, guards.apart());
    let coverage = model.coverage().clone();
    let goes_on = || interrupted().is_none() && !is_enough(&coverage);

    // A verdict records the witnesses of its state.
    let rejects = |state: &_| !model.false_claims(state).is_empty();
    let hook = |_: &SearchResult| goes_on();
    let search =
        Search { limit: STATES, rejects: Some(&rejects), hook: Some(&hook), ..Search::default() };
    if !search.run(&model).stopped {
        return coverage;
    }

    let initial = model.plain_initials();
    let mut draws = Draws(0);
    let mut listed = 0;
    while listed < ACTIONS && goes_on() {
        let mut state = initial[draws.below(initial.len() as u64) as usize].clone();
        let mut weights = StepWeights::new(Draws(draws.draw()));
        for _ in 0..STEPS {
            let mut actions = Vec::new();
            model.actions(&state, &mut actions);
            listed += 1 + actions.len();
            let Some((_, next)) = weights.step(&model, &state, actions) else { break };
            rejects(&next);
            state = next;
        }
    }
    coverage
}

/// A setting with a new value.
pub(super) type Change = (&'static str, String);

/// The change as a flag.
pub(super) fn flag((name, value): &Change) -> String {
    match value.as_str() {
        "true" => format!("--{name}"),
        "false" => format!("--no-{name}"),
        value => format!("--{name} {value}"),
    }
}

/// The cluster with these changes, if there is such a cluster and the changes have an effect and need no note.
pub(super) fn changed(settings: &ClusterSettings, changes: &[Change]) -> Option<Slice> {
    let known = settings.notes(&settings.slice().ok()?);
    let mut settings = settings.clone();
    for (name, value) in changes {
        settings.put(name, value);
    }

    let slice = settings.slice().ok()?;
    settings.have_effect(&slice).ok()?;
    let has_new_note = settings.notes(&slice).iter().any(|note| !known.contains(note));
    if has_new_note { None } else { Some(slice) }
}
