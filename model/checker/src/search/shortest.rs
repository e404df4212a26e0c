//! Turns the shortest path to a violation into a readable trace, with the original server names.

use quorate_spec::property::{Claim, ClaimSet};

use crate::search::breadth_first::{Found, Search};
use crate::state_space::action::Action;
use crate::state_space::model::SliceModel;
use crate::state_space::state::State;

/// A readable trace: the initial state, then each action with the state after it. Server names stay
/// the same throughout.
pub struct Trace {
    /// The state before the first step.
    pub initial: State,
    /// The actions, each with the state after it.
    pub steps: Vec<(Action, State)>,
}

/// Converts a path of stored states into a trace with the original server names. It replays the
/// path from the initial state, and picks actions whose results are stored as the path's states.
/// `None` if the path is not possible in the model.
#[must_use]
pub fn plain_trace(model: &SliceModel, path: &[State]) -> Option<Trace> {
    let first = path.first()?;
    let mut initial = model.plain_initials().into_iter();
    let initial = initial.find(|initial| model.stored(initial.clone()) == *first)?;
    let mut at = initial.clone();
    let mut steps = Vec::new();
    for stored in path.iter().skip(1) {
        let leads_there = |(_, state): &(Action, State)| model.stored(state.clone()) == *stored;
        let direct = model.plain_steps(&at).into_iter().find(leads_there);
        let taken = match direct {
            Some(step) => vec![step],
            None => after_ticks(model, &at, stored)?,
        };
        steps.extend(taken);
        at = steps.last()?.1.clone();
    }
    Some(Trace { initial, steps })
}

/// The steps from a state of a timed slice to a given stored state, including ticks that leave the
/// stored state unchanged. Where times no longer matter, stored states treat promises as over. The
/// trace has to show the ticks until they really are.
fn after_ticks(model: &SliceModel, from: &State, stored: &State) -> Option<Vec<(Action, State)>> {
    model.slice.clocks?;
    let here = model.stored(from.clone());
    let mut states: Vec<(Option<(Action, usize)>, State)> = vec![(None, from.clone())];
    let mut at = 0;
    while at < states.len() {
        for (action, next) in model.plain_steps(&states[at].1) {
            let reached = model.stored(next.clone());
            let ticks =
                matches!(action, Action::Advance(_) | Action::AdvanceAll | Action::Lapse(_));
            if reached == *stored {
                let mut steps = vec![(action, next)];
                while let (Some((action, before)), state) = &states[at] {
                    steps.push((*action, state.clone()));
                    at = *before;
                }
                steps.reverse();
                return Some(steps);
            }
            if ticks && reached == here && states.iter().all(|(_, state)| *state != next) {
                states.push((Some((action, at)), next));
            }
        }
        at += 1;
    }
    None
}

/// The shortest trace to a violation of `claim`, and the search that found it. The search keeps at
/// most `limit` states.
///
/// # Panics
/// If the path that was found is not possible in the model. A reduction is then not exact.
#[must_use]
pub fn shortest(model: &SliceModel, claim: Claim, limit: usize) -> (Found, Option<Trace>) {
    let found = Search { wanted: ClaimSet::of(&[claim]), limit, ..Search::default() }.run(model);
    let plain = |(_, path): &(Claim, Vec<State>)| {
        let trace = plain_trace(model, path);
        trace.expect("a path of the reduced model exists in the plain model")
    };
    let trace = found.violations.first().map(plain);
    (found, trace)
}
