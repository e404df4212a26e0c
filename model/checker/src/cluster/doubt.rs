//! Says why a reduction may hide a violation from a check that has found none.

use std::fmt;

use quorate_spec::property::Claim;
use quorate_testbed::server::narrate::{counted, grouped};

use super::outcome::CheckOutcome;
use super::review::Review;
use crate::search::interrupt::SIGNAL;
use crate::state_space::slice::Slice;

const FLAGS: &str = "--no-drop-dead-messages --no-forget-votes";

/// Why a result still rests on a guess. It prints as a note.
#[derive(Clone, Copy)]
pub(super) enum Doubt {
    /// The search with fewer guesses has stopped early.
    Guesses(EarlyStop),
    /// The same, where the only guess is that a user's code ignores the numbers of rounds.
    Rounds(EarlyStop),
    /// The code was edited, and the search without symmetry has stopped early.
    Names(EarlyStop),
    /// The search for this claim alone, in this cluster, has a doubt.
    Sequel(Claim, &'static str),
    /// No search with fewer guesses follows an incomplete search.
    NotRepeated,
    /// A user's lease can rest on a timestamp that every search forgets.
    OldTimestamps,
    /// The user's rule of this name asks how long ago a deadline has passed, which every search forgets.
    OldDeadlines(&'static str),
}

/// Where the search with fewer guesses has stopped.
#[derive(Clone, Copy)]
pub(super) struct EarlyStop {
    /// The name of the limit, as in `Ending::Limit`.
    pub(super) limit: &'static str,
    /// The search's limit of states, which is often not the user's.
    pub(super) most_states: Option<usize>,
    /// Every run of up to so many steps was checked.
    pub(super) checked: Option<usize>,
}

impl Doubt {
    /// The doubt of a search that is not repeated. `None` if its slice makes no guess.
    pub(super) fn unless_exact(slice: &Slice) -> Option<Doubt> {
        slice.guesses().then_some(Doubt::NotRepeated)
    }

    /// Where the search has stopped that should have settled this doubt.
    pub(super) fn stop(&self) -> Option<EarlyStop> {
        match *self {
            Doubt::Guesses(stop) | Doubt::Rounds(stop) | Doubt::Names(stop) => Some(stop),
            _ => None,
        }
    }
}

impl CheckOutcome {
    /// The outcome with what the further searches have left open. Without a doubt, the pass is confirmed.
    pub(super) fn with_doubts(mut self, doubts: impl IntoIterator<Item = Doubt>) -> CheckOutcome {
        if let Some(review) = &mut self.review {
            review.reduction_may_hide_violation = false;
            doubts.into_iter().for_each(|doubt| review.add_doubt(doubt));
        }
        self
    }
}

impl Review {
    pub(super) fn add_doubt(&mut self, doubt: Doubt) {
        self.add_doubt_in_words(doubt.to_string());
    }

    /// Adds a doubt about one of several slices.
    pub(super) fn add_doubt_about(&mut self, slice: &Slice, doubt: Doubt) {
        if slice.is_custom() {
            return self.add_doubt(doubt);
        }
        self.add_doubt_in_words(format!("{}: {doubt}", slice.name));
    }

    fn add_doubt_in_words(&mut self, doubt: String) {
        self.reduction_may_hide_violation = true;
        self.doubts.push(doubt);
    }
}

impl fmt::Display for Doubt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("A reduction may hide a violation. ")?;
        match *self {
            Doubt::Guesses(stop) => {
                write!(f, "The search with fewer guesses {stop}. Add {FLAGS} to run it alone.")
            }
            Doubt::Rounds(stop) => write!(
                f,
                "The search renumbers the rounds of reads, which is exact unless your code uses their \
                 numbers. The search with the real numbers {stop}."
            ),
            Doubt::Names(stop) => write!(
                f,
                "The code has changed since `just record`, so it may tell servers apart. The search \
                 without symmetry {stop}. Add --no-symmetry to run it alone."
            ),
            Doubt::Sequel(claim, cluster) => write!(
                f,
                "For {claim}, the search with fewer guesses did not end here. Run it alone: {cluster} {FLAGS}"
            ),
            Doubt::NotRepeated => write!(f, "Add {FLAGS} to check with fewer guesses."),
            Doubt::OldTimestamps => f.write_str(
                "Your lease_start can begin a lease from a request that is older than a lease. Every \
                 search forgets the age of such a request.",
            ),
            Doubt::OldDeadlines(rule) => write!(
                f,
                "Your {rule} treats a deadline that has passed differently from one that is due now. \
                 Every search forgets how long ago a deadline has passed."
            ),
        }
    }
}

impl fmt::Display for EarlyStop {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.limit, self.most_states) {
            (SIGNAL, _) => f.write_str("was interrupted")?,
            ("disk", _) => f.write_str("could not use its temporary files")?,
            ("states", Some(most)) => {
                write!(f, "stopped at its limit of {}", counted(grouped(most as u64), "state"))?;
            }
            (limit, _) => write!(f, "stopped at its limit of {limit}")?,
        }

        let Some(steps) = self.checked else { return Ok(()) };
        write!(f, ", after all runs of up to {}", counted(steps, "step"))
    }
}
