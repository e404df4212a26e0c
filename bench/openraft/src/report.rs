//! Prints the results as a table or as JSON.

use std::time::Duration;

use quorate_bench::median;

use crate::contender::Operation;
use crate::load::{Round, Task};
use crate::machine::Limit;

/// The results of one cluster for one line, from all rounds.
pub(crate) struct Side {
    name: String,
    rounds: Vec<Round>,
    system_calls: Option<f64>,
}

/// One operation and number of clients. Quorate's side comes first.
pub(crate) struct Line {
    pub(crate) operation: Operation,
    pub(crate) clients: usize,
    pub(crate) sides: Vec<Side>,
}

/// All results.
pub(crate) struct Report {
    pub(crate) lines: Vec<Line>,
    /// What the machine can do at best, before and after the measurements.
    pub(crate) limits: [Limit; 2],
    pub(crate) load: f64,
    /// The peak memory of the whole process, in bytes.
    pub(crate) peak: u64,
}

impl Side {
    pub(crate) fn new(name: &str) -> Side {
        Side { name: name.to_owned(), rounds: Vec::new(), system_calls: None }
    }

    pub(crate) fn add(&mut self, task: Task, round: Round) {
        if task.counts_calls {
            self.system_calls = round.system_calls;
        } else {
            self.rounds.push(round);
        }
    }

    /// The median over the rounds. A single round may be slow because of another program.
    fn median(&self, of: impl Fn(&Round) -> f64) -> f64 {
        median(self.rounds.iter().map(of).collect())
    }

    fn rate(&self) -> f64 {
        self.median(|round| round.per_second)
    }
}

impl Line {
    /// How many times as much Quorate did as this side: the median of the ratios of matching
    /// rounds.
    fn ratio(&self, side: usize) -> f64 {
        let pairs = self.sides[0].rounds.iter().zip(&self.sides[side].rounds);
        median(pairs.map(|(ours, other)| ours.per_second / other.per_second).collect())
    }
}

impl Report {
    pub(crate) fn print(&self, json: bool) {
        if json {
            println!("{:#}", self.json());
            return;
        }

        println!(
            "{:<6} {:>7}  {:<22} {:>9} {:>9} {:>9} {:>8} {:>7} {:>8} {:>7} {:>6}",
            "",
            "clients",
            "",
            "a second",
            "p50 us",
            "p99 us",
            "CPU us",
            "fsyncs",
            "switches",
            "calls",
            "ratio"
        );
        for line in &self.lines {
            for (number, side) in line.sides.iter().enumerate() {
                let (operation, clients) = match number {
                    0 => (name(line.operation), line.clients.to_string()),
                    _ => ("", String::new()),
                };
                let syncs = match line.operation {
                    Operation::Proposal => {
                        format!("{:.3}", side.median(|round| round.leader_syncs))
                    }
                    Operation::Read => "-".to_owned(),
                };
                let calls = side.system_calls.map_or("-".to_owned(), |it| format!("{it:.2}"));
                println!(
                    "{operation:<6} {clients:>7}  {:<22} {:>9.0} {:>9.0} {:>9.0} {:>8.1} {syncs:>7} {:>8.2} {calls:>7} {:>6.2}",
                    side.name,
                    side.rate(),
                    side.median(|round| micros(round.p50)),
                    side.median(|round| micros(round.p99)),
                    side.median(|round| micros(round.processor)),
                    side.median(|round| round.context_switches),
                    line.ratio(number)
                );
            }
        }

        let [before, after] = self.limits;
        println!(
            "ratio: operations of quorate for one of this, the median of the rounds side by side"
        );
        println!(
            "CPU, context switches and system calls: three nodes and their clients, for one operation"
        );
        println!("fsyncs: the leader's; calls: only if `perf` may count them");
        println!(
            "the machine's limit, before and after: {:.0} and {:.0} fdatasyncs/s of 256 bytes in \
             place; {:.0} and {:.0} us for a round trip with two syncs at a time",
            before.syncs,
            after.syncs,
            micros(before.commit),
            micros(after.commit)
        );
        println!("peak memory {} MiB, load average {:.1}", self.peak >> 20, self.load);
    }

    fn json(&self) -> serde_json::Value {
        let lines = self.lines.iter().flat_map(|line| {
            line.sides.iter().enumerate().map(|(number, side)| {
                serde_json::json!({
                    "operation": name(line.operation),
                    "clients": line.clients,
                    "of": side.name,
                    "per_second": side.rate(),
                    "per_second_of_rounds":
                        side.rounds.iter().map(|round| round.per_second).collect::<Vec<_>>(),
                    "p50_us": side.median(|round| micros(round.p50)),
                    "p99_us": side.median(|round| micros(round.p99)),
                    "cpu_us": side.median(|round| micros(round.processor)),
                    "leader_fsyncs": side.median(|round| round.leader_syncs),
                    "context_switches": side.median(|round| round.context_switches),
                    "system_calls": side.system_calls,
                    "quorate_for_one": line.ratio(number),
                })
            })
        });

        serde_json::json!({
            "lines": lines.collect::<Vec<_>>(),
            "fdatasync_per_second": self.limits.map(|limit| limit.syncs),
            "round_trip_and_syncs_us": self.limits.map(|limit| micros(limit.commit)),
            "load_average": self.load,
            "peak_bytes": self.peak,
        })
    }
}

pub(crate) fn name(operation: Operation) -> &'static str {
    match operation {
        Operation::Proposal => "writes",
        Operation::Read => "reads",
    }
}

fn micros(time: Duration) -> f64 {
    time.as_secs_f64() * 1e6
}
