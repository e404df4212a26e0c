//! Searches again after a pass, without the reductions that could have hidden a violation.
//!
//! Some reductions *guess* what no server will use again, and a bug can prove them wrong. Symmetry assumes
//! that no claim and no rule tells servers apart, and an edit can prove that wrong. If such a search does
//! not end, the verdict has a doubt.

use std::time::Instant;

use super::ClusterCheck;
use super::doubt::{Doubt, EarlyStop};
use super::exhaustive::{find, outcome, reached_limit};
use super::limits::LimitWatch;
use super::outcome::{CheckOutcome, Ending};
use super::prepared::Prepared;
use super::review::Review;
use crate::search::breadth_first::SearchResult;
use crate::search::check::{SliceResult, Verdict};
use crate::slices::custom::ClusterSettings;
use crate::state_space::slice::Slice;

/// With fewer guesses, even a tiny cluster can have endless states. So that search may have only this many
/// states for each state of the first search, but at least [`FEWEST_STATES`] and at most [`MOST_STATES`].
const STATES_PER_STATE: usize = 50;
const FEWEST_STATES: usize = 50_000;
const MOST_STATES: usize = 450_000;

pub(super) const HIDDEN_BY_GUESS: &str =
    "A reduction hid this run from the first search. The search with fewer guesses found it.";
const HIDDEN_BY_SYMMETRY: &str =
    "Symmetry hid this run from the first search, so a claim or a rule tells servers apart.";

/// The result of a search after a pass. The error is the outcome that refutes the pass.
type Rechecked<T> = Result<T, Box<CheckOutcome>>;

/// A first search that has found no violation.
#[derive(Clone, Copy)]
pub(super) struct FirstPass {
    pub(super) states: usize,
    /// Whether the limit of steps has cut it short.
    pub(super) is_cut_short: bool,
}

impl FirstPass {
    /// The doubts that are left after all further searches. Without any, the pass is confirmed.
    pub(super) fn doubts(self, check: &Prepared, watch: &LimitWatch<'_>) -> Rechecked<Vec<Doubt>> {
        let about_names = self.doubt_about_names(check, watch)?;
        let about_guesses = self.doubt_about_guesses(check, watch)?;
        Ok(about_names.into_iter().chain(about_guesses).collect())
    }

    fn doubt_about_names(
        self,
        check: &Prepared,
        watch: &LimitWatch<'_>,
    ) -> Rechecked<Option<Doubt>> {
        let Some(finer) = check.without_symmetry() else { return Ok(None) };
        Ok(self.search(&finer, MOST_STATES, HIDDEN_BY_SYMMETRY, watch)?.map(Doubt::Names))
    }

    fn doubt_about_guesses(
        self,
        check: &Prepared,
        watch: &LimitWatch<'_>,
    ) -> Rechecked<Option<Doubt>> {
        let Some(finer) = check.with_fewer_guesses() else { return Ok(None) };
        let most = self.states.saturating_mul(STATES_PER_STATE).clamp(FEWEST_STATES, MOST_STATES);
        let doubt = if check.slice.guesses() { Doubt::Guesses } else { Doubt::Rounds };
        Ok(self.search(&finer, most, HIDDEN_BY_GUESS, watch)?.map(doubt))
    }

    /// Searches `finer` up to `most` states. Returns where the search has stopped, unless it has ended.
    fn search(
        self,
        finer: &Prepared,
        most: usize,
        preface: &str,
        first_watch: &LimitWatch<'_>,
    ) -> Rechecked<Option<EarlyStop>> {
        let limits = first_watch.limits.with_fewer_guesses(most);
        let watch = limits.watch(first_watch.start);
        let mut second = find(finer, finer.slice, &watch);

        if let Some(violation) = second.violation {
            second.violation = Some(violation.with_preface(preface));
            return Err(outcome(finer, second, first_watch).into());
        }

        let SearchResult { stopped, checked, cut_short, .. } = second.found;
        let limit = if stopped { reached_limit(&second.found, &watch) } else { "steps" };
        // If the limit of steps has cut both searches short, the verdict BOUNDED says so already.
        let is_unconfirmed = stopped || (cut_short && !self.is_cut_short);
        Ok(is_unconfirmed.then_some(EarlyStop { limit, most_states: limits.states, checked }))
    }
}

impl ClusterCheck {
    /// Adds the further searches to passes of Stateright, or of slices of the catalogue. Returns the first
    /// violation that they find. Otherwise `review` gets what they leave open.
    #[doc(hidden)]
    pub fn recheck(&self, checked: &[&SliceResult], review: &mut Review) -> Option<CheckOutcome> {
        let is_pass = |run: &&&SliceResult| run.verdict() == Verdict::Exhausted;
        if checked.iter().all(|run| is_pass(&run) && self.distrusts_guesses(&run.slice)) {
            review.reduction_may_hide_violation = false;
        }

        for run in checked.iter().filter(is_pass) {
            if let Err(refuted) = self.recheck_slice(run, review) {
                return Some(*refuted);
            }
        }
        self.warn_of_untested_disruption(review);
        None
    }

    /// The guesses of an unchanged slice are among its declared bounds, but only for the recorded code.
    fn distrusts_guesses(&self, slice: &Slice) -> bool {
        slice.is_custom() || self.mutation.is_some() || self.is_edited
    }

    fn recheck_slice(&self, run: &SliceResult, review: &mut Review) -> Rechecked<()> {
        let slice = run.slice;
        if !self.distrusts_guesses(&slice) {
            return Ok(());
        }

        let settings = match slice.is_custom() {
            true => ClusterSettings::parse(slice.name).expect("settings have written this name"),
            false => ClusterSettings::of_slice(&slice),
        };
        let cluster = self.with_settings(settings);
        let Ok(prepared) = cluster.prepare() else {
            review.add_doubt(Doubt::NotRepeated);
            return Ok(());
        };
        let check = Prepared { slice, ..prepared };

        let watch = cluster.limits.watch(Instant::now());
        let pass = FirstPass { states: run.unique as usize, is_cut_short: false };
        for doubt in pass.doubts(&check, &watch)? {
            review.add_doubt_about(&slice, doubt);
        }

        let overlap = cluster.search_for_disjoint_quorums(&check, &ClusterCheck::search);
        match overlap {
            Some(refuted) if refuted.ending == Ending::Violated => return Err(refuted.into()),
            _ if check.postpones_intersection => review.add_intersection(overlap.as_ref()),
            _ => {}
        }
        Ok(())
    }
}
