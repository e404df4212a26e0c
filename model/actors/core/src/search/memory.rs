//! Watches the memory of the process, so that a search ends with a report before the system ends it.

use std::cell::Cell;
use std::time::{Duration, Instant};

pub use quorate_memory::{parse_size, usable_memory};

/// A search allocates only a few megabytes within this time.
const BETWEEN_READINGS: Duration = Duration::from_millis(5);

/// Three quarters of what the process can have. A table of states briefly needs more while it grows.
pub(super) fn default_limit() -> Option<u64> {
    Some(usable_memory()? / 4 * 3)
}

/// How much memory the process has. Reading that for each state would be slow.
pub(super) struct MemoryGauge {
    bytes: Cell<u64>,
    next_reading: Cell<Instant>,
}

impl MemoryGauge {
    pub(super) fn new() -> MemoryGauge {
        MemoryGauge { bytes: Cell::new(0), next_reading: Cell::new(Instant::now()) }
    }

    /// Always false on another system than Linux.
    pub(super) fn exceeds(&self, limit: u64) -> bool {
        let now = Instant::now();
        if now >= self.next_reading.get() {
            self.bytes.set(quorate_memory::resident_memory().unwrap_or(0));
            self.next_reading.set(now + BETWEEN_READINGS);
        }
        self.bytes.get() > limit
    }
}
