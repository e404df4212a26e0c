//! Says how far a running search has got, and how much memory the process uses.

use std::fmt;
use std::time::Instant;

use quorate_testbed::server::narrate::{counted, grouped};

use crate::search::breadth_first::SearchResult;
pub use quorate_memory::{peak_memory, resident_memory};

/// How far a search or a simulation has got. It prints as one line.
#[derive(Clone, Copy, Debug)]
pub struct SearchProgress {
    states: u64,
    seconds: f64,
    depth: Option<usize>,
    growth: Option<f64>,
    runs: Option<u64>,
    has_fewer_guesses: bool,
}

impl SearchProgress {
    pub(crate) fn of_states(states: usize, start: Instant) -> SearchProgress {
        let seconds = start.elapsed().as_secs_f64();
        SearchProgress {
            states: states as u64,
            seconds,
            depth: None,
            growth: None,
            runs: None,
            has_fewer_guesses: false,
        }
    }

    pub(crate) fn of_search(now: &SearchResult, start: Instant) -> SearchProgress {
        let progress = SearchProgress::of_states(now.unique, start);
        let seconds = progress.seconds + now.continued.map_or(0.0, |(_, earlier)| earlier);
        SearchProgress { seconds, depth: Some(now.depth), growth: now.growth(), ..progress }
    }

    pub(crate) fn of_runs(runs: u64, states: usize, start: Instant) -> SearchProgress {
        SearchProgress { runs: Some(runs), ..SearchProgress::of_states(states, start) }
    }

    /// Marks the progress of the search that repeats a pass with fewer guesses.
    pub(crate) fn with_fewer_guesses(self, has_fewer_guesses: bool) -> SearchProgress {
        SearchProgress { has_fewer_guesses, ..self }
    }

    /// The number of states so far. Each search of a check counts from 0.
    #[must_use]
    pub fn states(&self) -> u64 {
        self.states
    }

    /// The number of steps to the states that are being checked. A simulation has no depth.
    #[must_use]
    pub fn depth(&self) -> Option<usize> {
        self.depth
    }
}

impl fmt::Display for SearchProgress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let rate = (self.states as f64 / self.seconds.max(0.001)) as u64;
        let parts = [
            self.has_fewer_guesses.then(|| "again with fewer guesses".to_owned()),
            self.runs.map(|runs| counted(grouped(runs), "run")),
            self.depth.map(|depth| format!("depth {depth}")),
            Some(format!("{} states", grouped(self.states))),
            self.growth.map(|growth| format!("×{growth:.1} a step")),
            Some(format!("{} a second", grouped(rate))),
            resident_memory().map(|bytes| format!("{} MiB", grouped(bytes >> 20))),
        ];
        f.write_str(&parts.into_iter().flatten().collect::<Vec<_>>().join(", "))
    }
}
