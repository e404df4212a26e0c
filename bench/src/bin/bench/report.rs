//! Prints the results as a table or as JSON.

use std::time::Duration;

use crate::load::{Kind, Measured};
use crate::typed::{self, TypedCost};
use crate::verify::{CLIENTS, TURNS, VerifyCost};
use quorate_bench::machine::Limit;

/// All results.
pub(crate) struct Report {
    pub(crate) all: Vec<Measured>,
    /// What the machine can do at best, before and after the measurements.
    pub(crate) limits: [Limit; 2],
    pub(crate) verify: VerifyCost,
    pub(crate) typed: Vec<TypedCost>,
    /// The peak memory of all nodes and clients, in bytes.
    pub(crate) peak: u64,
    /// The load average of the machine over the last minute.
    pub(crate) load: f64,
}

impl Report {
    pub(crate) fn print(&self, json: bool) {
        if json {
            println!("{}", self.json());
            return;
        }

        println!(
            "{:<17} {:>7} {:>11} {:>10} {:>10} {:>10} {:>8} {:>8}",
            "", "clients", "a second", "p50 us", "p99 us", "CPU us", "fsyncs", "switches"
        );
        for line in &self.all {
            let syncs = match line.kind {
                Kind::Proposal => format!("{:.3}", line.syncs),
                Kind::LeaseRead | Kind::ReadIndex => "-".to_owned(),
            };
            println!(
                "{:<17} {:>7} {:>11.0} {:>10.1} {:>10.1} {:>10.2} {syncs:>8} {:>8.2}",
                line.kind.name(),
                line.clients,
                line.rate,
                micros(line.p50),
                micros(line.p99),
                micros(line.processor),
                line.context_switches,
            );
        }

        let [before, after] = self.limits;
        println!(
            "CPU time and context switches: per operation, on all three nodes and their clients; fsyncs: per \
             operation, on the leader"
        );
        println!(
            "the machine's limit, before and after: {:.0} and {:.0} fdatasyncs/s of 256 bytes in \
             place; {:.0} and {:.0} us for a round trip with two syncs at a time",
            before.syncs,
            after.syncs,
            micros(before.commit),
            micros(after.commit)
        );

        let shown = |[low, median, high]: [f64; 3]| format!("{median:.3} ({low:.3} to {high:.3})");
        println!(
            "with --verify, relative to without, at {CLIENTS} clients (median and quartiles of {TURNS} \
             turns):\n  writes a second {}, CPU for a write {}",
            shown(self.verify.rate),
            shown(self.verify.processor)
        );
        typed::print(&self.typed);
        println!("peak memory {:.0} MiB, load average {:.1}", mebibytes(self.peak), self.load);
    }

    fn json(&self) -> serde_json::Value {
        let lines = self.all.iter().map(|line| {
            serde_json::json!({
                "operation": line.kind.name(),
                "clients": line.clients,
                "per_second": line.rate,
                "p50_us": micros(line.p50),
                "p99_us": micros(line.p99),
                "cpu_us": micros(line.processor),
                "leader_fsyncs": line.syncs,
                "context_switches": line.context_switches,
            })
        });
        serde_json::json!({
            "lines": lines.collect::<Vec<_>>(),
            "fdatasync_per_second": self.limits.map(|limit| limit.syncs),
            "round_trip_and_syncs_us": self.limits.map(|limit| micros(limit.commit)),
            "verify_writes_ratio_quartiles": self.verify.rate,
            "verify_cpu_ratio_quartiles": self.verify.processor,
            "typed": self.typed,
            "peak_bytes": self.peak,
            "load_average": self.load,
        })
    }
}

fn micros(time: Duration) -> f64 {
    time.as_secs_f64() * 1e6
}

fn mebibytes(bytes: u64) -> f64 {
    bytes as f64 / f64::from(1 << 20)
}
