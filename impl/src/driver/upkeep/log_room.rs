//! Measures the room for the log, which must not crowd out the snapshot that would cut it.
//!
//! The next snapshot may be as large as the last one and all commands since. The log may have the free space
//! beyond that and beyond the disk's reserve. When it has used half of this room, a snapshot is due. When it
//! has used all, it waits for the snapshot: a leader takes no proposals, and a follower no entries.
//!
//! A snapshot is also due when the log has used up its share of the open files.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use quorate_spec::{Body, Duration, Entries, Index, Instant, Params};
use tracing::warn;

use super::kept_log::LogBound;
use super::shortage::Shortage;
use super::{Upkeep, UpkeepEvent};
use crate::machine::sessions::pieces::PIECE;
use crate::runtime::clock::Clock;
use crate::runtime::host::NodeHost;
use crate::runtime::limits::Limits;
use crate::storage::chunks::ChunkStore;
use crate::storage::space::Space;
use crate::storage::stored_files::StoredFiles;
use crate::telemetry::metrics::signed;
use crate::transport::Packet;

/// Even on a full disk, the log gets this part of a segment between two snapshots.
const LEAST_PART: u64 = 8;

/// The time between two warnings of a small disk.
const WARNING_PAUSE: Duration = Duration(600_000_000_000);

/// What the driver knows of the room for its log.
#[derive(Debug)]
pub(crate) struct LogRoom {
    space: Arc<Space>,
    /// The last compaction that has counted, and all bytes that were logged until then.
    compacted: (Index, u64),
    /// The bytes of all chunks before the next snapshot began.
    chunks_before: u64,
    /// The commit index when the snapshot became due. A compaction to less does not count.
    pub(super) due: Option<Index>,
    /// The bytes that the log may still take.
    pub(super) left: u64,
    /// A held follower answers its leader again from then on.
    next_answer: Instant,
    next_warning: Instant,
    shortage: Shortage,
}

impl LogRoom {
    pub(super) fn new(space: Arc<Space>) -> LogRoom {
        LogRoom {
            space,
            compacted: (Index::ZERO, 0),
            chunks_before: u64::MAX,
            due: None,
            left: u64::MAX,
            next_answer: Instant(0),
            next_warning: Instant(0),
            shortage: Shortage::default(),
        }
    }

    pub(super) fn snapshot_ended(&mut self, chunks: u64) {
        self.chunks_before = chunks;
    }

    /// Computes `left`, and returns whether a snapshot is due.
    fn measure(&mut self, compacted: Index, chunks: u64) -> bool {
        let space = &self.space;
        let queued = space.queued.load(Relaxed);
        let all = space.logged.load(Relaxed) + queued;

        if compacted > self.compacted.0 && self.due.is_none_or(|due| due <= compacted) {
            self.compacted = (compacted, all);
            self.due = None;
            self.chunks_before = chunks;
        }
        self.chunks_before = self.chunks_before.min(chunks);
        let logged = all.saturating_sub(self.compacted.1);

        // Just after a compaction, the obsolete segments are still open.
        let needs_files = space.lacks_files() && logged >= space.segment;
        let Some(usage) = space.usage() else {
            self.left = u64::MAX;
            return needs_files;
        };

        // The next snapshot needs no more room for the chunks that it has written already.
        let written = chunks - self.chunks_before;
        let snapshot = (space.state.load(Relaxed) + logged).saturating_sub(written);
        let least = (space.segment / LEAST_PART).saturating_sub(logged);
        self.left = usage.free.saturating_sub(queued + usage.reserved + snapshot).max(least);
        needs_files || (least == 0 && self.left < logged)
    }

    /// Why the log must be cut now, even if a follower needs it.
    pub(super) fn bound(&self) -> Option<LogBound> {
        self.due?;
        Some(if self.space.lacks_files() { LogBound::OpenFiles } else { LogBound::Disk })
    }

    /// While the log waits, a request with entries counts as lost. One in each heartbeat interval becomes a
    /// heartbeat, which keeps the leader in office. An answer to each would make the leader repeat it at once.
    pub(crate) fn without_entries(
        &mut self,
        mut packet: Packet,
        params: &Params,
        clock: &dyn Clock,
    ) -> Option<Packet> {
        if packet.records.is_empty() {
            return Some(packet);
        }
        let Body::AppendEntries { entries, .. } = &mut packet.envelope.message.body else {
            return Some(packet);
        };

        let now = clock.now();
        if now < self.next_answer {
            return None;
        }
        self.next_answer = now.after(params.heartbeat_interval);

        *entries = Entries::default();
        packet.records = Vec::new();
        Some(packet)
    }
}

impl<H: NodeHost> Upkeep<H> {
    /// `compacted` is the last entry of the latest compaction. The snapshots of a durable machine need no room.
    pub(super) fn watch_room(
        &mut self,
        is_durable: bool,
        compacted: Index,
        commit: Index,
        now: Instant,
    ) {
        let Some(room) = &mut self.room else { return };
        let state = if is_durable { 0 } else { self.kept_log.budget.state() };
        room.space.state.store(state, Relaxed);

        let is_due = room.measure(compacted, self.chunks.bytes());
        if is_due && commit > compacted {
            room.due.get_or_insert(commit);
        }

        if room.space.is_tight() && room.space.has_garbage.swap(false, Relaxed) {
            self.free_chunks(ChunkStore::abandon_transfers);
        }
        self.count_healed_chunks();
        self.warn_of_small_disk(now);
    }

    fn count_healed_chunks(&self) {
        let healed = self.chunks.take_healed();
        if healed > 0 {
            self.metrics.stored.damages.inc_by(healed);
            self.metrics.stored.repairs.inc_by(healed);
        }
    }

    fn warn_of_small_disk(&mut self, now: Instant) {
        let Some(room) = &mut self.room else { return };
        let measured = room.space.lacking(self.chunks.bytes());
        let lacking = room.shortage.confirm(measured, room.space.segment, now);
        self.metrics.stored.disk_lacking_bytes.set(signed(lacking));

        if lacking > 0 && now >= room.next_warning {
            room.next_warning = now.after(WARNING_PAUSE);
            warn!(
                lacking_bytes = lacking,
                "the disk is too small for the data, so snapshots may fail and the node may stop: make room"
            );
        }

        if room.shortage.takes_measurement(now) {
            let measure = |files: &dyn StoredFiles| {
                files.measure();
                UpkeepEvent::Swept
            };
            self.in_background(measure, UpkeepEvent::Swept);
        }
    }

    /// Whether a shortage waits for its confirmation. An idle sole voter has no other reason to wake up.
    pub(crate) fn doubts_room(&self) -> bool {
        self.room.as_ref().is_some_and(|room| room.shortage.is_in_doubt())
    }

    /// How many proposals the next write may have.
    pub(crate) fn proposals_per_write(&self, limits: &Limits) -> usize {
        let left = self.room.as_ref().map_or(u64::MAX, |room| room.left);
        let fit = usize::try_from(left / PIECE as u64).unwrap_or(usize::MAX);
        limits.proposals_per_write.min(fit.max(16))
    }
}
