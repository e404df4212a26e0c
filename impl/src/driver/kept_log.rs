//! Decides how much log a leader keeps for followers.
//!
//! A follower that gets a snapshot needs every entry that is written meanwhile. Without them it needs the next
//! snapshot, and so on for as long as clients write. So the default limits yield to such a catch-up, and only the
//! room on the disk and the limit of open files bound the log (`log_room.rs`). A limit that the program has set
//! always holds.

use std::collections::BTreeMap;

use quorate_spec::{Index, NodeId};
use tracing::warn;

use super::Driver;
use super::log_room::LogRoom;
use super::roll_call::names;
use crate::machine::schedule::SNAPSHOTS_KEPT_FOR_PEERS;
use crate::runtime::host::NodeHost;
use crate::runtime::safeguards::Safeguard;

/// The followers that have got a snapshot from this leader, and have not caught up since.
#[derive(Debug, Default)]
pub(super) struct CatchUps {
    /// The last entry of each follower's snapshot.
    snapshots: BTreeMap<NodeId, Index>,
    /// The bytes of the log when a snapshot was last on its way.
    backlog: u64,
}

impl CatchUps {
    pub(super) fn contains(&self, peer: NodeId) -> bool {
        self.snapshots.contains_key(&peer)
    }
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
    /// [`CatchUps::backlog`], if a follower catches up.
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

impl<H: NodeHost> Driver<H> {
    /// Notes which followers catch up.
    pub(super) fn watch_catch_ups(&mut self) {
        let CatchUps { snapshots, backlog } = &mut self.upkeep.catch_ups;
        if snapshots.is_empty() && self.snapshots.transfers() == 0 {
            return;
        }

        let node = &self.node;
        let base = node.log().base().index;
        let now = self.clock.now();
        let timeout = self.protocol.params.election_timeout;
        snapshots.retain(|peer, _| self.snapshots.still_catches_up(*peer, node, now, timeout));
        if snapshots.is_empty() {
            *backlog = 0;
        }

        // The log no longer continues an older snapshot.
        for (peer, last) in self.snapshots.under_way(node).filter(|(_, last)| *last >= base) {
            snapshots.insert(peer, last);
            *backlog = self.logged_bytes;
        }
    }

    /// The log is about to be cut at `index`. Warns if that spoils a catch-up.
    pub(super) fn warn_of_cut(&mut self, index: Index) {
        let room_bound = self.upkeep.room.as_ref().and_then(LogRoom::bound);
        let bound = self.log_length().bound().or(room_bound);

        let peers = self.node.leadership().map(|it| &it.peers);
        let matched = |peer| peers.and_then(|it| it.get(&peer)).map_or(index, |it| it.match_index);
        let is_spoiled = |peer: NodeId, last: Index| matched(peer).max(last) < index;
        let snapshots = &mut self.upkeep.catch_ups.snapshots;
        let spoiled = snapshots.iter().filter(|(peer, last)| is_spoiled(**peer, **last));
        let spoiled: Vec<NodeId> = spoiled.map(|(peer, _)| *peer).collect();
        snapshots.retain(|peer, _| !spoiled.contains(peer));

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

    pub(super) fn log_length(&self) -> LogLength {
        let log = self.node.log();
        let CatchUps { snapshots, backlog } = &self.upkeep.catch_ups;
        let most_entries = self.limits.entries_kept_for_peers;
        let catches_up = !snapshots.is_empty() && Safeguard::KeepsLogForCatchUps.is_on();

        LogLength {
            entries: log.last().index.0 - log.base().index.0,
            bytes: self.logged_bytes,
            padding: self.budget.padding() - self.compacted_padding,
            most_entries,
            is_most_entries_set: most_entries != self.host.default_entries_kept(),
            most_bytes: self.budget.kept_for_peers(),
            is_most_bytes_set: self.budget.is_set(),
            backlog: if catches_up { Some(*backlog) } else { None },
            knows_room: self.upkeep.room.as_ref().is_some_and(|room| room.left < u64::MAX),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runtime::limits::Limits;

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
