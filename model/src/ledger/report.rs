//! The machine-readable report that `--json` writes.

use quorate_checker::cluster::Ending;
use quorate_checker::cluster::review::Review;
use quorate_checker::links::run::PatternResult;
use quorate_checker::search::check::{Killed, SliceResult, Verdict};
use quorate_checker::{CheckOutcome, FoundViolation};
use quorate_spec::property::Claim;
use serde::Serialize;
use serde_json::{Value, json};

/// The whole report.
#[derive(Serialize, Default)]
pub struct CheckReport {
    /// A row for each checked slice.
    pub slices: Vec<SliceRow>,
    /// A row for each checked pattern of cut links and combination of election protections.
    pub links: Vec<LinkRow>,
    /// A row for each mutant.
    pub mutants: Vec<MutantRow>,
    /// The result of a user's own cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cluster: Option<ClusterRow>,
}

/// The result of a user's own cluster. Fields that do not apply are `None`.
#[derive(Serialize)]
pub struct ClusterRow {
    arguments: &'static str,
    bounds: String,
    claims: Vec<&'static str>,
    reductions: Vec<&'static str>,
    verdict: &'static str,
    limit: Option<&'static str>,
    error: Option<String>,
    continued_from_depth: Option<usize>,
    checked_steps: Option<usize>,
    violated: Option<String>,
    steps: Option<usize>,
    states: u64,
    runs: Option<u64>,
    seed: Option<u64>,
    seconds: f64,
    advice: Vec<Value>,
    /// The advice that is no smaller bound.
    more_advice: Vec<String>,
    /// What happened, unless there is a violation.
    #[serde(flatten)]
    review: Option<Review>,
}

impl From<&CheckOutcome> for ClusterRow {
    fn from(outcome: &CheckOutcome) -> Self {
        let (slice, ending, seconds, advice) = outcome.details();
        let (verdict, limit) = match ending {
            Ending::Exhausted => ("EXHAUSTED", None),
            Ending::Bounded => ("BOUNDED", None),
            Ending::Simulated => ("SIMULATED", None),
            Ending::Limit(limit) => ("INCOMPLETE", Some(limit)),
            Ending::Violated => ("VIOLATED", None),
        };
        let advice = advice
            .iter()
            .map(|it| json!({ "flag": it.flag, "factor": it.factor, "steps": it.steps }));
        let (runs, seed) = outcome.runs().unzip();

        ClusterRow {
            arguments: slice.name,
            bounds: slice.bounds(),
            claims: slice.claims.iter().map(Claim::name).collect(),
            reductions: outcome.reductions(),
            verdict,
            limit,
            error: outcome.error().map(ToString::to_string),
            continued_from_depth: outcome.continued().map(|(depth, _)| depth),
            checked_steps: outcome.checked_steps(),
            violated: outcome.violation().map(|it| it.name().to_owned()),
            steps: outcome.violation().map(FoundViolation::steps),
            states: outcome.states(),
            runs,
            seed,
            seconds,
            advice: advice.collect(),
            more_advice: outcome.review().1.to_vec(),
            review: outcome.review().0.cloned(),
        }
    }
}

/// The result of a slice.
#[derive(Serialize)]
pub struct SliceRow {
    name: &'static str,
    verdict: String,
    declared: String,
    as_declared: bool,
    bounds: String,
    search: &'static str,
    unique_states: u64,
    generated_states: u64,
    depth: Option<usize>,
    checked_steps: Option<usize>,
    longest_run: Option<usize>,
    seconds: f64,
    peak_memory: Option<u64>,
    /// An upper bound, because it counts the whole process's peak memory.
    bytes_per_state: Option<f64>,
    collision_estimate: f64,
    /// Why the search could not go on.
    error: Option<String>,
    states_by_worker: Vec<u64>,
    fingerprints_on_disk: u64,
    continued_from_depth: Option<usize>,
    /// Before each level of this run: the states so far, and the peak memory so far.
    levels: Vec<(u64, Option<u64>)>,
    claims: Vec<ClaimRow>,
}

/// The result of a claim in a slice.
#[derive(Serialize)]
pub struct ClaimRow {
    id: &'static str,
    verdict: String,
    at_stake: bool,
    steps: Option<usize>,
    shortest: Option<bool>,
}

/// The result of a pattern of cut links under one combination of election protections. Fields
/// without a result are `None`.
#[derive(Serialize)]
pub struct LinkRow {
    pattern: &'static str,
    about: &'static str,
    pre_vote: bool,
    promise: bool,
    check_quorum: bool,
    live: Option<bool>,
    stable: Option<bool>,
    declared_live: bool,
    declared_stable: bool,
    as_declared: bool,
    unique_states: usize,
    stuck_after: Option<usize>,
    stem: Option<usize>,
    cycle: Option<usize>,
    seconds: f64,
}

/// The result of a mutant.
#[derive(Serialize)]
pub struct MutantRow {
    name: &'static str,
    killed_by: Option<&'static str>,
    slice: Option<&'static str>,
    trace_length: Option<usize>,
    unique_states: usize,
    seconds: f64,
}

impl From<&SliceResult> for SliceRow {
    fn from(checked: &SliceResult) -> Self {
        let at_stake = checked.at_stake();
        let row = |claim: Claim| {
            let violation = checked.violation(claim);
            ClaimRow {
                id: claim.name(),
                verdict: checked.verdict_on(claim).word(),
                at_stake: at_stake.contains(claim) || violation.is_some(),
                steps: violation.map(|violation| violation.steps),
                shortest: violation.map(|violation| violation.shortest),
            }
        };

        SliceRow {
            name: checked.slice.name,
            verdict: checked.verdict().to_string(),
            declared: Verdict::from(checked.slice.declared).to_string(),
            as_declared: checked.complaint().is_none(),
            bounds: checked.slice.bounds(),
            search: if checked.is_by_stateright() { "stateright" } else { "quorate" },
            unique_states: checked.unique,
            generated_states: checked.generated,
            depth: checked.depth,
            checked_steps: checked.checked,
            longest_run: checked.longest_run,
            seconds: checked.seconds,
            peak_memory: checked.peak_memory,
            bytes_per_state: checked.peak_memory.map(|peak| peak as f64 / checked.unique as f64),
            collision_estimate: checked.collision_estimate(),
            error: checked.error.as_ref().map(ToString::to_string),
            states_by_worker: checked.shares.clone(),
            fingerprints_on_disk: checked.spilled,
            continued_from_depth: checked.continued.map(|(depth, _)| depth),
            levels: checked.levels.clone(),
            claims: checked.slice.claims.iter().map(row).collect(),
        }
    }
}

impl From<&PatternResult> for LinkRow {
    fn from(cell: &PatternResult) -> Self {
        let shown = cell.shown();
        let lasso = cell.lasso.as_ref();
        LinkRow {
            pattern: cell.pattern.name,
            about: cell.pattern.about,
            pre_vote: cell.election.pre_vote,
            promise: cell.election.stickiness,
            check_quorum: cell.election.check_quorum,
            live: shown.map(|shown| shown.live),
            stable: shown.map(|shown| shown.stable),
            declared_live: cell.declared.live,
            declared_stable: cell.declared.stable,
            as_declared: cell.is_as_declared(),
            unique_states: cell.unique,
            stuck_after: cell.stuck.as_ref().map(|stuck| stuck.run.trace.steps.len()),
            stem: lasso.map(|lasso| lasso.stem.trace.steps.len()),
            cycle: lasso.map(|lasso| lasso.cycle.steps.len()),
            seconds: cell.seconds,
        }
    }
}

impl From<&Killed> for MutantRow {
    fn from(killed: &Killed) -> Self {
        MutantRow {
            name: killed.mutation.name(),
            killed_by: killed.trace.as_ref().map(|_| killed.mutation.killer().name()),
            slice: killed.slice.map(|slice| slice.name),
            trace_length: killed.trace.as_ref().map(|trace| trace.steps.len()),
            unique_states: killed.unique,
            seconds: killed.seconds,
        }
    }
}
