//! Watches the time and the memory of a check, and reports its progress.

use std::cell::Cell;
use std::io::{Write, stderr};
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::search::interrupt::interrupted;
use crate::search::progress::{SearchProgress, resident_memory};
use crate::search::resources::Resources;

/// How often a check reports its progress.
const REPORT_INTERVAL: Duration = Duration::from_millis(250);

/// How often a check without a reporter writes its progress to standard error.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

type Report = Arc<dyn Fn(&SearchProgress) + Send + Sync>;

/// The limits that a user has set.
#[derive(Clone, Default)]
pub(super) struct SearchLimits {
    pub(super) time: Option<Duration>,
    pub(super) resources: Resources,
    pub(super) states: Option<usize>,
    pub(super) steps: Option<usize>,
    pub(super) threads: Option<usize>,
    pub(super) report: Option<Report>,
    has_fewer_guesses: bool,
}

/// The limits of a running check. Only the thread that started the check asks them.
pub(super) struct LimitWatch<'a> {
    pub(super) limits: &'a SearchLimits,
    pub(super) start: Instant,
    pub(super) threads: usize,
    /// The name of the limit that the check has reached.
    pub(super) reached: Cell<Option<&'static str>>,
    memory: Option<u64>,
    reported: Cell<Instant>,
}

impl SearchLimits {
    /// The same limits for a search in this process alone, and without a checkpoint.
    pub(super) fn alone(&self) -> SearchLimits {
        let resources = Resources { memory: self.resources.memory, ..Resources::default() };
        SearchLimits { resources, ..self.clone() }
    }

    /// The limits of the search with fewer guesses, which has at most so many states.
    pub(super) fn with_fewer_guesses(&self, most: usize) -> SearchLimits {
        let states = self.states.map_or(most, |states| states.min(most));
        SearchLimits { states: Some(states), has_fewer_guesses: true, ..self.alone() }
    }

    pub(super) fn watch(&self, start: Instant) -> LimitWatch<'_> {
        let cores = || std::thread::available_parallelism().map_or(1, usize::from);
        LimitWatch {
            limits: self,
            start,
            threads: self.threads.unwrap_or_else(cores),
            reached: Cell::new(None),
            memory: self.resources.memory_limit(),
            reported: Cell::new(Instant::now()),
        }
    }
}

impl LimitWatch<'_> {
    /// Reports the progress if that is due. Returns whether the check may go on.
    pub(super) fn goes_on(&self, progress: &SearchProgress) -> bool {
        let pause = if self.limits.report.is_some() { REPORT_INTERVAL } else { LOG_INTERVAL };
        if self.reported.get().elapsed() >= pause {
            self.reported.set(Instant::now());
            let progress = progress.with_fewer_guesses(self.limits.has_fewer_guesses);
            match &self.limits.report {
                Some(report) => report(&progress),
                // `cargo test` would hold back the output of `eprintln!` until the check has ended.
                None => drop(writeln!(stderr(), "{progress}")),
            }
        }

        if self.limits.time.is_some_and(|limit| self.start.elapsed() > limit) {
            self.reached.set(Some("time"));
        }
        self.reached.set(interrupted().or(self.reached.get()));
        self.reached.get().is_none()
    }

    /// Whether a simulation may go on. A search watches its memory itself.
    pub(super) fn has_memory(&self) -> bool {
        if self.memory.is_some_and(|limit| resident_memory() > Some(limit)) {
            self.reached.set(Some("memory"));
        }
        self.reached.get().is_none()
    }
}
