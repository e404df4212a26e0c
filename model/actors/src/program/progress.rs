//! Shows on stderr how far the searches have come.

use std::io::{IsTerminal, Write, stderr};
use std::time::{Duration, Instant};

use quorate_actors::results::visited;
use quorate_actors::search::Stage;

use crate::jobs::Job;

/// A terminal gets one line, which is overwritten and at last erased. A log gets a line now and then.
pub(crate) struct Progress {
    is_terminal: bool,
    start: Instant,
    next_line: Duration,
    searches: usize,
}

impl Progress {
    pub(crate) fn new(searches: usize) -> Progress {
        let is_terminal = stderr().is_terminal();
        let next_line = if is_terminal { Duration::ZERO } else { Duration::from_secs(5) };
        Progress { is_terminal, start: Instant::now(), next_line, searches }
    }

    /// `position` is the job's place among all searches, from 0.
    pub(crate) fn show(&mut self, job: &Job, position: usize) {
        let elapsed = self.start.elapsed();
        if elapsed < self.next_line {
            return;
        }

        let (stage, count) = job.so_far();
        let verb = match stage {
            Stage::First if job.scenario.is_sampled() => "Walking",
            Stage::First => "Searching",
            Stage::Repeat => "Finding the run again in",
            Stage::Shorten => "Shortening the run of",
            Stage::Harm => "Looking for harm in",
        };

        let mut done = visited(&job.scenario, count);
        if let (Stage::First, Some(recorded)) = (stage, job.recorded_states) {
            done += &format!(", {}% of the record", 100 * count / recorded);
        }

        let place = format!("{} of {}", position + 1, self.searches);
        let line =
            format!("{verb} {} ({place}): {done}, {} s", job.scenario.name, elapsed.as_secs());

        if self.is_terminal {
            // A return could not erase a line that has wrapped. The first one goes back over "^C".
            write(&format!("\r{line:79.79}\r"));
            self.next_line = elapsed + Duration::from_millis(200);
        } else {
            write(&format!("{line}\n"));
            self.next_line = elapsed + (2 * elapsed).min(Duration::from_secs(60));
        }
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        if self.is_terminal {
            write(&format!("\r{:79}\r", ""));
        }
    }
}

/// Ignores a closed or full stderr. `eprint!` would panic, in the thread that keeps the time limit.
fn write(text: &str) {
    let _ = stderr().write_all(text.as_bytes());
}
