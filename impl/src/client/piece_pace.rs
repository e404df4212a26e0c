//! Decides how many pieces of a long command are proposed together. A round lasts until they are applied.
//!
//! More pieces save round trips and syncs, but other commands and heartbeats wait behind them. Twice the pieces take
//! at most twice the time. So the last round tells how many pieces the majority's links and disks take in the next one.

use std::time::Duration;

/// The limit for every round. A link that was fast for a short burst may be slow for a longer one.
const MOST_PIECES: usize = 8;
/// A round may take this many times as long as the fastest one.
const SLOWDOWN: u32 = 3;
/// This many rounds must fit into an election timeout.
const ROUNDS_PER_TIMEOUT: u32 = 4;

/// What the rounds of one attempt have shown so far.
pub(super) struct PiecePace {
    pieces: usize,
    round_budget: Duration,
}

impl PiecePace {
    /// Every round has one piece.
    pub(super) const SINGLE: PiecePace = PiecePace { pieces: 1, round_budget: Duration::ZERO };

    pub(super) fn new(election_timeout: Duration) -> PiecePace {
        PiecePace { pieces: 1, round_budget: election_timeout / ROUNDS_PER_TIMEOUT }
    }

    /// The most pieces of the next round. The first round has one.
    pub(super) fn pieces(&self) -> usize {
        self.pieces
    }

    pub(super) fn note_round(&mut self, pieces: usize, took: Duration) {
        self.round_budget = self.round_budget.min(took.saturating_mul(SLOWDOWN));

        let fitting = (pieces as u128 * self.round_budget.as_nanos()).checked_div(took.as_nanos());
        self.pieces = fitting.unwrap_or(1).clamp(1, MOST_PIECES as u128) as usize;
    }
}
