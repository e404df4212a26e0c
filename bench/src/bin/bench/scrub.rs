//! Measures what the scrub costs. New clusters take turns: without it, at its default rate, and at a high rate.
//! Only one of them exists at a time, because an idle cluster scrubs too.

use std::path::Path;
use std::time::{Duration, Instant};

use quorate::clock::span;
use quorate::{Builder, Params};
use serde_json::{Value, json};

use crate::load::{Kind, Measured, measure};
use crate::verify::CLIENTS;
use crate::{Failure, machine, quartiles};
use quorate_bench::cluster::Cluster;

const TURNS: usize = 15;

const ELECTION_TIMEOUT: Duration = Duration::from_millis(300);

/// The scrub begins after five election timeouts. Until then the clients fill the log for it.
const WARM_UP: Duration = ELECTION_TIMEOUT.saturating_mul(5);

/// The default of `Builder::scrub_rate`, in MiB a second.
const DEFAULT_RATE: f64 = 4.0;
/// A rate whose cost exceeds the noise of a run, in bytes a second.
const HIGH_RATE: u64 = 64 << 20;

/// Prints the writes with the scrub, relative to those without. Each run lasts for `length`.
pub(crate) async fn print_cost(folder: &Path, length: Duration, json: bool) -> Result<(), Failure> {
    let rates = [Some(0), None, Some(HIGH_RATE)];
    let mut figures = <[Vec<f64>; 6]>::default();
    for turn in 0..TURNS {
        // Each turn begins with another rate. The rotation restores the order of `rates`.
        let mut runs = Vec::new();
        for at in 0..3 {
            runs.push(run(folder, rates[(turn + at) % 3], length).await?);
        }
        runs.rotate_right(turn % 3);

        let [(without, _), (with, read), (fast, read_fast)] = &runs[..] else { continue };
        if *read == 0.0 || *read_fast == 0.0 {
            return Err(
                "the scrub has read nothing, so its cost is unknown: measure for longer".into()
            );
        }

        let processor = with.processor.as_secs_f64() / without.processor.as_secs_f64();
        let usual = with.rate / without.rate;
        let high = fast.rate / without.rate;
        let share = 100.0 * (1.0 - high) * DEFAULT_RATE / read_fast;
        let all = [usual, processor, *read, high, *read_fast, share];
        for (list, figure) in figures.iter_mut().zip(all) {
            list.push(figure);
        }
        eprintln!("{} of {TURNS} turns finished", turn + 1);
    }

    let figures = figures.map(quartiles);
    let names = [
        ("writes_ratio", "writes a second"),
        ("cpu_ratio", "CPU time a write"),
        ("mib_per_second", "MiB/s that the leader has scrubbed"),
        ("high_writes_ratio", "at a high rate: writes a second"),
        ("high_mib_per_second", "at a high rate: MiB/s that the leader has scrubbed"),
        ("percent_of_writes", "from that, the % of the writes that 4 MiB/s cost"),
    ];
    if json {
        let field = |((name, _), figure)| (format!("scrub_{name}_quartiles"), json!(figure));
        println!("{}", Value::Object(names.into_iter().zip(figures).map(field).collect()));
        return Ok(());
    }

    println!(
        "with the scrub, relative to without, at {CLIENTS} clients (median and quartiles of {TURNS} turns)"
    );
    for ((_, name), [low, median, high]) in names.into_iter().zip(figures) {
        println!("{name}: {median:.3} ({low:.3} to {high:.3})");
    }
    println!("load {:.1}", machine::load());
    Ok(())
}

/// The writes of a new cluster, and the MiB a second that its leader has scrubbed meanwhile.
async fn run(
    folder: &Path,
    rate: Option<u64>,
    length: Duration,
) -> Result<(Measured, f64), Failure> {
    let folder = tempfile::tempdir_in(folder)?;
    let began = Instant::now();
    let build = |id| {
        let builder = Builder::new(id)
            .scrub_period(Duration::ZERO)
            .params(Params::new(span(ELECTION_TIMEOUT), span(ELECTION_TIMEOUT / 10)));
        match rate {
            Some(rate) => builder.scrub_rate(rate),
            None => builder,
        }
    };

    let cluster = Cluster::open(folder.path(), build).await?;
    let leader = cluster.leader().await?;
    let warm_up = WARM_UP.saturating_sub(began.elapsed());
    measure(&cluster, leader, Kind::Proposal, CLIENTS, warm_up).await?;

    let before = scrubbed_bytes(&cluster, leader)?;
    let measured = measure(&cluster, leader, Kind::Proposal, CLIENTS, length).await?;
    let bytes = scrubbed_bytes(&cluster, leader)? - before;

    cluster.close().await;
    Ok((measured, bytes / f64::from(1 << 20) / length.as_secs_f64()))
}

fn scrubbed_bytes(cluster: &Cluster, node: usize) -> Result<f64, Failure> {
    let metrics = cluster.handle(node)?.metrics();
    let line = metrics.lines().find(|line| line.starts_with("quorate_scrubbed_bytes_total"));
    let value = line.and_then(|line| line.rsplit(' ').next());
    Ok(value.ok_or("the node has no such metric")?.parse()?)
}
