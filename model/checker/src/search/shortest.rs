//! Turns the shortest path to a violation into a readable trace, with the original server names.
//!
//! The search is breadth-first, so its first path to a violation is a shortest one. That path has *stored*
//! states, which the reductions have renamed and simplified. A trace has *plain* states, in which each
//! server keeps its name.

use std::collections::VecDeque;

use quorate_spec::property::{Claim, ClaimSet};

use crate::search::breadth_first::{Search, SearchResult};
use crate::state_space::action::Action;
use crate::state_space::model::SliceModel;
use crate::state_space::state::{SampledFutures, State};

/// A readable trace: the initial state, then each action with the state after it. Server names stay
/// the same throughout.
pub struct Trace<A = Action, S = State> {
    /// The state before the first step.
    pub initial: S,
    /// The actions, each with the state after it.
    pub steps: Vec<(A, S)>,
}

impl<A: Clone, S: Clone> Trace<A, S> {
    /// A trace without steps.
    pub fn new(initial: S) -> Self {
        Trace { initial, steps: Vec::new() }
    }

    /// The trace with one more step.
    #[must_use]
    pub fn then(&self, action: A, state: S) -> Self {
        let steps = self.steps.iter().cloned().chain([(action, state)]).collect();
        Trace { initial: self.initial.clone(), steps }
    }

    /// The actions without the states.
    pub fn actions(&self) -> Vec<A> {
        self.steps.iter().map(|(action, _)| action.clone()).collect()
    }

    /// The state after the last step.
    pub fn end(&self) -> &S {
        self.steps.last().map_or(&self.initial, |(_, state)| state)
    }
}

/// Converts a path of stored states into a trace with the original server names. It replays the
/// path from the initial state, and picks actions whose results are stored as the path's states.
/// `None` if the path is not possible in the model.
#[must_use]
pub(crate) fn plain_trace(model: &SliceModel, path: &[State]) -> Option<Trace> {
    let stored = |state: &State| model.stored(state.sampling(SampledFutures::All));
    let is_tick = |action: &Action| {
        let ticks = matches!(action, Action::Advance(_) | Action::AdvanceAll | Action::Lapse(_));
        ticks && model.slice.clocks.is_some()
    };
    trace_along(path, model.numbered_initials(), |it| model.plain_steps(it), stored, is_tick)
}

/// Finds a real run along this path of stored states. It tries the initial states in order.
pub(crate) fn trace_along<A: Clone, S: Clone + PartialEq>(
    path: &[State],
    initial: Vec<S>,
    steps: impl Fn(&S) -> Vec<(A, S)>,
    stored: impl Fn(&S) -> State,
    is_tick: impl Fn(&A) -> bool,
) -> Option<Trace<A, S>> {
    let (first, rest) = path.split_first()?;
    let mut starts = initial.into_iter().filter(|state| stored(state) == *first);

    starts.find_map(|start| {
        let mut trace = Trace::new(start);
        for target in rest {
            trace.steps.extend(steps_to(trace.end(), target, &steps, &stored, &is_tick)?);
        }
        Some(trace)
    })
}

/// The steps from a state to one that is stored as `target`. Where times no longer matter, stored
/// states treat promises as over. A trace has to show the ticks until they really are, although
/// these leave the stored state unchanged.
pub fn steps_to<A: Clone, S: Clone + PartialEq>(
    from: &S,
    target: &State,
    steps: impl Fn(&S) -> Vec<(A, S)>,
    stored: impl Fn(&S) -> State,
    is_tick: impl Fn(&A) -> bool,
) -> Option<Vec<(A, S)>> {
    let here = stored(from);
    let mut seen = vec![from.clone()];
    let mut traces = VecDeque::from([Trace::new(from.clone())]);

    while let Some(trace) = traces.pop_front() {
        for (action, next) in steps(trace.end()) {
            let reached = stored(&next);
            if reached == *target {
                return Some(trace.then(action, next).steps);
            }
            if is_tick(&action) && reached == here && !seen.contains(&next) {
                seen.push(next.clone());
                traces.push_back(trace.then(action, next));
            }
        }
    }
    None
}

/// The shortest trace to a violation of `claim`, and the search that found it. The search keeps at
/// most `limit` states.
#[must_use]
pub fn shortest(model: &SliceModel, claim: Claim, limit: usize) -> (SearchResult, Option<Trace>) {
    shortest_of(model, ClaimSet::of(&[claim]), limit)
}

/// The same for the first of these claims that fails.
#[must_use]
pub fn shortest_of(
    model: &SliceModel,
    wanted: ClaimSet,
    limit: usize,
) -> (SearchResult, Option<Trace>) {
    let found = Search { wanted, limit, ..Search::default() }.run(model);
    let path = found.violations.iter().map(|(_, path)| path).min_by_key(|path| path.len());
    let trace = path.and_then(|path| plain_trace(model, path));

    if path.is_some()
        && trace.is_none()
        && let Some(slice) = model.slice.remembering()
    {
        // A broken rule can use what the states have forgotten. Then the path is no real run.
        let rules = model.silent.protocol.rules.clone();
        return shortest_of(&SliceModel::new(slice, rules), wanted, limit);
    }
    (found, trace)
}

impl<A: Clone + PartialEq, S: Clone + PartialEq> Trace<A, S> {
    /// The position of the initial state among `initial`, then each action's position among the
    /// `steps` that are possible before it. These numbers name the trace in commands.
    pub fn route(&self, initial: &[S], steps: impl Fn(&S) -> Vec<(A, S)>) -> Option<Vec<usize>> {
        let mut route = vec![initial.iter().position(|state| *state == self.initial)?];
        let mut before = &self.initial;
        for (action, after) in &self.steps {
            route.push(steps(before).iter().position(|(other, _)| other == action)?);
            before = after;
        }
        Some(route)
    }

    /// The trace that [`Trace::route`] has named.
    ///
    /// # Errors
    /// How many numbers of the route can be followed, if not all.
    pub fn follow(
        route: &[usize],
        initial: &[S],
        steps: impl Fn(&S) -> Vec<(A, S)>,
    ) -> Result<Self, usize> {
        let first = route.first().and_then(|at| initial.get(*at)).ok_or(0_usize)?;
        let mut trace = Trace::new(first.clone());
        for (followed, at) in route.iter().enumerate().skip(1) {
            let step = steps(trace.end()).into_iter().nth(*at).ok_or(followed)?;
            trace.steps.push(step);
        }
        Ok(trace)
    }
}
