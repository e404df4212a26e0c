//! Checks slices and mutants within limits, reports progress, and returns one of four verdicts.

use std::time::{Duration, Instant};

use quorate_spec::property::ClaimSet;
use quorate_testbed::rules::guards::Guards;
use quorate_testbed::rules::mutants::Mutation;

use crate::search::breadth_first::{Search, SearchResult};
use crate::search::exhaust::exhaust;
use crate::search::interrupt::interrupted;
use crate::search::progress::{SearchProgress, peak_memory};
use crate::search::resources::Resources;
pub use crate::search::result::{ClaimViolation, SliceResult, Verdict, not_covered};
use crate::search::shortest::{Trace, shortest};
use crate::state_space::model::SliceModel;
use crate::state_space::slice::{Declared, Slice};

/// The default number of states that the search for a shortest trace may keep.
pub const TRACE_LIMIT: usize = 4_000_000;

/// The limits of a run, and how to watch it.
pub struct CheckOptions<'a> {
    /// The number of checker threads.
    pub threads: usize,
    /// A run that takes longer ends as INCOMPLETE.
    pub time_limit: Option<Duration>,
    /// Whether Stateright searches, as a second opinion. It does not find the shortest traces.
    pub stateright: bool,
    /// Called several times a second.
    pub progress: &'a dyn Fn(&SearchProgress),
}

impl CheckOptions<'_> {
    /// Whether a run that began at `start` has time left, and is not interrupted.
    pub(crate) fn goes_on(&self, start: Instant) -> bool {
        interrupted().is_none() && self.time_limit.is_none_or(|limit| start.elapsed() <= limit)
    }
}

/// Checks a slice of the sound specification.
///
/// # Panics
/// If a checker thread panics. The model is then wrong, and there is no verdict.
#[must_use]
pub fn check(slice: Slice, watch: &CheckOptions<'_>) -> SliceResult {
    check_under(slice, Guards::sound(), watch)
}

/// Checks a slice under the given rules, which may include a broken one.
///
/// # Panics
/// If a checker thread panics. The model is then wrong, and there is no verdict.
#[must_use]
pub fn check_under(slice: Slice, guards: Guards, watch: &CheckOptions<'_>) -> SliceResult {
    check_with(slice, guards, watch, &Resources::default())
}

/// The same with a limit of memory, a checkpoint or several processes. Stateright's search has only the
/// limit, and stops there.
///
/// # Panics
/// If a checker thread panics. The model is then wrong, and there is no verdict.
#[must_use]
pub fn check_with(
    slice: Slice,
    guards: Guards,
    watch: &CheckOptions<'_>,
    resources: &Resources,
) -> SliceResult {
    let start = Instant::now();
    let mut checked = run(slice, guards.clone(), watch, resources, start);

    // A broken rule can use what the states have forgotten. Then the path is no real run.
    while checked.violations.iter().any(|violation| violation.trace.is_none())
        && let Some(slice) = checked.slice.remembering()
    {
        // Stateright searches depth-first, and would get lost in endless rounds of reads.
        let watch = CheckOptions { stateright: watch.stateright && slice.renumbers, ..*watch };
        checked = run(slice, guards.clone(), &watch, &resources.without_checkpoint(), start);
    }

    let earlier = checked.continued.map_or(0.0, |(_, seconds)| seconds);
    SliceResult {
        seconds: earlier + start.elapsed().as_secs_f64(),
        peak_memory: peak_memory(),
        ..checked
    }
}

/// Chooses the model and the search for this slice.
fn run(
    slice: Slice,
    guards: Guards,
    watch: &CheckOptions<'_>,
    resources: &Resources,
    start: Instant,
) -> SliceResult {
    // `exhaust` has no limit of steps, so our own search takes a bounded slice.
    let bounded = matches!(slice.declared, Declared::Bounded(_));
    if slice.actors {
        super::actors::exhaust(slice, guards, watch, resources, start)
    } else if watch.stateright && !bounded {
        exhaust(SliceModel::new(slice, guards), watch, resources, start)
    } else {
        search(&SliceModel::new(slice, guards), watch, resources, start)
    }
}

/// Checks every state of the slice with the project's own search.
fn search(
    model: &SliceModel,
    watch: &CheckOptions<'_>,
    resources: &Resources,
    start: Instant,
) -> SliceResult {
    let (depth, declared) = match model.slice.declared {
        Declared::Exhausted => (usize::MAX, ClaimSet::NONE),
        Declared::Bounded(depth) => (depth, ClaimSet::NONE),
        Declared::Violated(claim) => (usize::MAX, ClaimSet::of(&[claim])),
    };

    let goes_on = |now: &SearchResult| {
        (watch.progress)(&SearchProgress::of_search(now, start));
        watch.goes_on(start)
    };
    let search = Search {
        threads: watch.threads,
        wanted: model.slice.claims,
        declared,
        depth,
        hook: Some(&goes_on),
        ..Search::default()
    };
    let found = search.run_with(model, resources);

    let reach = match (found.stopped, found.cut_short) {
        (true, _) => Verdict::Incomplete,
        (false, true) => Verdict::Bounded(depth),
        (false, false) => Verdict::Exhausted,
    };

    let violation = |(claim, path): &(_, Vec<_>)| ClaimViolation::at(model, *claim, path, true);
    let mut violations: Vec<ClaimViolation> = found.violations.iter().map(violation).collect();
    // Undeclared violations come first, and the shortest of them before the others.
    violations.sort_by_key(|violation| (declared.contains(violation.claim), violation.steps));

    SliceResult {
        depth: Some(found.depth),
        checked: found.checked,
        error: found.error,
        shares: found.shares,
        spilled: found.spilled,
        levels: found.levels,
        continued: found.continued,
        ..SliceResult::of(model, reach, violations, found.unique, found.generated)
    }
}

/// The result of searching for a mutant's violation.
pub struct Killed {
    /// The mutant that was checked.
    pub mutation: Mutation,
    /// The slice that caught the mutant. `None` if no slice did.
    pub slice: Option<Slice>,
    /// The shortest trace to a violation of the mutant's claim.
    pub trace: Option<Trace>,
    /// All claims that are false at the end of that trace.
    pub besides: ClaimSet,
    /// The number of unique states in all searches.
    pub unique: usize,
    /// The duration of the searches in seconds.
    pub seconds: f64,
}

/// Searches a mutant's slices for the shortest trace that violates the mutant's claim.
#[must_use]
pub fn kill(mutation: Mutation) -> Killed {
    let start = Instant::now();
    let mut unique = 0;
    for name in mutation.slices() {
        let Some(slice) = crate::slices::named(name) else { continue };
        let model = SliceModel::new(slice, Guards::broken(mutation));
        let (found, trace) = shortest(&model, mutation.killer(), TRACE_LIMIT);
        unique += found.unique;

        if let Some(trace) = trace {
            let besides = model.false_claims(trace.end());
            let seconds = start.elapsed().as_secs_f64();
            return Killed {
                mutation,
                slice: Some(slice),
                trace: Some(trace),
                besides,
                unique,
                seconds,
            };
        }
    }

    let seconds = start.elapsed().as_secs_f64();
    Killed { mutation, slice: None, trace: None, besides: ClaimSet::NONE, unique, seconds }
}
