//! Decides when a snapshot is due, so that the log's size follows the data and not its history.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use quorate_spec::Index;

use crate::runtime::lock::PlainNumber;
use crate::telemetry::syncs::Syncs;

/// About the bytes of an entry on the disk, beside its command.
pub(crate) const BYTES_PER_ENTRY: u64 = 64;

/// A leader keeps the log of this many snapshots for its peers, as with the default numbers of entries.
pub(crate) const SNAPSHOTS_KEPT_FOR_PEERS: u64 = 4;

const DEFAULT_BYTES_PER_SNAPSHOT: u64 = 64 << 20;

/// How many bytes the log may have. The state machine's thread and the driver share it.
#[derive(Debug)]
pub(crate) struct LogBudget {
    /// See [`Builder::bytes_per_snapshot`](crate::Builder::bytes_per_snapshot).
    configured: Option<u64>,
    /// The size of the latest snapshot.
    state: PlainNumber,
    syncs: Syncs,
}

impl LogBudget {
    pub(crate) fn new(configured: Option<u64>, state: u64, syncs: Syncs) -> LogBudget {
        LogBudget { configured, state: state.into(), syncs }
    }

    /// The bytes that the log has taken beside its entries, since the node started.
    pub(crate) fn padding(&self) -> u64 {
        self.syncs.padding()
    }

    /// The size of the latest snapshot.
    pub(crate) fn state(&self) -> u64 {
        self.state.load(Ordering::Relaxed)
    }

    pub(crate) fn set_state(&self, bytes: u64) {
        self.state.store(bytes, Ordering::Relaxed);
    }

    /// Whether the program has chosen the budget.
    pub(crate) fn is_set(&self) -> bool {
        self.configured.is_some()
    }

    /// The bytes that a leader keeps for its followers. `driver/upkeep/kept_log.rs` has the exception.
    pub(crate) fn kept_for_peers(&self) -> u64 {
        self.of_snapshots(SNAPSHOTS_KEPT_FOR_PEERS, true)
    }

    /// A snapshot reads the whole state, so it waits for as many bytes of the log. On a small disk,
    /// `driver/upkeep/log_room.rs` asks for it earlier.
    fn of_snapshots(&self, count: u64, reads_state: bool) -> u64 {
        let state = if reads_state { self.state.load(Ordering::Relaxed) } else { 0 };
        self.configured.unwrap_or(DEFAULT_BYTES_PER_SNAPSHOT).max(state).saturating_mul(count)
    }
}

/// Counts what the state machine has applied since its last snapshot.
pub(crate) struct SnapshotSchedule {
    /// See [`Limits::entries_per_snapshot`](crate::Limits::entries_per_snapshot).
    entries_per_snapshot: u64,
    budget: Arc<LogBudget>,
    /// The last entry that a snapshot covers.
    covered: Index,
    /// The bytes of the entries after it.
    bytes: u64,
    /// The padding that was counted so far.
    padding: u64,
    /// False for a durable state machine, which commits instead.
    pub(super) reads_state: bool,
}

impl SnapshotSchedule {
    pub(crate) fn new(entries_per_snapshot: u64, budget: Arc<LogBudget>, covered: Index) -> Self {
        SnapshotSchedule {
            entries_per_snapshot,
            budget,
            covered,
            bytes: 0,
            padding: 0,
            reads_state: true,
        }
    }

    /// Programs whose state machine cannot write snapshots turn them off.
    pub(super) fn is_on(&self) -> bool {
        self.entries_per_snapshot != u64::MAX
    }

    /// Counts the entries up to `last`, which have so many bytes. Returns whether a snapshot is due.
    pub(crate) fn applied(&mut self, last: Index, bytes: u64) -> bool {
        if !self.is_on() {
            return false;
        }

        let padding = self.budget.padding();
        self.bytes += bytes + padding - self.padding;
        self.padding = padding;

        let entries = last.0 - self.covered.0;
        entries >= self.entries_per_snapshot
            || self.bytes >= self.budget.of_snapshots(1, self.reads_state)
    }

    /// A snapshot up to `last` was begun or restored.
    pub(crate) fn covered(&mut self, last: Index) {
        self.covered = last;
        self.bytes = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    /// After how many entries of 1 MiB a snapshot is due, and how many MiB a leader then keeps for peers.
    fn due(entries_per_snapshot: u64, state: u64) -> Option<(u64, u64)> {
        let budget = Arc::new(LogBudget::new(None, state * MIB, Syncs::default()));
        let mut schedule =
            SnapshotSchedule::new(entries_per_snapshot, Arc::clone(&budget), Index(0));
        let mut is_due = |count| schedule.applied(Index(count), MIB);
        let count = (1..1000).find(|count| is_due(*count))?;
        Some((count, budget.kept_for_peers() / MIB))
    }

    #[test]
    fn a_snapshot_is_due_by_entries_or_by_bytes() {
        assert_eq!(due(10, 1), Some((10, 256)));
        assert_eq!(due(65_536, 1), Some((64, 256)));
        assert_eq!(due(u64::MAX, 1), None);
    }

    #[test]
    fn the_padding_of_small_groups_counts() {
        let syncs = Syncs::default();
        let budget = Arc::new(LogBudget::new(Some(MIB), 0, syncs.clone()));
        let mut schedule = SnapshotSchedule::new(65_536, budget, Index(0));
        let due = (1..1000).find(|count| {
            syncs.count_padding(4000);
            schedule.applied(Index(*count), 96)
        });
        assert_eq!(due, Some(256));
    }

    #[test]
    fn a_large_state_waits_for_as_much_log() {
        assert_eq!(due(65_536, 500), Some((500, 2000)));
    }
}
