//! Finds the rules under which a saved run was made: the present ones, or those of an earlier release.

use quorate_checker::search::shortest::Trace;
use quorate_checker::state_space::slice::Slice;
use quorate_spec::property::Claim;
use quorate_testbed::rules::mutants::Mutation;
use quorate_testbed::rules::released::{Release, first_replay};

use super::actors::ActorWalk;
use super::slice::SliceWalk;
use super::walk::Walk;
use crate::explorer::files::import::actions_of;

/// A run through a walk.
pub(crate) type WalkTrace<W> = Trace<<W as Walk>::Action, <W as Walk>::State>;

/// A run through a slice, with the rules that it needs.
pub struct DatedRoute {
    /// The release whose rules the run needs. `None` if the present protocol allows it.
    pub release: Option<Release>,
    /// The numbers of the run under those rules.
    pub route: Vec<usize>,
}

impl DatedRoute {
    /// The run that `--steps` names. If there is a claim, it is false at the end of that run.
    #[must_use]
    pub fn of_steps(
        slice: &Slice,
        mutation: Option<Mutation>,
        actors: bool,
        claim: Option<Claim>,
        steps: &[usize],
    ) -> Option<DatedRoute> {
        if actors {
            let walk_of = |release| ActorWalk::as_in(slice, mutation, release);
            return DatedRoute::find(walk_of, |walk| numbered(walk, steps, claim));
        }
        let walk_of = |release| Some(SliceWalk::as_in(*slice, mutation, release));
        DatedRoute::find(walk_of, |walk| numbered(walk, steps, claim))
    }

    /// The run that `trace_in` finds under the latest possible rules.
    pub(crate) fn find<W: Walk>(
        walk_of: impl Fn(Option<Release>) -> Option<W>,
        mut trace_in: impl FnMut(&W) -> Option<WalkTrace<W>>,
    ) -> Option<DatedRoute> {
        let (release, (walk, trace)) = first_replay(|release| {
            let walk = walk_of(release)?;
            trace_in(&walk).map(|trace| (walk, trace))
        })?;

        // A changed rule also shifts the numbers of steps that are still possible.
        let present = release.and_then(|_| walk_of(None)).filter(|it| agrees(it, &walk, &trace));
        let (release, walk) = present.map_or((release, walk), |present| (None, present));

        let route = trace.route(&walk.initials(), |state| walk.steps(state))?;
        Some(DatedRoute { release, route })
    }
}

fn numbered<W: Walk>(walk: &W, steps: &[usize], claim: Option<Claim>) -> Option<WalkTrace<W>> {
    let trace = Trace::follow(steps, &walk.initials(), |state| walk.steps(state)).ok()?;
    let verdicts = walk.verdicts(trace.end());
    let fails = |claim: Claim| verdicts.iter().any(|it| it.claim == claim.name() && !it.holds);
    claim.is_none_or(fails).then_some(trace)
}

/// Whether the present walk has every step of the earlier one's run, and the same verdicts at its end.
fn agrees<W: Walk>(present: &W, earlier: &W, trace: &WalkTrace<W>) -> bool {
    let states = [&trace.initial].into_iter().chain(trace.steps.iter().map(|(_, state)| state));
    present.initials().contains(&trace.initial)
        && states.zip(&trace.steps).all(|(before, step)| present.steps(before).contains(step))
        && present.verdicts(trace.end()) == earlier.verdicts(trace.end())
}

/// A recorded run, with the release whose rules it needs. These are the latest rules under which the run
/// ends in a violation, or else is possible at all. The path of an export's `link` must be possible too.
///
/// # Errors
/// Why the present rules refuse the run, if all others do too.
pub fn recorded_walk<W: Walk<State = usize>, E>(
    link: Option<&str>,
    walk_of: impl Fn(Option<Release>) -> Result<W, E>,
) -> Result<(Option<Release>, W), E> {
    let has_link = |walk: &W| link.is_none_or(|link| actions_of(walk, link).is_ok());
    let possible = |release| walk_of(release).ok().filter(has_link);
    let found = first_replay(|release| possible(release).filter(ends_in_violation));
    match found.or_else(|| first_replay(possible)) {
        Some(found) => Ok(found),
        None => Ok((None, walk_of(None)?)),
    }
}

fn ends_in_violation(walk: &impl Walk<State = usize>) -> bool {
    let next = |at: &usize| walk.steps(at).pop().map(|(_, next)| next);
    let last = std::iter::successors(Some(walk.initial()), next).last();
    last.is_some_and(|last| walk.verdicts(&last).iter().any(|verdict| !verdict.holds))
}
