//! Runs the checks of a plan. The rows of slices and one-server checks appear as soon as they are known.

use std::time::{Duration, Instant};

use quorate_checker::cluster::disruption::preface;
use quorate_checker::cluster::review::Review;
use quorate_checker::links::pattern::COMBINATIONS;
use quorate_checker::links::run::PatternResult;
use quorate_checker::one_server::OneServerResult;
use quorate_checker::search::check::SliceResult;
use quorate_checker::search::interrupt::interrupted;
use quorate_checker::search::resources::{Resources, SearchError};
use quorate_checker::slices::custom::ClusterSettings;
use quorate_checker::state_space::slice::Slice;
use quorate_checker::{CheckOutcome, ClusterCheck};

use super::Arguments;
use super::plan::Plan;
use crate::cli::cluster::SearchMeans;
use crate::cli::deep::DeepRecorder;
use crate::cli::rows::Rows;
use crate::cli::slice_runs::SliceRuns;
use crate::cli::{Usage, links, resources, threads};

/// What the checks have found.
#[derive(Default)]
pub(super) struct Results {
    /// The outcome of a user's cluster, or the violation that a reduction hid from a slice.
    pub(super) cluster: Option<CheckOutcome>,
    pub(super) slices: Vec<SliceResult>,
    /// A second search that has found no disruption.
    undisturbed: Option<SliceResult>,
    /// What happened in the slices.
    pub(super) review: Option<Review>,
    /// The time for the slices.
    pub(super) took: Duration,
    pub(super) servers: Vec<OneServerResult>,
    /// The table of cut links: a cell for each pattern and each combination of protections.
    pub(super) cells: Vec<PatternResult>,
    /// How many checks a limit or an interruption has kept from starting.
    pub(super) not_run: usize,
}

impl Results {
    /// The inner error is that of a search that could not start.
    pub(super) fn of(
        plan: &Plan,
        arguments: &Arguments,
    ) -> Result<Result<Results, SearchError>, Usage> {
        let mut recorder = arguments.record.as_deref().map(DeepRecorder::open).transpose()?;
        let has_subdirectories =
            plan.cluster.is_none() && arguments.resources.has_subdirectories(&plan.slices)?;
        let chosen = recorder.as_ref().map_or(plan.slices.clone(), |it| it.missing(&plan.slices));

        let mut results = Results::default();
        let begun = Instant::now();
        let threads = arguments.resources.threads(arguments.cluster.threads);
        let search = |resources: Resources| {
            if let Some(cluster) = &plan.cluster {
                let means = means(arguments, resources);
                results.cluster = Some(arguments.cluster.search(cluster, plan.mutation, means)?);
                return Ok(());
            }

            let runs = SliceRuns {
                mutation: plan.mutation,
                stateright: arguments.stateright,
                time_limit: plan.time_limit,
                resources,
                has_subdirectories,
                ..SliceRuns::on(threads)
            };
            match plan.for_stateright {
                Some(_) => results.check_by_stateright(plan, &runs),
                None => results.slices = check_slices(&chosen, &runs, arguments, &mut recorder),
            }
            Ok(())
        };

        match arguments.resources.with(search) {
            Ok(searched) => searched?,
            Err(error) => return Ok(Err(error)),
        }

        results.took = begun.elapsed();
        resources::refuse(results.cluster.as_ref().and_then(CheckOutcome::error))?;
        results.slices.iter().try_for_each(|run| resources::refuse(run.error.as_ref()))?;

        recorder.map(DeepRecorder::finish).transpose()?;

        results.review = Review::of_slices(&results.slices, plan.mutation, plan.claim);
        if let Some(review) = &mut results.review
            && let Some(second) = &results.undisturbed
        {
            review.add_undisturbed_slice(second);
        }

        results.recheck(plan, arguments);
        if results.cluster.is_some() {
            return Ok(Ok(results));
        }
        if plan.for_stateright.is_some() {
            results
                .slices
                .iter()
                .for_each(|run| Rows::new(&[run.slice], arguments.verbose).print(run));
        }

        results.add_servers_and_links(plan, arguments);
        if interrupted().is_some() {
            results.not_run += chosen.len() - results.slices.len();
        }
        Ok(Ok(results))
    }

    /// Checks a user's cluster, and then searches for a disruption. The cluster gets one verdict.
    fn check_by_stateright(&mut self, plan: &Plan, runs: &SliceRuns) {
        self.slices = runs.check(&plan.slices, |_| {});
        if let Some(second) = plan.disruption
            && self.has_expected_slices()
        {
            self.undisturbed = runs.check(&[second], |_| {}).pop();
        }

        if let Some(disturbed) = self.undisturbed.take_if(|run| !run.violations.is_empty()) {
            say_folded!("{}\n", preface(&disturbed.slice));
            self.slices = vec![disturbed];
        }
    }

    fn has_expected_slices(&self) -> bool {
        self.slices.iter().all(|run| run.complaint().is_none())
    }

    /// If all slices have passed, searches them again without the reductions that could hide a violation.
    fn recheck(&mut self, plan: &Plan, arguments: &Arguments) {
        let has_passed = self.has_expected_slices();
        let Some(review) = self.review.as_mut().filter(|_| has_passed) else { return };

        let check = match &plan.for_stateright {
            Some(cluster) => cluster.check(plan.mutation),
            None => ClusterCheck::of(ClusterSettings::default(), plan.mutation),
        };
        let resources = Resources { memory: arguments.resources.memory, ..Resources::default() };
        let (check, bar) = arguments.cluster.equip(check, means(arguments, resources));

        let passed = Vec::from_iter(self.slices.iter().chain(&self.undisturbed));
        self.cluster = check.recheck(&passed, review);
        bar.finish_and_clear();

        // The first search has no verdict of its own.
        if self.cluster.is_some() {
            self.slices.clear();
            self.review = None;
        }
    }

    fn add_servers_and_links(&mut self, plan: &Plan, arguments: &Arguments) {
        let threads = threads(arguments.cluster.threads);
        if interrupted().is_none() {
            if !self.slices.is_empty() && !plan.servers.is_empty() {
                say!("");
            }
            self.servers = plan.question().check(&plan.servers, threads, arguments.verbose);
        }

        // The time limit is tested only between two batches.
        let begun = Instant::now();
        let batch_size = if plan.time_limit.is_some() { 1 } else { usize::MAX };
        for patterns in plan.patterns.chunks(batch_size) {
            if plan.time_limit.is_none_or(|limit| begun.elapsed() < limit) {
                self.cells.extend(links::check(patterns, threads));
            }
        }

        let servers_not_run = plan.servers.len() - self.servers.len();
        let cells_not_run = plan.patterns.len() * COMBINATIONS.len() - self.cells.len();
        self.not_run = servers_not_run + cells_not_run;
    }
}

fn means(arguments: &Arguments, resources: Resources) -> SearchMeans {
    let threads = arguments.resources.threads(arguments.cluster.threads);
    SearchMeans { threads, resources, trusts_guesses: arguments.trust_guesses }
}

/// Checks the slices, and prints and records each result at once.
fn check_slices(
    chosen: &[Slice],
    runs: &SliceRuns,
    arguments: &Arguments,
    recorder: &mut Option<DeepRecorder>,
) -> Vec<SliceResult> {
    let rows = Rows::new(chosen, arguments.verbose);
    let mut checked = Vec::new();

    // One violation answers the question for one claim, and a failed disk or worker would fail again. So
    // these slices run one at a time.
    let may_stop_early = arguments.claim.is_some() || arguments.resources.need_own_search();
    let batch_size = if may_stop_early { 1 } else { usize::MAX };

    for batch in chosen.chunks(batch_size) {
        checked.extend(runs.check(batch, |run| {
            let is_refused = resources::refuse(run.error.as_ref()).is_err();
            if !is_refused {
                rows.print(run);
            }
            if let Some(record) = recorder {
                record.take(run);
            }
        }));

        let has_violation = checked.iter().any(|run| run.undeclared().next().is_some());
        let has_error = checked.iter().any(|run| run.error.is_some());
        if has_error || (arguments.claim.is_some() && has_violation) {
            break;
        }
    }
    checked
}
