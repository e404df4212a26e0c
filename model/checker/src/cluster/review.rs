//! Says what a check without a violation was worth: what happened in it, which claims were at stake, and
//! what its user asked for in vain.

use std::fmt;

use quorate_spec::property::{Claim, ClaimSet};
use quorate_testbed::rules::coverage::Coverage;
use quorate_testbed::rules::guards::Guards;
use quorate_testbed::rules::mutants::Mutation;
use quorate_testbed::rules::quorums::QuorumSizes;
use quorate_testbed::server::narrate::joined;
use serde::Serialize;

use super::doubt::Doubt;
use super::events::{Asked, EVENTS, RunEvent, in_words};
use super::outcome::Ending;
use super::remedy::FinishedCheck;
use super::scope::Restriction;
use crate::search::check::{SliceResult, Verdict};
use crate::slices::custom::ClusterSettings;
use crate::state_space::slice::Slice;
use crate::state_space::stakes::is_at_stake;

/// Something that a user asked for, and that never happened.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct CheckWarning {
    /// The whole warning, in sentences.
    pub text: String,
    /// The flags that would make it happen, if any are known.
    pub flag: Option<String>,
}

/// What happened in a check, and what never did. It prints all but the warnings.
#[derive(Clone, Default, Debug, Serialize)]
pub struct Review {
    /// The events that occurred in some run.
    pub happened: Vec<&'static str>,
    /// The events that occurred in no run.
    pub never_happened: Vec<&'static str>,
    /// The claims that a mistake could have broken in this check.
    pub at_stake: Vec<&'static str>,
    /// The other claims that were checked.
    pub not_at_stake: Vec<&'static str>,
    /// Whether a mutant's or a user's rule made a difference. `None` under the sound rules.
    pub rule_made_a_difference: Option<bool>,
    /// What the user asked for in vain.
    pub warnings: Vec<CheckWarning>,
    /// Questions that the check leaves open, and how to ask them.
    pub notes: Vec<String>,
    /// Why a further search could not confirm the result.
    pub doubts: Vec<String>,
    /// What the bounds rule out.
    pub limits: Vec<Restriction>,
    /// Whether the result rests on a guess, which no search with fewer guesses has confirmed.
    pub reduction_may_hide_violation: bool,
}

impl Review {
    /// The review of a user's cluster. `guards` have the coverage of its check.
    pub(super) fn of_cluster(check: &FinishedCheck<'_>, states: u64) -> Review {
        let slice = check.slice;
        let coverage = check.guards.coverage();
        let is_listed = |event: &RunEvent| {
            (event.concerns)(slice)
                && (!matches!(event.asked, Asked::By(_)) || check.setting_of(event).is_some())
        };
        let mut review = Review::of(&[(slice, &coverage)], &is_listed, &[]);

        if check.guards.repaired().is_some() {
            review.rule_made_a_difference = Some(check.rules_differ(states));
        }
        review.warnings = check.warnings(&review);
        review.notes = check.notes(&review);
        review
    }

    /// The review of what Stateright has searched, or of slices of the catalogue. Their authors chose what
    /// happens in those, so only a mutant or a claim gets a warning there. `None` after a violation.
    #[must_use]
    pub fn of_slices(
        checked: &[SliceResult],
        mutation: Option<Mutation>,
        claim: Option<Claim>,
    ) -> Option<Review> {
        if checked.is_empty() || checked.iter().any(|run| run.undeclared().next().is_some()) {
            return None;
        }

        let is_whole = checked.iter().all(|run| run.verdict() != Verdict::Incomplete);
        if let [run] = checked
            && run.slice.is_custom()
        {
            let settings = ClusterSettings::parse(run.slice.name).ok()?;
            let guards = Guards::of(mutation);
            guards.coverage().absorb(&run.coverage);
            let ending = if is_whole { Ending::Exhausted } else { Ending::Limit("time") };
            let check =
                FinishedCheck { settings: &settings, slice: &run.slice, guards: &guards, ending };

            let mut review = Review::of_cluster(&check, run.unique);
            if !is_whole && run.slice.guesses() {
                review.add_doubt(Doubt::NotRepeated);
            }
            return Some(review);
        }

        let seen: Vec<_> = checked.iter().map(|run| (&run.slice, &run.coverage)).collect();
        let is_listed = |event: &RunEvent| {
            let is_tuning = matches!(event.asked, Asked::By(names) if names != ["late-messages"]);
            !is_tuning && checked.iter().any(|run| (event.concerns)(&run.slice))
        };
        let broken =
            Vec::from_iter(checked.iter().flat_map(|run| &run.violations).map(|it| it.claim));
        let mut review = Review::of(&seen, &is_listed, &broken);

        if let Some(claim) = claim.filter(|it| !review.at_stake.contains(&it.name())) {
            let advice = format!("`quorate-model claims {claim}` shows the slices that do");
            review.warn(format!("nothing here put {claim} at stake. {advice}."));
        }
        if let Some(mutation) = mutation {
            let differs = checked.iter().any(mutant_made_a_difference);
            review.rule_made_a_difference = Some(differs);
            if !differs {
                review.warn(idle_mutant(mutation, is_whole));
            } else if is_whole {
                let only = ClaimSet::of(claim.as_slice());
                review.notes.push(harmless_mutant(mutation, only, is_whole));
            }
        }
        Some(review)
    }

    /// `broken` are the claims that have failed on purpose.
    fn of(
        seen: &[(&Slice, &Coverage)],
        is_listed: &dyn Fn(&RunEvent) -> bool,
        broken: &[Claim],
    ) -> Review {
        let occurs = |event: &&RunEvent| {
            seen.iter().any(|(slice, coverage)| (event.concerns)(slice) && event.is_in(coverage))
        };
        let (happened, never): (Vec<_>, Vec<_>) =
            EVENTS.iter().filter(|it| is_listed(it)).partition(occurs);

        let checked = seen.iter().fold(ClaimSet::NONE, |all, (slice, _)| all.union(slice.claims));
        let risks = |claim: &Claim| {
            broken.contains(claim) || seen.iter().any(|(slice, it)| is_risked(*claim, slice, it))
        };
        let (at_stake, others): (Vec<_>, Vec<_>) = checked.iter().partition(risks);

        Review {
            happened: happened.iter().map(|it| it.name).collect(),
            never_happened: never.iter().map(|it| it.name).collect(),
            at_stake: at_stake.into_iter().map(Claim::name).collect(),
            not_at_stake: others.into_iter().map(Claim::name).collect(),
            limits: Restriction::common_to(seen.iter().map(|(slice, _)| *slice)),
            reduction_may_hide_violation: seen.iter().any(|(slice, _)| slice.guesses()),
            ..Review::default()
        }
    }

    pub(super) fn warn(&mut self, text: String) {
        self.warnings.push(CheckWarning { text, flag: None });
    }

    /// The events that have happened, or with `false` those that never have, as a list in words.
    fn event_list(&self, happened: bool) -> String {
        let events = if happened { &self.happened } else { &self.never_happened };
        let mut words: Vec<_> = events.iter().copied().map(in_words).collect();
        if self.rule_made_a_difference == Some(happened) {
            words.push("a difference by the changed rule");
        }
        joined(words, ", ")
    }

    /// The warnings, with a line for each.
    pub fn warning_lines(&self) -> impl Iterator<Item = String> {
        self.warnings.iter().map(|it| format!("Warning: {}", it.text))
    }
}

/// Whether the broken rule has changed a step, and also the slice's number of states.
fn mutant_made_a_difference(run: &SliceResult) -> bool {
    run.coverage.has_difference()
        && crate::slices::named(run.slice.name).and_then(|it| it.pinned) != Some(run.unique)
}

/// Whether the claim was at stake in a search of this slice.
pub(super) fn is_risked(claim: Claim, slice: &Slice, coverage: &Coverage) -> bool {
    // Quorums of a chosen size can miss each other without any change of members.
    let is_sized = claim == Claim::QuorumIntersection && slice.quorums != QuorumSizes::MAJORITIES;
    is_sized && slice.claims.contains(claim)
        || is_at_stake(claim, slice, |witness| coverage.has_witness(witness))
}

/// The warning about a mutant whose rule has changed nothing.
pub(super) fn idle_mutant(mutation: Mutation, is_whole: bool) -> String {
    format!(
        "the broken rule never made a difference. {}",
        harmless_mutant(mutation, ClaimSet::NONE, is_whole)
    )
}

/// The note about a mutant that has passed. `only` are the claims that the user has chosen, if any.
pub(super) fn harmless_mutant(mutation: Mutation, only: ClaimSet, is_whole: bool) -> String {
    let name = mutation.name();
    let slice = mutation.slices()[0];
    let what = if only.is_empty() {
        "breaks no claim".to_owned()
    } else {
        format!("does not break {}", joined(only.iter(), " or "))
    };
    let place = if is_whole { "here" } else { "in the runs that were tried" };
    format!(
        "{name} {what} {place}. The slice {slice} catches it: `quorate-model mutants {name}` runs that."
    )
}

impl fmt::Display for Review {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let happened = self.event_list(true);
        write!(f, "Happened: {}", if happened.is_empty() { "nothing of note" } else { &happened })?;
        let never = self.event_list(false);
        if !never.is_empty() {
            write!(f, "\nNever happened: {never}")?;
        }

        if !self.not_at_stake.is_empty() {
            let risked = self.at_stake.len();
            let others = self.not_at_stake.len();
            write!(
                f,
                "\nClaims at stake: {risked}. Further claims, which nothing put to the test: {others}."
            )?;
        }

        if !self.limits.is_empty() {
            write!(f, "\nThe limits of this result, each with the flag that changes it:")?;
        }
        let width = self.limits.iter().map(|it| it.text.len()).fold(44, usize::max);
        for Restriction { text, flag } in &self.limits {
            write!(f, "\n  {text:<width$} {flag}")?;
        }
        self.notes.iter().chain(&self.doubts).try_for_each(|note| write!(f, "\n{note}"))
    }
}
