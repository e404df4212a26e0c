//! Lets Stateright check every state of a slice, as a second opinion on the project's own search.

use std::fmt::Debug;
use std::hash::Hash;
use std::thread::sleep;
use std::time::{Duration, Instant};

use quorate_spec::property::Claim;
use stateright::{Checker, HasDiscoveries, Model};

use crate::search::check::CheckOptions;
use crate::search::progress::{SearchProgress, resident_memory};
use crate::search::resources::{Resources, SearchError};
use crate::search::result::{ClaimViolation, SliceResult, Verdict};
use crate::state_space::model::SliceModel;
use crate::state_space::slice::Declared;

/// The longest time between two looks at a running search.
const LONGEST_PAUSE: Duration = Duration::from_millis(200);

/// Runs Stateright over the whole slice. It takes one step at a time from the actions of each state,
/// where the project's own search looks up what the parts of a state do.
///
/// A declared violation does not stop the search, so it cannot hide another one. Any other violation
/// stops the search.
pub(crate) fn exhaust(
    model: SliceModel,
    watch: &CheckOptions<'_>,
    resources: &Resources,
    start: Instant,
) -> SliceResult {
    let expects_violation = matches!(model.slice.declared, Declared::Violated(_));
    let StaterightRun { checker, stopped, error } =
        search(model, |model| model, watch, resources, start);

    let model = checker.model();
    let discoveries = checker.discoveries();
    let fails = |claim: &Claim| discoveries.contains_key(claim.name());
    let failing: Vec<Claim> = model.slice.claims.iter().filter(fails).collect();

    // If every claim has failed, the search ends early, and nothing is left to check.
    let whole = !stopped && (failing.is_empty() || expects_violation);
    let reach = if whole { Verdict::Exhausted } else { Verdict::Incomplete };

    let violation = |claim: &Claim| {
        let path = discoveries[claim.name()].clone().into_states();
        ClaimViolation::at(model, *claim, &path, false)
    };
    let mut violations: Vec<ClaimViolation> = failing.iter().map(violation).collect();
    violations.sort_by_key(|it| (Declared::Violated(it.claim) == model.slice.declared, it.steps));

    let unique = checker.unique_state_count();
    let generated = checker.state_count();
    let longest_run = Some(checker.max_depth().saturating_sub(1));
    SliceResult {
        error,
        longest_run,
        ..SliceResult::of(model, reach, violations, unique, generated)
    }
}

/// A search by Stateright that has ended.
pub(crate) struct StaterightRun<C> {
    pub(crate) checker: C,
    /// Whether a limit or an interruption ended the search.
    pub(crate) stopped: bool,
    /// The error, if that was the limit of memory.
    pub(crate) error: Option<SearchError>,
}

/// Runs Stateright's search of `searched` within the limits. `slice` finds the slice's own model in it.
pub(crate) fn search<M>(
    searched: M,
    slice: fn(&M) -> &SliceModel,
    watch: &CheckOptions<'_>,
    resources: &Resources,
    start: Instant,
) -> StaterightRun<impl Checker<M> + use<M>>
where
    M: Model + Send + Sync + 'static,
    M::State: Clone + PartialEq + Debug + Hash + Send + Sync,
    M::Action: Clone + PartialEq + Send + Sync,
{
    let expects_violation = matches!(slice(&searched).slice.declared, Declared::Violated(_));
    let stop = if expects_violation { HasDiscoveries::All } else { HasDiscoveries::AnyFailures };
    let checker = searched.checker().threads(watch.threads).finish_when(stop).spawn_dfs();

    let mut pause = Duration::from_millis(1);
    let memory_limit = resources.memory_limit();
    let mut error = None;
    while !checker.is_done() {
        sleep(pause);
        pause = (pause * 2).min(LONGEST_PAUSE);
        (watch.progress)(&SearchProgress::of_states(checker.unique_state_count(), start));

        if let Some(limit) = memory_limit
            && resident_memory() > Some(limit)
        {
            error = Some(SearchError::Memory(limit));
        }
        if error.is_some() || !watch.goes_on(start) {
            slice(checker.model()).stop();
        }
    }

    // Joining reports a panic of a checker thread. Stateright's own report would hide the panic.
    let checker = checker.join();
    // Stateright replays each discovery from the actions of every state, and a stopped model has none.
    let stopped = slice(checker.model()).resume();
    StaterightRun { checker, stopped, error }
}
