//! Prints the results as text or as JSON.

use std::time::Duration;

use quorate::Term;

use crate::{Options, load};

/// All results.
pub(crate) struct Report {
    pub(crate) options: Options,
    pub(crate) parts: Vec<Part>,
    /// The time from the start of the new node until it had everything that was committed by then,
    /// and until it had caught up.
    pub(crate) restored: Duration,
    pub(crate) caught_up: Duration,
    /// The bytes of snapshots sent to the new node.
    pub(crate) received: u64,
    /// How much the next snapshots added after 1 % of the values had changed, as a share of the
    /// state: with adjacent keys, and with scattered ones.
    pub(crate) added: Option<[f64; 2]>,
    /// The leader's term before and after.
    pub(crate) terms: [Term; 2],
    /// The longest time that the leader needed for one event.
    pub(crate) longest_step: Duration,
    /// The disk's own syncs per second, before the run.
    pub(crate) fdatasync: f64,
    /// The peak memory of each node in bytes. The first one shares its process with the load.
    pub(crate) peak: [u64; 3],
    /// CPU time of the leader and the load.
    pub(crate) processor: Duration,
    pub(crate) load: f64,
}

/// The writes during one part of the run.
pub(crate) struct Part {
    pub(crate) name: &'static str,
    pub(crate) writes: load::Part,
    /// The 99th percentile of the time that a commit took.
    pub(crate) commit: Duration,
    pub(crate) took: Duration,
    /// The longest delay of the control task.
    pub(crate) bare: Duration,
    /// The longest sync of the plain writer.
    pub(crate) disk: Duration,
}

impl Report {
    pub(crate) fn had_no_election(&self) -> bool {
        self.terms[0] == self.terms[1]
    }

    pub(crate) fn print(&self) {
        if self.options.json {
            println!("{:#}", self.json());
            return;
        }

        let Options { state, rate, entries_per_snapshot, .. } = &self.options;
        println!(
            "state {state} MiB, {rate} writes/s due, a snapshot every {entries_per_snapshot} entries"
        );
        println!(
            "{:<20} {:>9} {:>8} {:>8} {:>8} {:>10} {:>8} {:>8} {:>8}",
            "writes",
            "a second",
            "p50 ms",
            "p99 ms",
            "max ms",
            "commit p99",
            "failed",
            "bare ms",
            "disk ms"
        );
        for Part { name, writes, commit, took, bare, disk } in &self.parts {
            println!(
                "{name:<20} {:>9.0} {:>8.1} {:>8.1} {:>8.1} {:>10.1} {:>8} {:>8.1} {:>8.1}",
                writes.took.len() as f64 / took.as_secs_f64(),
                millis(writes.took.at(0.50)),
                millis(writes.took.at(0.99)),
                millis(writes.longest),
                millis(*commit),
                writes.failed,
                millis(*bare),
                millis(*disk)
            );
        }

        println!(
            "the new node had all earlier writes after {:.1} s, and had caught up after {:.1} s; it \
             received {:.0} MiB of snapshots",
            self.restored.as_secs_f64(),
            self.caught_up.as_secs_f64(),
            mebibytes(self.received)
        );
        if let Some([adjacent, scattered]) = self.added {
            println!(
                "after 1 % of the values had changed, the next snapshots added {:.1} % of the state; \
             {:.1} % if the keys were scattered",
                100.0 * adjacent,
                100.0 * scattered
            );
        }

        let [leader, follower, new] = self.peak.map(mebibytes);
        println!("peak memory: {leader:.0}, {follower:.0} and {new:.0} MiB (the new node)");
        println!("elections: {}", if self.had_no_election() { "none" } else { "YES" });
        println!(
            "leader: longest step {:.1} ms, CPU {:.1} s; fdatasync {:.0}/s; load average {:.1}",
            millis(self.longest_step),
            self.processor.as_secs_f64(),
            self.fdatasync,
            self.load
        );
    }

    fn json(&self) -> serde_json::Value {
        let writes = self.parts.iter().map(|Part { name, writes, commit, took, bare, disk }| {
            serde_json::json!({
                "part": name,
                "per_second": writes.took.len() as f64 / took.as_secs_f64(),
                "p50_ms": millis(writes.took.at(0.50)),
                "p99_ms": millis(writes.took.at(0.99)),
                "max_ms": millis(writes.longest),
                "commit_p99_ms": millis(*commit),
                "failed": writes.failed,
                "bare_ms": millis(*bare),
                "disk_ms": millis(*disk),
            })
        });

        serde_json::json!({
            "state_mib": self.options.state,
            "rate": self.options.rate,
            "entries_per_snapshot": self.options.entries_per_snapshot,
            "writes": writes.collect::<Vec<_>>(),
            "restored_s": self.restored.as_secs_f64(),
            "caught_up_s": self.caught_up.as_secs_f64(),
            "received_bytes": self.received,
            "added_after_adjacent": self.added.map(|[adjacent, _]| adjacent),
            "added_after_scattered": self.added.map(|[_, scattered]| scattered),
            "terms": self.terms.map(|term| term.0),
            "longest_step_s": self.longest_step.as_secs_f64(),
            "peak_bytes": self.peak,
            "cpu_s": self.processor.as_secs_f64(),
            "fdatasync_per_second": self.fdatasync,
            "load_average": self.load,
        })
    }
}

fn millis(time: Duration) -> f64 {
    time.as_secs_f64() * 1e3
}

fn mebibytes(bytes: u64) -> f64 {
    bytes as f64 / f64::from(1 << 20)
}
