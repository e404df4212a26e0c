//! Decides how much log a leader keeps for followers.
//!
//! A follower that gets a snapshot needs every entry that is written meanwhile. Without them it needs the next
//! snapshot, and so on for as long as clients write. So the default limits yield to such a catch-up, and only the
//! room on the disk and the limit of open files bound the log (`log_room.rs`). A limit that the program has set
//! always holds.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_spec::{Index, Node, NodeId, Params};
use tracing::warn;

use super::log_room::LogRoom;
use crate::driver::operators::roll_call::names;
use crate::driver::snapshots::Snapshots;
use crate::machine::schedule::{BYTES_PER_ENTRY, LogBudget, SNAPSHOTS_KEPT_FOR_PEERS};
use crate::runtime::clock::Clock;
use crate::runtime::host::NodeHost;
use crate::runtime::limits::Limits;
use crate::runtime::safeguards::Safeguard;
use crate::storage::record::Record;

/// Measures the log, and knows the followers for which the leader keeps it.
pub(crate) struct KeptLog {
    pub(super) budget: Arc<LogBudget>,
    most_entries: u64,
    is_most_entries_set: bool,
    /// The bytes of the entries that were written since the last compaction.
    logged_bytes: u64,
    /// [`LogBudget::padding`] at the last compaction.
    compacted_padding: u64,
    /// The followers that have got a snapshot from this leader, and have not caught up since. Each has the last
    /// entry of its snapshot.
    catch_ups: BTreeMap<NodeId, Index>,
    /// The bytes of the log when a snapshot was last on its way.
    backlog: u64,
}

/// The log since the last compaction, and its limits.
#[derive(Clone, Copy, Debug)]
pub(super) struct LogLength {
    entries: u64,
    bytes: u64,
    /// The bytes that fill the last page of each write. No follower gets them.
    padding: u64,
    most_entries: u64,
    is_most_entries_set: bool,
    most_bytes: u64,
    is_most_bytes_set: bool,
    /// [`KeptLog::backlog`], if a follower catches up.
    backlog: Option<u64>,
    /// Whether the node knows the free space of its disk.
    knows_room: bool,
}

/// Why a leader keeps no more of its log.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum LogBound {
    Entries,
    Bytes,
    /// The follower takes entries hardly faster than clients write them.
    SlowFollower,
    Disk,
    OpenFiles,
}

impl LogLength {
    /// The limit that the log has reached, if any.
    pub(super) fn bound(self) -> Option<LogBound> {
        let limits_entries = self.is_most_entries_set || self.backlog.is_none();
        if limits_entries && self.entries >= self.most_entries {
            return Some(LogBound::Entries);
        }

        match self.backlog {
            // A follower that is a third faster than the writes ends before the log is four times as long.
            Some(backlog) if self.knows_room && !self.is_most_bytes_set => {
                let most = self.most_bytes.max(backlog.saturating_mul(SNAPSHOTS_KEPT_FOR_PEERS));
                (self.bytes >= most).then_some(LogBound::SlowFollower)
            }
            _ => (self.bytes + self.padding >= self.most_bytes).then_some(LogBound::Bytes),
        }
    }
}

impl LogBound {
    fn remedy(self) -> &'static str {
        match self {
            LogBound::Entries => "raise `Limits::entries_kept_for_peers`",
            LogBound::Bytes => "raise `Builder::bytes_per_snapshot`",
            LogBound::SlowFollower => "give the follower a faster link or disk, or write less",
            LogBound::Disk => "give this node a larger disk",
            LogBound::OpenFiles => "raise this process's limit of open files (`ulimit -n`)",
        }
    }
}

impl KeptLog {
    pub(crate) fn new(budget: Arc<LogBudget>, limits: &Limits, host: &impl NodeHost) -> KeptLog {
        let most_entries = limits.entries_kept_for_peers;
        KeptLog {
            budget,
            most_entries,
            is_most_entries_set: most_entries != host.default_entries_kept(),
            logged_bytes: 0,
            compacted_padding: 0,
            catch_ups: BTreeMap::new(),
            backlog: 0,
        }
    }

    pub(crate) fn logged(&mut self, records: &[Record]) {
        self.logged_bytes +=
            records.iter().map(|it| it.len() as u64 + BYTES_PER_ENTRY).sum::<u64>();
    }

    pub(crate) fn compacted(&mut self) {
        self.logged_bytes = 0;
        self.compacted_padding = self.budget.padding();
    }

    pub(super) fn catches_up(&self, peer: NodeId) -> bool {
        self.catch_ups.contains_key(&peer)
    }

    /// Notes which followers catch up.
    pub(super) fn watch_catch_ups(
        &mut self,
        node: &Node,
        params: &Params,
        snapshots: &Snapshots,
        clock: &dyn Clock,
    ) {
        if self.catch_ups.is_empty() && snapshots.transfers() == 0 {
            return;
        }

        let base = node.log().base().index;
        let now = clock.now();
        let timeout = params.election_timeout;
        self.catch_ups.retain(|peer, _| snapshots.still_catches_up(*peer, node, now, timeout));
        if self.catch_ups.is_empty() {
            self.backlog = 0;
        }

        // The log no longer continues an older snapshot.
        for (peer, last) in snapshots.under_way(node).filter(|(_, last)| *last >= base) {
            self.catch_ups.insert(peer, last);
            self.backlog = self.logged_bytes;
        }
    }

    /// The log is about to be cut at `index`. Warns if that spoils a catch-up.
    pub(super) fn warn_of_cut(&mut self, node: &Node, room: Option<&LogRoom>, index: Index) {
        let room_bound = room.and_then(LogRoom::bound);
        let bound = self.length(node, room).bound().or(room_bound);

        let peers = node.leadership().map(|it| &it.peers);
        let matched = |peer| peers.and_then(|it| it.get(&peer)).map_or(index, |it| it.match_index);
        let is_spoiled = |peer: NodeId, last: Index| matched(peer).max(last) < index;
        let spoiled = self.catch_ups.iter().filter(|(peer, last)| is_spoiled(**peer, **last));
        let spoiled: Vec<NodeId> = spoiled.map(|(peer, _)| *peer).collect();
        self.catch_ups.retain(|peer, _| !spoiled.contains(peer));

        if !spoiled.is_empty()
            && let Some(bound) = bound
        {
            warn!(
                followers = names(spoiled),
                "the leader cuts its log during a catch-up, so the follower needs another snapshot: {}",
                bound.remedy()
            );
        }
    }

    pub(super) fn length(&self, node: &Node, room: Option<&LogRoom>) -> LogLength {
        let log = node.log();
        let catches_up = !self.catch_ups.is_empty() && Safeguard::KeepsLogForCatchUps.is_on();

        LogLength {
            entries: log.last().index.0 - log.base().index.0,
            bytes: self.logged_bytes,
            padding: self.budget.padding() - self.compacted_padding,
            most_entries: self.most_entries,
            is_most_entries_set: self.is_most_entries_set,
            most_bytes: self.budget.kept_for_peers(),
            is_most_bytes_set: self.budget.is_set(),
            backlog: if catches_up { Some(self.backlog) } else { None },
            knows_room: room.is_some_and(|room| room.left < u64::MAX),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    /// Three minutes of 2,000 small writes a second, each with its own sync, under the default limits.
    fn small_writes(backlog: Option<u64>) -> LogLength {
        LogLength {
            entries: 360_000,
            bytes: 40 * MIB,
            padding: 1400 * MIB,
            most_entries: Limits::default().entries_kept_for_peers,
            is_most_entries_set: false,
            most_bytes: 256 * MIB,
            is_most_bytes_set: false,
            backlog,
            knows_room: true,
        }
    }

    #[test]
    fn the_default_limits_yield_only_to_a_catch_up() {
        assert_eq!(small_writes(Some(40 * MIB)).bound(), None);
        assert_eq!(small_writes(None).bound(), Some(LogBound::Entries));
        assert_eq!(LogLength { entries: 1, ..small_writes(None) }.bound(), Some(LogBound::Bytes));
    }

    #[test]
    fn a_follower_that_does_not_gain_after_its_snapshot_loses_the_log() {
        let bound = |bytes| LogLength { bytes, ..small_writes(Some(500 * MIB)) }.bound();
        assert_eq!([bound(1999 * MIB), bound(2000 * MIB)], [None, Some(LogBound::SlowFollower)]);
    }

    #[test]
    fn a_disk_of_unknown_size_keeps_the_limit_in_bytes() {
        let unknown = LogLength { knows_room: false, ..small_writes(Some(40 * MIB)) };
        assert_eq!(unknown.bound(), Some(LogBound::Bytes));
        assert_eq!(LogLength { padding: 0, ..unknown }.bound(), None);
    }
}
