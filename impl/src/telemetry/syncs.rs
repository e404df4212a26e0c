//! Counts and times the syncs of the log, which dominate the cost of a commit.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use prometheus_client::metrics::histogram::Histogram;

use crate::runtime::lock::PlainNumber;
use crate::telemetry::metrics::latencies;

/// Counts the groups of writes synced since the storage was opened. Clones share the same counters.
/// Snapshots are not counted, because their files are synced separately.
#[derive(Clone, Debug)]
pub struct Syncs {
    count: Arc<PlainNumber>,
    padding: Arc<PlainNumber>,
    seconds: Histogram,
}

impl Default for Syncs {
    fn default() -> Syncs {
        Syncs { count: Arc::default(), padding: Arc::default(), seconds: latencies() }
    }
}

impl Syncs {
    /// The number of syncs.
    #[must_use]
    pub fn get(&self) -> u64 {
        // Relaxed is enough: the count does not order any other memory access.
        self.count.load(Ordering::Relaxed)
    }

    /// Records that one group was written and synced in this time. Call it from your own storage.
    pub fn count(&self, took: Duration) {
        self.count.fetch_add(1, Ordering::Relaxed);
        self.seconds.observe(took.as_secs_f64());
    }

    /// Records that a group took this many bytes only to fill its last page.
    pub(crate) fn count_padding(&self, bytes: u64) {
        self.padding.fetch_add(bytes, Ordering::Relaxed);
    }

    /// The bytes of padding in all groups.
    pub(crate) fn padding(&self) -> u64 {
        self.padding.load(Ordering::Relaxed)
    }

    /// The duration of each sync.
    pub(crate) fn seconds(&self) -> Histogram {
        self.seconds.clone()
    }
}
