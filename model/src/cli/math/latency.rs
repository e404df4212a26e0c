//! The command `quorate-model math latency`.

use std::path::PathBuf;

use clap::value_parser;
use quorate_lab::math::estimate::Estimate;
use quorate_lab::math::latency::{Fleet, LatencyRow, VARIES};
use quorate_spec::Duration;
use serde::Serialize;

use super::units::{TimeUnit, shown, time};
use super::{SEED, map_with_progress};
use crate::cli::{AS_DECLARED, Usage, grouped, table, writable, write_report};

/// The shortest allowed round trip, in nanoseconds. Measurements are rounded to whole nanoseconds.
const SHORTEST: u64 = 1_000;

#[derive(clap::Args)]
pub(super) struct Arguments {
    /// The number of servers, including the leader
    #[arg(long, value_name = "N", default_value_t = 5, value_parser = value_parser!(u64).range(1..=12))]
    nodes: u64,
    /// The number of slow followers (default: a row for each number)
    #[arg(long, value_name = "K")]
    slow: Option<u64>,
    /// How many times slower the network and disk of a slow follower are
    #[arg(long, value_name = "F", default_value_t = 10.0, value_parser = factor)]
    factor: f64,
    /// The mean round trip between two servers of normal speed
    #[arg(long, value_name = "TIME", default_value = "10ms", value_parser = time)]
    rtt: Duration,
    /// The duration of a disk write at a server of normal speed
    #[arg(long, value_name = "TIME", default_value = "1ms", value_parser = time)]
    fsync: Duration,
    /// The number of measured commits in each row
    #[arg(long, value_name = "N", default_value_t = 10_000, value_parser = value_parser!(u32).range(2..=1_000_000))]
    runs: u32,
    /// The seed of all random numbers
    #[arg(long, value_name = "N", default_value_t = SEED)]
    seed: u64,
    /// Write the results to this file as JSON; `-` is standard output
    #[arg(long, value_name = "FILE")]
    json: Option<PathBuf>,
}

fn factor(text: &str) -> Result<f64, String> {
    let number = text.parse().ok().filter(|number| (1.0..=100.0).contains(number));
    number.ok_or_else(|| "give a number from 1 to 100".to_owned())
}

/// The content of the `--json` file. Times are in nanoseconds.
#[derive(Serialize)]
struct LatencyReport {
    seed: u64,
    rows: Vec<LatencyRow>,
}

pub(super) fn run(arguments: &Arguments) -> Result<u8, Usage> {
    let Arguments { nodes, slow, factor, rtt, fsync, .. } = *arguments;
    if slow.is_some_and(|slow| slow >= nodes) {
        return Err(Usage(format!(
            "{nodes} servers have only {} followers that can be slow: lower --slow",
            nodes - 1
        )));
    }
    if rtt.0 < SHORTEST {
        return Err(Usage("the --rtt is too short to be measured: give 1us or more".to_owned()));
    }
    writable(&arguments.json)?;

    let chosen = slow.map_or(0..=nodes - 1, |slow| slow..=slow);
    let round_trip = rtt.0 as f64;
    let fsync = fsync.0 as f64;
    let fleets: Vec<Fleet> =
        chosen.map(|slow| Fleet { servers: nodes, slow, factor, round_trip, fsync }).collect();
    let run = |fleet: &Fleet| LatencyRow::of(*fleet, arguments.runs as usize, arguments.seed);
    let rows = map_with_progress("math latency", &fleets, run);

    print(&rows, rtt);
    write_report(&arguments.json, &LatencyReport { seed: arguments.seed, rows })?;
    Ok(AS_DECLARED)
}

fn print(rows: &[LatencyRow], rtt: Duration) {
    let unit = TimeUnit::of(rtt);
    let time = |ticks: f64| format!("{:.2}", unit.count(ticks));
    let interval = |it: Estimate| format!("{} to {}", time(it.low), time(it.high));

    let header = ["servers", "slow", "p50", "formula", "95 %", "p99", "formula", "95 %"];
    let cells = |row: &LatencyRow| {
        [
            row.fleet.servers.to_string(),
            row.fleet.slow.to_string(),
            time(row.p50.value),
            time(row.p50_by_formula),
            interval(row.p50),
            time(row.p99.value),
            time(row.p99_by_formula),
            interval(row.p99),
        ]
    };

    let Some(LatencyRow { fleet, runs, .. }) = rows.first() else { return };
    let fixed = (1.0 - VARIES) * 100.0;
    say!("{}\n", table(&header, &[0, 1, 2, 3, 4, 5, 6, 7], rows.iter().map(cells)));
    say_folded!(
        " Times in {}, for {} commits in each row, with 95 % confidence intervals. A round trip takes \
             {} on average: {fixed:.0} % of it is fixed, the rest is random. A disk write takes {}. Slow \
             followers take {} times as long for both. The leader is never slow.",
        unit.name,
        grouped(*runs as u64),
        shown(rtt),
        shown(Duration(fleet.fsync as u64)),
        fleet.factor
    );
}
