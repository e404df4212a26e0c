//! The metrics of the scrub, of repairs, and of the space on the disk.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

use crate::telemetry::metrics::add;

/// The help texts below describe the fields.
#[derive(Debug)]
pub(crate) struct StoredDataMetrics {
    pub(crate) scrubbed_bytes: Counter,
    pub(crate) scrubs: Counter,
    pub(crate) damages: Counter,
    pub(crate) repairs: Counter,
    pub(crate) damaged_files: Gauge,
    pub(crate) snapshot_lost: Gauge,
    pub(crate) disk_lacking_bytes: Gauge,
    pub(crate) log_waits: Counter,
    pub(crate) commit_obstacle: Gauge,
}

impl StoredDataMetrics {
    pub(crate) fn new(all: &mut Registry) -> StoredDataMetrics {
        StoredDataMetrics {
            scrubbed_bytes: add(all, "scrubbed_bytes", "Bytes that the scrub has read and checked"),
            scrubs: add(all, "scrubs", "Passes of the scrub over all files that a restart needs"),
            damages: add(all, "damages", "Files that were found damaged or missing"),
            repairs: add(all, "repairs", "Damaged files that were replaced or became obsolete"),
            damaged_files: add(all, "damaged_files", "Damaged files that wait for their repair"),
            snapshot_lost: add(
                all,
                "snapshot_lost",
                "1 while the node waits for a peer's snapshot to replace its own",
            ),
            disk_lacking_bytes: add(
                all,
                "disk_lacking_bytes",
                "Bytes by which the disk is too small for the data",
            ),
            commit_obstacle: add(
                all,
                "commit_obstacle",
                "Why the leader cannot commit: 1 no acknowledgements, 2 a voter needs a snapshot, 3 that snapshot fails, 4 a full disk. Otherwise 0",
            ),
            log_waits: add(
                all,
                "log_waits",
                "Times that writes waited for a snapshot, because the disk is small",
            ),
        }
    }
}
