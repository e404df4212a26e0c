//! Limits how much strangers and lasting failures write into a node's log. Anyone who can reach the
//! node's port can cause one line with each connection.

use std::time::Duration;

use tokio::time::Instant;

use crate::runtime::lock::{PlainLock, lock};

/// The maximum number of lines in each window.
const LINES: u32 = 10;
const WINDOW: Duration = Duration::from_secs(60);

/// Counts the lines of the current window.
pub(crate) struct LogLimit(PlainLock<LogPeriod>);

struct LogPeriod {
    since: Instant,
    lines: u32,
    suppressed: u64,
}

impl Default for LogLimit {
    fn default() -> LogLimit {
        LogLimit(PlainLock::new(LogPeriod { since: Instant::now(), lines: 0, suppressed: 0 }))
    }
}

impl LogLimit {
    /// Whether a line may be logged now. Returns the number of lines that were suppressed before
    /// it.
    pub(crate) fn admit(&self) -> Option<u64> {
        let mut window = lock(&self.0);
        if window.since.elapsed() >= WINDOW {
            window.since = Instant::now();
            window.lines = 0;
        }

        if window.lines == LINES {
            window.suppressed += 1;
            return None;
        }
        window.lines += 1;
        Some(std::mem::take(&mut window.suppressed))
    }
}

/// The time between two warnings of one lasting failure.
const REMINDER: Duration = Duration::from_secs(600);

/// Allows the first warning of a lasting failure, and further ones rarely.
#[derive(Default)]
pub(crate) struct Reminder {
    warned: Option<Instant>,
}

impl Reminder {
    /// Whether to warn now. If so, the next warning is due after a pause.
    pub(crate) fn is_due(&mut self) -> bool {
        let is_due = self.warned.is_none_or(|at| at.elapsed() >= REMINDER);
        if is_due {
            self.warned = Some(Instant::now());
        }
        is_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_lasting_failure_is_logged_at_once_and_then_rarely() {
        let mut reminder = Reminder::default();
        for expected in [true, false, true, false] {
            assert_eq!(reminder.is_due(), expected);
            tokio::time::advance(REMINDER / 2).await;
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_flood_of_log_lines_is_cut_and_the_rest_is_counted() {
        let limit = LogLimit::default();
        let flood = || (0..1_000).filter_map(|_| limit.admit()).collect::<Vec<_>>();
        assert_eq!(flood(), [0; LINES as usize]);
        tokio::time::advance(WINDOW).await;
        let after = flood();
        assert_eq!((after.len(), after[0]), (LINES as usize, 1_000 - u64::from(LINES)));
    }
}
