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

/// Runs Stateright over the whole slice. It takes one step at a time from the actions of each state,
/// where the project's own search looks up what the parts of a state do. A declared violation does not stop the search, so it
/// cannot hide another one. Any other violation stops the search.
pub(crate) fn exhaust(
    model: SliceModel,
    watch: (&CheckOptions<'_>, &Resources),
    start: Instant,
) -> SliceResult {
    let expects = matches!(model.slice.declared, Declared::Violated(_));
    // Stateright replays each discovery from the actions of every state. A stopped model has no
    // actions, so the search has resumed it.
    let (checker, stopped, error) = search(model, |model| model, watch, start);
    let (model, discoveries) = (checker.model(), checker.discoveries());
    let name = |claim: &Claim| discoveries.contains_key(claim.name());
    let failing: Vec<Claim> = model.slice.claims.iter().filter(name).collect();
    // If every claim has failed, the search ends early, and nothing is left to check.
    let whole = !stopped && (failing.is_empty() || expects);
    let reach = if whole { Verdict::Exhausted } else { Verdict::Incomplete };
    let violation = |claim: &Claim| {
        let path = discoveries[claim.name()].clone().into_states();
        ClaimViolation::at(model, *claim, &path, false)
    };
    let mut violations: Vec<ClaimViolation> = failing.iter().map(violation).collect();
    violations.sort_by_key(|it| (Declared::Violated(it.claim) == model.slice.declared, it.steps));
    let states = (checker.unique_state_count(), checker.state_count());
    SliceResult { error, ..SliceResult::of(model, reach, violations, states) }
}

/// Stateright's search of `searched`, a model of the slice, whether a limit ended it, and whether
/// that was the limit of memory.
/// `slice` finds the slice's own model in it.
pub(crate) fn search<M>(
    searched: M,
    slice: fn(&M) -> &SliceModel,
    (watch, resources): (&CheckOptions<'_>, &Resources),
    start: Instant,
) -> (impl Checker<M> + use<M>, bool, Option<SearchError>)
where
    M: Model + Send + Sync + 'static,
    M::State: Clone + PartialEq + Debug + Hash + Send + Sync,
    M::Action: Clone + PartialEq + Send + Sync,
{
    let expects = matches!(slice(&searched).slice.declared, Declared::Violated(_));
    let stop = if expects { HasDiscoveries::All } else { HasDiscoveries::AnyFailures };
    let checker = searched.checker().threads(watch.threads).finish_when(stop).spawn_dfs();
    let mut pause = Duration::from_millis(1);
    let (memory, mut error) = (resources.memory_limit(), None);
    while !checker.is_done() {
        sleep(pause);
        pause = (pause * 2).min(Duration::from_millis(200));
        (watch.progress)(&SearchProgress::of_states(checker.unique_state_count(), start));
        error = error
            .or(memory.filter(|limit| resident_memory() > Some(*limit)).map(SearchError::Memory));
        if error.is_some() || !watch.goes_on(start) {
            slice(checker.model()).stop();
        }
    }
    // Joining reports a panic of a checker thread. Stateright's own report would hide the panic.
    let checker = checker.join();
    let stopped = slice(checker.model()).resume();
    (checker, stopped, error)
}
