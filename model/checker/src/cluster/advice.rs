//! Advises the user of a search that has reached a limit.
//!
//! Each smaller cluster is searched for the same few steps as the cluster itself. Fewer states within
//! these steps are evidence, not a promise: some features only begin to matter later. A smaller cluster
//! is proposed only if a probe finds in it every event and every claim at
//! stake that the cluster itself is known to have.

use std::fmt;
use std::time::Duration;

use quorate_testbed::rules::coverage::Coverage;
use quorate_testbed::server::narrate::{counted, grouped};

use super::answers::known_answers;
use super::events::{Asked, EVENTS, RunEvent};
use super::limits::LimitWatch;
use super::prepared::Prepared;
use super::probe::{Change, changed, flag, probe};
use super::warnings::{hazards, risked};
use crate::search::breadth_first::{Search, SearchResult};
use crate::search::interrupt::interrupted;
use crate::slices::custom::ClusterSettings;
use crate::state_space::model::SliceModel;
use crate::state_space::slice::Slice;

/// The comparison uses the first depth with more states than this.
const STATES: usize = 20_000;

/// The advice counts work, but it ends at most this long after the check's time limit. A shorter limit
/// replaces it.
const TIME: Duration = Duration::from_secs(10);

/// A smaller bound must divide the number of states by at least this.
const LEAST_FACTOR: f64 = 1.05;

/// Up to this many states, a depth may be narrower than the one before by chance.
const FEW_STATES: usize = 200;

/// A stage of the advice. Its value divides the advice's time: the stage ends once that part has passed.
#[derive(Clone, Copy)]
enum Stage {
    CountOwn = 10,
    CountSmaller = 3,
    ProbeOwn = 2,
    ProbeSmaller = 1,
}

/// The numbers that can be one less, each with the least value that keeps its feature.
const COUNTS: [(&str, u64); 10] = [
    ("voters", 3),
    ("learners", 1),
    ("terms", 2),
    ("crashes", 1),
    ("commands", 1),
    ("reads", 1),
    ("transfers", 1),
    ("snapshots", 1),
    ("late-messages", 1),
    ("pending-writes", 1),
];

/// A smaller bound, and its effect.
#[derive(Clone, PartialEq, Debug)]
pub struct SmallerBound {
    /// The flag that sets the bound.
    pub flag: String,
    /// How many times fewer states the smaller cluster has.
    pub factor: f64,
    /// The number of steps within which the states were counted.
    pub steps: usize,
}

/// What to do after a limit.
#[derive(Default)]
pub(super) struct Advice {
    growth: Option<f64>,
    /// The three bounds that save the most states, the best one first.
    pub(super) bounds: Vec<SmallerBound>,
    /// The other advice, in sentences.
    pub(super) sentences: Vec<String>,
}

impl Advice {
    pub(super) fn after(
        check: &Prepared,
        watch: &LimitWatch<'_>,
        found: &SearchResult,
        limit: &str,
    ) -> Advice {
        let searched = watch.start.elapsed();
        let has_time = |stage: Stage| {
            let end = |limit: Duration| {
                limit.max(searched).saturating_add(limit.min(TIME) / stage as u32)
            };
            interrupted().is_none()
                && watch.limits.time.is_none_or(|it| watch.start.elapsed() < end(it))
        };

        let mut sentences = Vec::from_iter(near_end(found, limit));
        sentences.extend(known_answers(check));

        let mut bounds = smaller_clusters(check, watch, &has_time);
        let known = probe(check.slice, &check.guards, &|_| !has_time(Stage::ProbeOwn));
        known.absorb(&check.guards.coverage());
        // A probe that was cut short knows too little of the question.
        let is_known = has_time(Stage::ProbeOwn);
        let keeps_events = |slice: Slice| {
            is_known && has_known_events(check, &known, slice, &|| has_time(Stage::ProbeSmaller))
        };
        bounds.retain(|(_, slice)| keeps_events(*slice));

        let led = changed(&check.settings, &[("led", "true".to_owned())]);
        if !check.slice.led && led.is_some_and(|it| it.max_term > 1 && keeps_events(it)) {
            let advice =
                "--led skips the first election, so the same number of steps reaches further.";
            sentences.push(advice.to_owned());
        }
        sentences.push("--simulate tries longer runs of the same cluster at random.".to_owned());

        let bounds = bounds.into_iter().map(|(bound, _)| bound).take(3).collect();
        Advice { growth: found.growth(), bounds, sentences }
    }
}

impl fmt::Display for Advice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(growth) = self.growth {
            write!(f, "\nThe last step multiplied the new states by {growth:.1}.")?;
        }
        if let Some(SmallerBound { steps, .. }) = self.bounds.first() {
            let steps = counted(steps, "step");
            write!(
                f,
                "\nA smaller cluster may pass although yours fails.\nThese bounds save the most states within {steps}:"
            )?;
        }
        for SmallerBound { flag, factor, .. } in &self.bounds {
            write!(f, "\n  {flag:<20} {factor:.1} times fewer")?;
        }
        self.sentences.iter().try_for_each(|sentence| write!(f, "\n{sentence}"))
    }
}

/// A sentence if each step finds fewer new states than the one before.
fn near_end(found: &SearchResult, limit: &str) -> Option<String> {
    let is_narrowing = found.growth()? < 1.0 && found.unique > FEW_STATES;
    if !is_narrowing {
        return None;
    }

    let (more, flag) = match limit {
        "time" => ("More time", "--time-limit"),
        "memory" => ("More memory", "--memory"),
        _ => ("More time and states", "--max-states"),
    };
    let last = counted(grouped(found.widths.1 as u64), "state");
    Some(format!(
        "The search is past its widest depth: the last one had {last}. {more} would probably suffice: \
         raise {flag}."
    ))
}

/// The clusters with one smaller bound that saves states, the best one first.
fn smaller_clusters(
    check: &Prepared,
    watch: &LimitWatch<'_>,
    has_time: &dyn Fn(Stage) -> bool,
) -> Vec<(SmallerBound, Slice)> {
    let count = |slice: Slice, limit: usize, depth: usize, stage: Stage| {
        let goes_on = |_: &SearchResult| has_time(stage);
        Search { threads: watch.threads, limit, depth, hook: Some(&goes_on), ..Search::default() }
            .run(&SliceModel::new(slice, check.guards.apart()))
    };

    let most_states = STATES.min(watch.limits.states.unwrap_or(STATES));
    let whole = count(check.slice, most_states, usize::MAX, Stage::CountOwn);
    let steps = whole.depth;
    let present = ClusterSettings::all_of(&check.slice);

    let mut bounds = Vec::new();
    for (name, least) in COUNTS {
        let Some(change) = one_less(&present, name, least) else { continue };
        let Some(slice) = changed(&check.settings, std::slice::from_ref(&change)) else { continue };

        let smaller = count(slice, whole.unique, steps, Stage::CountSmaller);
        let factor = whole.unique as f64 / smaller.unique as f64;
        if !smaller.stopped && factor >= LEAST_FACTOR {
            bounds.push((SmallerBound { flag: flag(&change), factor, steps }, slice));
        }
    }

    bounds.sort_by(|(a, _), (b, _)| b.factor.total_cmp(&a.factor));
    bounds
}

/// The next smaller value of this setting, unless that is below `least`.
fn one_less(settings: &ClusterSettings, name: &'static str, least: u64) -> Option<Change> {
    let number = match settings.get(name)? {
        "any" => least,
        number => number.parse::<u64>().ok()?.checked_sub(1).filter(|it| *it >= least)?,
    };
    Some((name, number.to_string()))
}

/// Whether the other cluster has the unsafe settings of the check, and all that is `known` to happen in it.
fn has_known_events(
    check: &Prepared,
    known: &Coverage,
    other: Slice,
    has_time: &dyn Fn() -> bool,
) -> bool {
    let unsafe_in = |slice: &Slice| {
        hazards(slice, &check.guards.apart().sized(slice.quorums)).map(|it| it.is_some())
    };

    let is_event = |it: &&RunEvent| !matches!(it.asked, Asked::By(_));
    let events =
        EVENTS.iter().filter(is_event).filter(|it| (it.concerns)(&check.slice) && it.is_in(known));
    let events = Vec::from_iter(events);
    let claims = risked(&check.slice, known);

    let has_all = |seen: &Coverage| {
        let at_stake = risked(&other, seen);
        events.iter().all(|it| it.is_in(seen))
            && claims.iter().all(|it| at_stake.contains(it))
            && (seen.has_difference() || !known.has_difference())
    };

    // A mutant that the probe has not seen at work may need just what the other cluster lacks.
    let knows_rules = check.guards.repaired().is_none() || known.has_difference();
    let guards = check.guards.apart().sized(other.quorums);
    knows_rules
        && unsafe_in(&other) == unsafe_in(&check.slice)
        && has_all(&probe(other, &guards, &|seen| has_all(seen) || !has_time()))
}
