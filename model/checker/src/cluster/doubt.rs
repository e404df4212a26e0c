//! Says why a reduction may hide a violation from a check that has passed.

use std::fmt;

use quorate_testbed::server::narrate::counted;

use super::outcome::CheckOutcome;
use super::review::Review;

const FLAGS: &str = "--no-drop-dead-messages --no-forget-votes";

/// Why a pass still rests on a guess. It prints as a note.
#[derive(Clone, Copy)]
pub(super) enum Doubt {
    /// The search without guesses has stopped early. It has checked all runs of so many steps.
    Guesses(Option<usize>),
    /// The same, where the only guess is that a user's code ignores the numbers of rounds.
    Rounds(Option<usize>),
    /// The search for a disruption has a doubt.
    Disruption(&'static str),
    /// Another process runs the search without guesses.
    FurtherWorker,
    /// Stateright has searched, and it has no limit of states.
    Stateright,
    /// A user's lease can rest on a timestamp that every search forgets.
    OldTimestamps,
}

impl CheckOutcome {
    /// The outcome with what the search without guesses has left open. `None` confirms the pass.
    pub(super) fn with_doubt(mut self, doubt: Option<Doubt>) -> CheckOutcome {
        if let Some(review) = &mut self.review {
            match doubt {
                Some(doubt) => review.add_doubt(doubt),
                None => review.reduction_may_hide_violation = false,
            }
        }
        self
    }
}

impl Review {
    pub(super) fn add_doubt(&mut self, doubt: Doubt) {
        self.reduction_may_hide_violation = true;
        self.notes.push(doubt.to_string());
    }
}

impl fmt::Display for Doubt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("A reduction may hide a violation. ")?;
        match *self {
            Doubt::Guesses(steps) => write!(
                f,
                "The search without guesses stopped at a limit, {}. {FLAGS} runs that search alone.",
                reach(steps)
            ),
            Doubt::Rounds(steps) => write!(
                f,
                "The search renumbers the rounds of reads, which is exact unless your code uses their \
                 numbers. The search with the real numbers stopped at a limit, {}.",
                reach(steps)
            ),
            Doubt::Disruption(cluster) => write!(
                f,
                "For NonDisruption, the search without guesses did not end here. Run it alone: {cluster} {FLAGS}"
            ),
            Doubt::FurtherWorker => {
                f.write_str("Only worker 0 searches again without guesses, so its verdict counts.")
            }
            Doubt::Stateright => {
                write!(f, "Stateright's search is not repeated without guesses. {FLAGS} runs that search.")
            }
            Doubt::OldTimestamps => f.write_str(
                "Your lease_start can begin a lease from a request that is older than a lease. Every \
                 search forgets the age of such a request.",
            ),
        }
    }
}

fn reach(steps: Option<usize>) -> String {
    match steps {
        Some(steps) => format!("after all runs of up to {}", counted(steps, "step")),
        None => "before its first step".to_owned(),
    }
}
