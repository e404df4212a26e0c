//! Measures what the scrub costs. A new cluster with it and a new one without take turns. Only one of them
//! exists at a time, because an idle cluster scrubs too.

use std::path::Path;
use std::time::{Duration, Instant};

use quorate::clock::span;
use quorate::{Builder, Params};

use crate::load::{Kind, Measured, measure};
use crate::verify::CLIENTS;
use crate::{Failure, machine};
use quorate_bench::cluster::Cluster;

const TURNS: u32 = 12;

const ELECTION_TIMEOUT: Duration = Duration::from_millis(300);

/// The scrub begins after five election timeouts. Until then the clients fill the log for it.
const WARM_UP: Duration = ELECTION_TIMEOUT.saturating_mul(5);

/// Prints the writes with the scrub, relative to those without. Each run lasts for `length`.
pub(crate) async fn print_cost(folder: &Path, length: Duration, json: bool) -> Result<(), Failure> {
    let (mut rates, mut processor, mut scrubbed) = (Vec::new(), Vec::new(), Vec::new());
    for turn in 0..TURNS {
        let first = run(folder, turn.is_multiple_of(2), length).await?;
        let second = run(folder, !turn.is_multiple_of(2), length).await?;
        let ((with, read), (without, _)) =
            if turn.is_multiple_of(2) { (first, second) } else { (second, first) };
        rates.push(with.rate / without.rate);
        processor.push(with.processor.as_secs_f64() / without.processor.as_secs_f64());
        scrubbed.push(read);
        eprintln!("{} of {TURNS} turns finished", turn + 1);
    }
    let [rates, processor, scrubbed] = [rates, processor, scrubbed].map(|mut all| {
        all.sort_by(f64::total_cmp);
        [1, 2, 3].map(|quarter| all[quarter * all.len() / 4])
    });
    if scrubbed[1] == 0.0 {
        return Err("the scrub has read nothing, so its cost is unknown: measure for longer".into());
    }
    if json {
        let figures = serde_json::json!({
            "scrub_writes_ratio_quartiles": rates,
            "scrub_cpu_ratio_quartiles": processor,
            "scrub_mib_per_second_quartiles": scrubbed,
        });
        println!("{figures}");
        return Ok(());
    }
    let shown = |[low, median, high]: [f64; 3]| format!("{median:.3} ({low:.3} to {high:.3})");
    println!(
        "with the scrub, relative to without, at {CLIENTS} clients (median and quartiles of {TURNS} turns)"
    );
    println!("writes a second: {}\nCPU time a write: {}", shown(rates), shown(processor));
    println!(
        "MiB/s that the leader has scrubbed: {}\nload {:.1}",
        shown(scrubbed),
        machine::load()
    );
    Ok(())
}

/// The writes of a new cluster, and the MiB a second that its leader has scrubbed meanwhile.
async fn run(folder: &Path, scrubs: bool, length: Duration) -> Result<(Measured, f64), Failure> {
    let (folder, began) = (tempfile::tempdir_in(folder)?, Instant::now());
    let build = |id| {
        let builder = Builder::new(id)
            .params(Params::new(span(ELECTION_TIMEOUT), span(ELECTION_TIMEOUT / 10)));
        if scrubs { builder } else { builder.scrub_rate(0) }
    };
    let cluster = Cluster::open(folder.path(), build).await?;
    let leader = cluster.leader().await?;
    measure(&cluster, leader, Kind::Proposal, CLIENTS, WARM_UP.saturating_sub(began.elapsed()))
        .await?;
    let before = scrubbed_bytes(&cluster, leader)?;
    let measured = measure(&cluster, leader, Kind::Proposal, CLIENTS, length).await?;
    let bytes = scrubbed_bytes(&cluster, leader)? - before;
    cluster.close().await;
    Ok((measured, bytes / f64::from(1 << 20) / length.as_secs_f64()))
}

fn scrubbed_bytes(cluster: &Cluster, node: usize) -> Result<f64, Failure> {
    let metrics = cluster.handle(node)?.metrics();
    let line = metrics.lines().find(|line| line.starts_with("quorate_scrubbed_bytes_total"));
    Ok(line
        .and_then(|line| line.rsplit(' ').next())
        .ok_or("the node has no such metric")?
        .parse()?)
}
