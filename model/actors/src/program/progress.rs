//! Shows on stderr how far the searches have come.

use std::io::{IsTerminal, stderr};
use std::time::{Duration, Instant};

use quorate_actors::Scenario;
use quorate_actors::results::grouped;

/// A terminal gets one line, which is overwritten and at last erased. A log gets a line now and then.
pub(crate) struct Progress {
    is_terminal: bool,
    start: Instant,
    next_line: Duration,
    begun: usize,
    searches: usize,
}

impl Progress {
    pub(crate) fn new(searches: usize) -> Progress {
        let is_terminal = stderr().is_terminal();
        let next_line = if is_terminal { Duration::ZERO } else { Duration::from_secs(5) };
        Progress { is_terminal, start: Instant::now(), next_line, begun: 0, searches }
    }

    pub(crate) fn begin_next(&mut self) {
        self.begun += 1;
    }

    pub(crate) fn show(&mut self, scenario: &Scenario, count: usize) {
        let elapsed = self.start.elapsed();
        if elapsed < self.next_line {
            return;
        }

        let verb = if scenario.is_sampled() { "Walking" } else { "Searching" };
        let unit = if scenario.is_sampled() { "steps" } else { "states" };
        let line = format!(
            "{verb} {} ({} of {}): {} {unit}, {} s",
            scenario.name,
            self.begun,
            self.searches,
            grouped(count),
            elapsed.as_secs()
        );

        if self.is_terminal {
            eprint!("{line:79}\r");
            self.next_line = elapsed + Duration::from_millis(200);
        } else {
            eprintln!("{line}");
            self.next_line = elapsed + (2 * elapsed).min(Duration::from_secs(60));
        }
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        if self.is_terminal {
            eprint!("{:79}\r", "");
        }
    }
}
