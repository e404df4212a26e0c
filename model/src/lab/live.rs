//! Checks a slice again while a person watches. Only a server on this machine can do that.

use std::sync::{Mutex, TryLockError};
use std::thread::available_parallelism;
use std::time::Duration;

use quorate_checker::search::check::{CheckOptions, SliceResult, Verdict, check_under};
use quorate_checker::slices;
use quorate_checker::state_space::slice::Slice;
use quorate_spec::property::Claim;
use quorate_testbed::rules::guards::Guards;
use quorate_testbed::rules::mutants::{Mutation, claim_named};
use quorate_testbed::server::narrate::{counted, grouped};
use serde::Serialize;

/// Larger slices would keep the person waiting.
const MOST_STATES: u64 = 400_000;

/// How the lab checks a slice again.
#[derive(Clone, Copy, Debug)]
pub struct LiveCheck {
    /// The broken rule, if there is one.
    pub mutation: Option<Mutation>,
    /// The longest run.
    pub time_limit: Duration,
}

impl Default for LiveCheck {
    fn default() -> LiveCheck {
        LiveCheck { mutation: None, time_limit: Duration::from_secs(120) }
    }
}

/// Only one check runs at a time.
static ALONE: Mutex<()> = Mutex::new(());

/// The result of a check.
#[derive(Serialize)]
struct LiveResult {
    slice: &'static str,
    bounds: String,
    verdict: String,
    /// The verdict in words.
    sentence: String,
    /// Whether the result is the expected one.
    expected: bool,
    states: u64,
    seconds: f64,
}

/// Whether a person can wait for the check of this slice.
pub(super) fn is_quick(slice: &Slice) -> bool {
    !slice.deep && slice.pinned.is_some_and(|states| states <= MOST_STATES)
}

/// Checks `SLICE` or `SLICE/CLAIM`, and returns the verdict on the slice or on that claim as JSON.
///
/// # Errors
/// A sentence for the person, if there is no such slice, it is too large, or another check is running.
pub(super) fn check_again(asked: &str, how: LiveCheck) -> Result<String, String> {
    let (name, claim) = match asked.split_once('/') {
        Some((name, claim)) => (name, Some(claim)),
        None => (asked, None),
    };
    let slice = slices::named(name).ok_or_else(|| format!("There is no slice {name}."))?;
    let checked = |claim| {
        let found = claim_named(claim).filter(|it| slice.claims.contains(*it));
        found.ok_or_else(|| format!("The slice {name} does not check {claim}."))
    };
    let claim = claim.map(checked).transpose()?;
    if !is_quick(&slice) {
        return Err(format!("The slice {name} is large. Run: quorate-model check {name}"));
    }

    // Waiting here would keep a worker of the server from answering other requests.
    let _alone = match ALONE.try_lock() {
        Ok(alone) => alone,
        // A check that panicked has left nothing behind.
        Err(TryLockError::Poisoned(left)) => left.into_inner(),
        Err(TryLockError::WouldBlock) => {
            return Err("Another check is running. Try again when it has ended.".to_owned());
        }
    };

    let options = CheckOptions {
        threads: available_parallelism().map_or(1, usize::from),
        time_limit: Some(how.time_limit),
        stateright: false,
        progress: &|_| {},
    };
    let run = check_under(slice, Guards::of(how.mutation), &options);

    let result = LiveResult {
        slice: slice.name,
        bounds: slice.bounds_in_words(),
        verdict: claim.map_or(run.verdict(), |claim| run.verdict_on(claim)).to_string(),
        sentence: sentence(&run, claim),
        expected: run.complaint().is_none(),
        states: run.unique,
        seconds: run.seconds,
    };
    Ok(serde_json::to_string(&result).expect("the keys are strings"))
}

/// What the run says about this claim, or about all claims of its slice.
fn sentence(run: &SliceResult, claim: Option<Claim>) -> String {
    let name = run.slice.name;
    let subject = claim.map_or("Every claim", Claim::name);
    let states = counted(grouped(run.unique), "state");

    let verdict = match claim.map_or(run.verdict(), |claim| run.verdict_on(claim)) {
        Verdict::Exhausted => format!("{subject} holds in all {states} of {name}."),
        Verdict::Bounded(steps) => {
            format!("{subject} holds within {} of {name}.", counted(steps, "step"))
        }
        Verdict::Violated(claim) => format!("{claim} fails in {name}."),
        Verdict::Incomplete => format!("The check has stopped after {states}, and proves nothing."),
    };
    match run.complaint() {
        None => verdict,
        Some(complaint) => format!(
            "{verdict} This is NOT AS EXPECTED: {name} {complaint}. \
             For the whole result, run `quorate-model check {name}`."
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::{ALONE, LiveCheck, check_again};

    #[test]
    fn a_second_check_is_refused_and_does_not_wait() {
        let running = ALONE.lock();
        let refused =
            check_again("isolated", LiveCheck::default()).expect_err("another check is running");
        assert!(refused.starts_with("Another check is running."), "{refused}");
        drop(running);
    }
}
