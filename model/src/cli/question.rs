//! Finds the run that the arguments of `quorate-model explore` ask for. It is the run that `check`
//! prints for the same arguments.

use quorate_checker::search::actors::ActorTrace;
use quorate_checker::search::check::TRACE_LIMIT;
use quorate_checker::search::shortest::{Trace, shortest_of};
use quorate_checker::slices;
use quorate_checker::state_space::slice::{Declared, Slice};
use quorate_model::explorer::{ActorWalk, Counterexample, DatedRoute, SliceWalk, Walk};
use quorate_spec::property::{Claim, ClaimSet};
use quorate_testbed::rules::mutants::Mutation;
use quorate_testbed::rules::released::{Release, corrected};

use super::{Usage, grouped, spinner};

/// The slice that is explored unless another one is named.
const DEFAULT: &str = "replication";

/// The same with `--actors`.
const DEFAULT_OF_ACTORS: &str = "actors";

/// What the arguments name.
#[derive(Default)]
pub(super) struct Question<'a> {
    pub(super) slice: Option<Slice>,
    pub(super) mutation: Option<Mutation>,
    pub(super) claim: Option<Claim>,
    /// The claim that a saved run was about. Unlike `claim`, it need not fail.
    pub(super) expected: Option<Claim>,
    pub(super) steps: Option<&'a [usize]>,
    /// The release under whose rules the steps are replayed. A search never has one.
    pub(super) release: Option<Release>,
}

/// What the direct model has to show.
pub(super) enum Answer {
    Start(SliceWalk),
    Run(SliceWalk, Trace),
    Violation(Counterexample),
}

/// A run of the actor model, and the claim that is false at its end.
type ActorRun = (ActorTrace, Option<Claim>);

/// Runs a search, and shows a progress line meanwhile.
pub(super) fn searched<T>(search: impl FnOnce() -> T) -> T {
    let _progress = spinner().with_message("searching for the shortest trace");
    search()
}

impl Question<'_> {
    /// The same steps with the rules that they need, unless these are known. `None` if no rules fit.
    pub(super) fn dated(&self, actors: bool) -> Option<DatedRoute> {
        let steps = self.steps.filter(|_| self.release.is_none())?;
        DatedRoute::of_steps(&self.slice?, self.mutation, actors, self.claim, steps)
    }

    /// The answer of the direct model.
    pub(super) fn of_slices(&self) -> Result<Answer, Usage> {
        let names = self.mutation.map_or(&[DEFAULT][..], Mutation::slices);
        let slices: Vec<Slice> = match self.slice {
            Some(slice) => vec![slice],
            None => names.iter().filter_map(|name| slices::named(name)).collect(),
        };
        let first = SliceWalk::as_in(slices[0], self.mutation, self.release);
        let wanted = self.wanted(&slices[0])?;

        if let Some(route) = self.steps {
            return self.along(first, wanted, route);
        }
        if !self.is_search() {
            return Ok(Answer::Start(first));
        }

        let mut is_whole = true;
        let search = |slice: &Slice| {
            let walk = SliceWalk::of(*slice, self.mutation);
            let (search, trace) = shortest_of(walk.model(), wanted, TRACE_LIMIT);
            is_whole &= !search.stopped;
            Counterexample::along(walk, wanted, trace?)
        };
        let found = searched(|| slices.iter().find_map(search));
        found.map(Answer::Violation).ok_or_else(|| self.nothing_fails(&slices, is_whole))
    }

    fn along(
        &self,
        mut walk: SliceWalk,
        wanted: ClaimSet,
        route: &[usize],
    ) -> Result<Answer, Usage> {
        let trace = Trace::follow(route, &walk.initials(), |state| walk.steps(state));
        let trace = trace.map_err(no_such_step)?;
        let shown = self.shown_among(walk.model().false_claims(trace.end()).intersection(wanted));
        if !shown.is_empty() {
            let mut found = Counterexample::along(walk, shown, trace).expect("a claim is false");
            if let Some(claim) = self.expected {
                found.walk.expect(claim);
            }
            return Ok(Answer::Violation(found));
        }
        if let Some(claim) = self.expected {
            walk.expect(claim);
        }

        // Up to release 4, this claim also failed where cut links prevented a transfer.
        if self.claim == Some(Claim::TransferProgress) && trace.end().budget.cut != 0 {
            say_folded!("{}", corrected(Claim::TransferProgress));
        } else {
            self.expects_no_violation()?;
        }
        Ok(Answer::Run(walk.starting_at(trace.initial.clone()), trace))
    }

    /// The answer of the actor model: the walk, and the run if there is one to show.
    pub(super) fn of_actors(&self) -> Result<(ActorWalk, Option<ActorRun>), Usage> {
        let name = self.slice.map_or(DEFAULT_OF_ACTORS, |slice| slice.name);
        let family = slices::family(name);
        let walk = |slice: &Slice| {
            ActorWalk::as_in(slice, self.mutation, self.release).ok_or_else(|| no_actors(slice))
        };

        if let Some(route) = self.steps {
            let mut walk = walk(&family[0])?;
            let wanted = self.wanted(&family[0])?;
            let trace = walk.follow(route).map_err(no_such_step)?;
            let broken = walk.model().raft.false_claims(&walk.cluster(trace.end()));
            let shown = self.shown_among(broken.intersection(wanted));
            walk.show(&trace, shown);
            if let Some(claim) = self.expected {
                walk.expect(claim);
            }

            let claim = walk.broken(&trace, shown);
            if claim.is_none() {
                self.expects_no_violation()?;
            }
            return Ok((walk, Some((trace, claim))));
        }

        if !self.is_search() {
            return Ok((walk(&family[0])?, None));
        }

        let checks = |slice: &&Slice| self.claim.is_none_or(|claim| slice.claims.contains(claim));
        if !family.iter().any(|slice| checks(&slice)) {
            // This returns the error for a claim that is not checked.
            self.wanted(&family[0])?;
        }

        for slice in family.iter().filter(checks) {
            let mut walk = walk(slice)?;
            let wanted = self.wanted(slice)?;
            if let Some(trace) = searched(|| walk.find_counterexample(wanted)) {
                let claim = walk.broken(&trace, wanted);
                return Ok((walk, Some((trace, claim))));
            }
        }

        let is_whole = family.iter().all(|it| it.pinned.is_some_and(|it| it < TRACE_LIMIT as u64));
        if self.claim.is_some() {
            return Err(self.nothing_fails(&family, is_whole));
        }

        let most = grouped(TRACE_LIMIT as u64);
        say_folded!(
            "No claim fails in {name} with actors, in a search of up to {most} states. {MAY_HIDE}. \
             The Explorer opens at the start.\n"
        );
        Ok((walk(&family[0])?, None))
    }

    /// The false claims of which the page shows the first. The expected claim takes precedence.
    fn shown_among(&self, broken: ClaimSet) -> ClaimSet {
        let expected = broken.intersection(ClaimSet::of(self.expected.as_slice()));
        if expected.is_empty() { broken } else { expected }
    }

    pub(super) fn is_search(&self) -> bool {
        self.mutation.is_some() || self.claim.is_some()
    }

    /// The claims to look for in this slice. In a mutant's own slices, that is the claim which must catch it.
    fn wanted(&self, slice: &Slice) -> Result<ClaimSet, Usage> {
        let own =
            self.mutation.filter(|it| it.slices().contains(&slice.name) && self.steps.is_none());
        let Some(claim) = self.claim.or(own.map(Mutation::killer)) else {
            return Ok(match slice.declared {
                Declared::Violated(claim) if self.steps.is_none() => slice.claims.without(claim),
                _ => slice.claims,
            });
        };

        if !slice.claims.contains(claim) {
            let advice = format!("`quorate-model claims {claim}` shows where it is");
            return Err(Usage(format!("{claim} is not checked in slice {}; {advice}", slice.name)));
        }
        Ok(ClaimSet::of(&[claim]))
    }

    /// Steps that break no claim are fine, unless the arguments say which claim they break.
    fn expects_no_violation(&self) -> Result<(), Usage> {
        match self.claim {
            Some(claim) => Err(Usage(format!("{claim} holds after these steps: {OUTDATED}"))),
            None => Ok(()),
        }
    }

    fn nothing_fails(&self, slices: &[Slice], is_whole: bool) -> Usage {
        let names = slices.iter().map(|slice| slice.name).collect::<Vec<_>>().join(", ");
        Usage(match (self.mutation, self.claim) {
            _ if !is_whole => format!(
                "a search of up to {} states has found no violation in {names}, so there is no trace to show. \
                 `check` gives a verdict",
                grouped(TRACE_LIMIT as u64)
            ),
            (Some(mutation), claim) => format!(
                "slice {names} does not catch {}{}: leave the slice out, or choose {}. {MAY_HIDE}",
                mutation.name(),
                claim.map_or(String::new(), |claim| format!(" by {claim}")),
                mutation.slices().join(" or ")
            ),
            (None, claim) => format!(
                "{} holds in slice {names}, so there is no trace to show. {MAY_HIDE}. If you have broken a \
                 rule on purpose, build this program again",
                claim.map_or("every claim", Claim::name)
            ),
        })
    }
}

/// No search with fewer guesses follows the search for a trace.
const MAY_HIDE: &str =
    "A reduction may hide a violation from this search, but `check` gives a verdict";

const OUTDATED: &str =
    "they may belong to other rules or bounds; run `check` again, or leave out --steps";

fn no_such_step(followed: usize) -> Usage {
    Usage(format!("number {} of --steps is no possible step: {OUTDATED}", followed + 1))
}

fn no_actors(slice: &Slice) -> Usage {
    Usage(format!(
        "the actors lack a feature of slice {} (writes that a crash can lose, snapshots, \
         transfers, cut links, or an established leader): leave out --actors, or choose another slice",
        slice.name
    ))
}
