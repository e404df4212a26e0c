//! Counts and logs each client whose connection the node closes.

use std::net::IpAddr;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use tracing::{info, warn};

/// The most log lines for one reason within [`WINDOW`]. Anybody who reaches the port can cause them.
const MOST_LINES: u32 = 100;
const WINDOW: Duration = Duration::from_secs(10);

/// Why the node closes a connection.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum CloseReason {
    Memory,
    TooManyClients,
    Protocol,
    Handshake,
    RemovedPassword,
    MissedMessage,
    NoCluster,
    Stop,
}

/// The label of each [`CloseReason`], in its order.
const LABELS: [&str; 8] = [
    "memory",
    "too_many_clients",
    "protocol",
    "handshake",
    "removed_password",
    "missed_message",
    "no_cluster",
    "stop",
];

#[derive(Default)]
pub(super) struct ClosedClients(Mutex<[CloseTally; LABELS.len()]>);

#[derive(Clone, Copy, Default)]
struct CloseTally {
    total: u64,
    window_start: Option<Instant>,
    lines: u32,
    /// The clients since the last line.
    suppressed: u64,
}

impl ClosedClients {
    pub(super) fn note(&self, client: IpAddr, reason: CloseReason, why: &str) {
        let Some(suppressed) = self.tallies()[reason as usize].add(Instant::now()) else { return };

        let is_planned = reason == CloseReason::Stop;
        let reason = LABELS[reason as usize];
        if is_planned {
            info!(%client, reason, suppressed, "closed the connection of a client: {why}");
        } else {
            warn!(%client, reason, suppressed, "closed the connection of a client: {why}");
        }
    }

    /// The label of each reason, with its number of clients.
    pub(super) fn totals(&self) -> impl Iterator<Item = (&'static str, u64)> {
        LABELS.into_iter().zip(self.tallies().map(|tally| tally.total))
    }

    pub(super) fn total(&self, reason: CloseReason) -> u64 {
        self.tallies()[reason as usize].total
    }

    fn tallies(&self) -> MutexGuard<'_, [CloseTally; LABELS.len()]> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl CloseTally {
    /// Counts a client. If it gets a line, returns how many before it got none.
    fn add(&mut self, now: Instant) -> Option<u64> {
        self.total += 1;
        if self.window_start.is_none_or(|start| now >= start + WINDOW) {
            self.window_start = Some(now);
            self.lines = 0;
        }

        if self.lines == MOST_LINES {
            self.suppressed += 1;
            return None;
        }
        self.lines += 1;
        Some(std::mem::take(&mut self.suppressed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flood_is_counted_whole_and_the_next_line_names_the_rest() {
        let (mut tally, now) = (CloseTally::default(), Instant::now());
        assert_eq!((0..250).filter_map(|_| tally.add(now)).count(), 100);
        assert_eq!((tally.add(now + WINDOW), tally.total), (Some(150), 251));
    }
}
