//! Checks a list of slices, and shows the progress meanwhile.

use std::cell::Cell;
use std::time::{Duration, Instant};

use indicatif::{ProgressBar, ProgressStyle};
use quorate_checker::SearchProgress;
use quorate_checker::search::check::{CheckOptions, SliceResult, check_with};
use quorate_checker::search::parallel::in_parallel;
use quorate_checker::search::resources::Resources;
use quorate_checker::state_space::slice::Slice;
use quorate_testbed::rules::guards::Guards;
use quorate_testbed::rules::mutants::Mutation;

/// How often a terminal shows the progress.
const REDRAW: Duration = Duration::from_millis(250);

/// How often a check with a checkpoint writes its progress to a log.
const LOG: Duration = Duration::from_secs(10);

/// A list with this many slices for each thread counts as long.
const SLICES_PER_THREAD: usize = 4;

/// How to check slices.
pub(super) struct SliceRuns {
    pub(super) threads: usize,
    pub(super) mutation: Option<Mutation>,
    pub(super) stateright: bool,
    pub(super) time_limit: Option<Duration>,
    pub(super) resources: Resources,
    /// Whether each slice has a directory of its own in the checkpoint.
    pub(super) has_subdirectories: bool,
}

impl SliceRuns {
    /// The sound rules on so many threads, without limits.
    pub(super) fn on(threads: usize) -> SliceRuns {
        let resources = Resources::default();
        SliceRuns {
            threads,
            mutation: None,
            stateright: false,
            time_limit: None,
            resources,
            has_subdirectories: false,
        }
    }

    /// Checks the slices in order, and passes on each result at once. A terminal also shows the progress
    /// and the time left.
    pub(super) fn check(
        &self,
        slices: &[Slice],
        mut finished: impl FnMut(&SliceResult),
    ) -> Vec<SliceResult> {
        let bar = progress_bar(slices);
        let (at_once, threads) =
            if self.runs_apart(slices) { (self.threads, 1) } else { (1, self.threads) };

        let numbered: Vec<_> = slices.iter().enumerate().collect();
        let run = |(i, slice): &(usize, &Slice)| {
            let label = format!("{}/{} {}", i + 1, slices.len(), slice.name);
            self.check_one(slice, threads, &bar, &label)
        };
        let checked = in_parallel(at_once, &numbered, run, |run| bar.suspend(|| finished(run)));

        bar.finish_and_clear();
        checked
    }

    /// Checks one slice, and moves the bar on by the slice's pinned number of states.
    fn check_one(
        &self,
        slice: &Slice,
        threads: usize,
        bar: &ProgressBar,
        label: &str,
    ) -> SliceResult {
        let expected = slice.pinned.unwrap_or(0);
        let counted = Cell::new(0);
        let advance_to = |states: u64| {
            bar.inc(states.saturating_sub(counted.get()));
            counted.set(states.max(counted.get()));
        };

        let logs = bar.is_hidden() && self.resources.checkpoint.is_some();
        let interval = if logs { LOG } else { REDRAW };
        let shown_at = Cell::new(Instant::now());
        let progress = |progress: &SearchProgress| {
            if shown_at.get().elapsed() < interval {
                return;
            }
            shown_at.set(Instant::now());
            advance_to(expected.min(progress.states()));
            let line = format!("{label}: {progress}");
            if logs { eprintln!("{line}") } else { bar.set_message(line) }
        };

        let SliceRuns { time_limit, stateright, .. } = *self;
        let options = CheckOptions { threads, time_limit, stateright, progress: &progress };
        let result =
            check_with(*slice, Guards::of(self.mutation), &options, &self.resources_for(slice));
        advance_to(expected);
        result
    }

    fn resources_for(&self, slice: &Slice) -> Resources {
        let mut resources = self.resources.clone();
        if self.has_subdirectories
            && let Some(directory) = &mut resources.checkpoint
        {
            directory.push(slice.name);
        }
        resources
    }

    /// The levels of a small slice are too narrow for several threads. So a long list gives each thread
    /// slices of its own, unless they need much memory, or must share a limit or other processes.
    fn runs_apart(&self, slices: &[Slice]) -> bool {
        let Resources { memory, workers, .. } = &self.resources;
        let are_small = slices.iter().all(|slice| !slice.deep);
        slices.len() >= SLICES_PER_THREAD * self.threads
            && are_small
            && memory.is_none()
            && workers.is_none()
    }
}

/// A bar that counts states. It shows the time left if every slice has a pinned number of states.
fn progress_bar(slices: &[Slice]) -> ProgressBar {
    let bar = ProgressBar::new(slices.iter().filter_map(|slice| slice.pinned).sum());
    let is_total_known = slices.iter().all(|slice| slice.pinned.is_some());
    let left = if is_total_known { "{percent:>3} %, {eta} left  " } else { "{spinner} " };
    let style = ProgressStyle::with_template(&format!("{left}{{wide_msg}}"));
    bar.set_style(style.expect("the template is well formed"));
    bar
}
