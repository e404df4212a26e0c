//! Accounts for the space on a node's disk. The threads that write measure it, so the driver never waits.

use std::sync::atomic::Ordering::Relaxed;

use crate::runtime::lock::{PlainFlag, PlainNumber};

/// Each segment of the log stays open. The segments may take this part of the process's limit of open files.
/// The server gives half of that limit to its clients, and almost a quarter to other purposes.
const PART_OF_OPEN_FILES: u64 = 8;

/// How full a disk is, in bytes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct DiskUsage {
    pub(crate) free: u64,
    /// The last part of the disk, which is for the log.
    pub(crate) reserved: u64,
}

impl DiskUsage {
    /// The reserve is an eighth of the disk, and at most sixteen segments of the log.
    #[cfg(any(target_os = "linux", test, feature = "testing"))]
    pub(crate) fn new(free: u64, size: u64, segment: u32) -> DiskUsage {
        DiskUsage { free, reserved: (size / 8).min(16 * u64::from(segment)) }
    }

    /// Whether a snapshot may grow that has written this many bytes. A small snapshot may use some of the
    /// reserve, because the log gets shorter afterwards.
    pub(crate) fn has_room_for_snapshot(self, written: u64) -> bool {
        self.free > self.reserved || written < self.free / 4
    }
}

/// The space that a node has and needs, in bytes.
#[derive(Debug, Default)]
pub(crate) struct Space {
    /// The length of a segment of the log.
    pub(crate) segment: u64,
    /// `u64::MAX` if the file system does not say.
    free: PlainNumber,
    reserved: PlainNumber,
    /// The size of the latest snapshot.
    pub(crate) state: PlainNumber,
    /// The commands that wait for the log writer.
    pub(crate) queued: PlainNumber,
    /// All that the log has ever had in this process.
    pub(crate) logged: PlainNumber,
    /// The segments that the log has now.
    pub(crate) log: PlainNumber,
    /// The bytes of the log's files that hold no entries yet: spare segments, and the rest of the last one.
    pub(crate) unfilled: PlainNumber,
    /// The bytes of as many segments as may be open.
    most_log: PlainNumber,
    /// Whether a snapshot has become obsolete, whose chunks may still be on the disk.
    pub(crate) has_garbage: PlainFlag,
}

impl Space {
    pub(crate) fn new(segment: u32, usage: Option<DiskUsage>) -> Space {
        let space = Space { segment: segment.into(), ..Space::default() };
        space.note(usage);
        space.note_file_limit(None);
        space
    }

    pub(crate) fn note_file_limit(&self, most_open_files: Option<u64>) {
        let segments = most_open_files.unwrap_or(u64::MAX) / PART_OF_OPEN_FILES;
        self.most_log.store(segments.saturating_mul(self.segment), Relaxed);
    }

    /// Whether the log has used up its share of the open files.
    pub(crate) fn lacks_files(&self) -> bool {
        self.log.load(Relaxed) >= self.most_log.load(Relaxed)
    }

    pub(crate) fn note(&self, usage: Option<DiskUsage>) {
        self.reserved.store(usage.map_or(0, |it| it.reserved), Relaxed);
        self.free.store(usage.map_or(u64::MAX, |it| it.free), Relaxed);
    }

    /// The last measurement.
    pub(crate) fn usage(&self) -> Option<DiskUsage> {
        let free = self.free.load(Relaxed);
        let reserved = self.reserved.load(Relaxed);
        if free == u64::MAX { None } else { Some(DiskUsage { free, reserved }) }
    }

    /// Whether the node must give back at once what it no longer needs: spare segments and obsolete chunks.
    pub(crate) fn is_tight(&self) -> bool {
        let Some(DiskUsage { free, reserved }) = self.usage() else { return false };
        let ample = 2 * (self.state.load(Relaxed) + reserved) + 8 * self.segment;
        free < ample
    }

    /// How much more space the node needs, if its chunks have this many bytes. It needs two snapshots, the
    /// reserve, and two segments.
    pub(crate) fn lacking(&self, chunks: u64) -> u64 {
        let Some(DiskUsage { free, reserved }) = self.usage() else { return 0 };
        let least = 2 * self.state.load(Relaxed) + reserved + 2 * self.segment;
        let own = self.log.load(Relaxed) + self.unfilled.load(Relaxed) + chunks;
        least.saturating_sub(free.saturating_add(own))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    #[test]
    fn a_disk_needs_twice_the_data_its_reserve_and_two_segments() {
        let lacking = |size: u64, data: u64, log: u64| {
            let usage = DiskUsage::new((size - data - log) * MIB, size * MIB, 16 << 20);
            let space = Space::new(16 << 20, Some(usage));
            space.state.store(data * MIB, Relaxed);
            space.log.store(log * MIB, Relaxed);
            space.lacking(data * MIB) / MIB
        };
        assert_eq!([lacking(128, 40, 0), lacking(128, 40, 50), lacking(128, 41, 0)], [0, 0, 2]);
        assert_eq!([lacking(20_288, 10_000, 0), lacking(20_287, 10_000, 0)], [0, 1]);
    }

    #[test]
    fn a_spare_segment_is_room_that_the_node_has() {
        let space = Space::new(16 << 20, Some(DiskUsage::new(82 * MIB, 136 * MIB, 16 << 20)));
        space.state.store(38 * MIB, Relaxed);
        assert_eq!(space.lacking(38 * MIB), 5 * MIB, "another program has 16 MiB");
        space.unfilled.store(16 * MIB, Relaxed);
        assert_eq!(space.lacking(38 * MIB), 0);
    }
}
