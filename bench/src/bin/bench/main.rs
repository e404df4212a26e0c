//! Measures the throughput of three nodes on this machine, with logs on its disk, real syncs, and
//! TCP over loopback.
//!
//! ```text
//! cargo run --release -p quorate-bench --bin bench -- [FOLDER] [--seconds N] [--scrub|--typed|--groups|--comparison] [--json]
//! ```
//!
//! The benchmark measures commands of 256 bytes, reads under the lease, and reads confirmed by a
//! quorum. Each runs with 1, 16, 64 and 256 clients of the leader, and each client runs one
//! operation at a time. All nodes and clients share one process, so the CPU time covers all of
//! them. What the machine can do at best is measured before and after: syncs, and a
//! round trip with two syncs at a time. At the end, a cluster with `Builder::verify` and one without take
//! turns, and so do a typed cluster and an untyped one.
//!
//! The benchmark writes some hundred MiB into a new folder inside FOLDER (default: the current one)
//! and removes that folder. Exit code 0 means success; 1 means that the disk, the network or a node
//! failed.

mod comparison;
mod groups;
mod load;
mod report;
mod scrub;
mod typed;
mod verify;

use std::path::PathBuf;
use std::time::Duration;

use clap::Parser;
use quorate::clock::span;
use quorate::{Builder, NodeId, Params};

use self::load::{Kind, Measured};
use self::report::Report;
use quorate_bench::cluster::Cluster;
use quorate_bench::machine::Limit;
use quorate_bench::{Failure, machine};

const CLIENTS: [usize; 4] = [1, 16, 64, 256];
const KINDS: [Kind; 3] = [Kind::Proposal, Kind::LeaseRead, Kind::ReadIndex];

/// The error of a clock's rate that the leases allow, in parts per million.
const DRIFT_PPM: u32 = 200;

/// Measures the throughput of three nodes on this machine.
#[derive(Parser)]
struct Arguments {
    /// The nodes keep their data in a new folder inside this one.
    #[arg(default_value = ".")]
    folder: PathBuf,
    /// The length of each measurement.
    #[arg(long, default_value_t = 3)]
    seconds: u64,
    /// Measures only what the scrub costs, in runs of half that length.
    #[arg(long, group = "only")]
    scrub: bool,
    /// Measures only typed writes and reads, and writes in a session, beside plain ones.
    #[arg(long, group = "only")]
    typed: bool,
    /// Measures only what a further group costs in one process.
    #[arg(long, group = "only")]
    groups: bool,
    /// Measures only what the comparison of the replicas costs, in turns of at least that length.
    #[arg(long, group = "only")]
    comparison: bool,
    /// Prints the results as JSON.
    #[arg(long)]
    json: bool,
}

#[tokio::main]
async fn main() -> Result<(), Failure> {
    let Arguments { folder, seconds, scrub, typed, groups, comparison, json } = Arguments::parse();
    let span = Duration::from_secs(seconds.max(1));
    let folder = tempfile::Builder::new().prefix("bench-").tempdir_in(folder)?;

    if scrub {
        return scrub::print_cost(folder.path(), span / 2, json).await;
    }
    if comparison {
        return comparison::print_cost(folder.path(), span, json).await;
    }
    if groups {
        return groups::print_cost(folder.path(), json).await;
    }
    if typed {
        let typed = typed::cost(folder.path(), span).await?;
        if json {
            println!("{}", serde_json::json!({ "typed": typed }));
        } else {
            typed::print(&typed);
        }
        return Ok(());
    }

    let lines = (KINDS.len() * CLIENTS.len()) as u64;
    eprintln!("{lines} measurements of {} s each", span.as_secs());
    let before = Limit::measured(folder.path(), span)?;
    let cluster = Cluster::open(folder.path(), leased).await?;
    let leader = cluster.leader().await?;

    let mut all = Vec::new();
    for kind in KINDS {
        for clients in CLIENTS {
            let line: Measured = load::measure(&cluster, leader, kind, clients, span).await?;
            all.push(line);
            eprintln!("{} of {lines} measurements finished", all.len());
        }
    }
    cluster.close().await;

    let after = Limit::measured(folder.path(), span)?;
    let peak = machine::peak_memory();

    eprintln!("measuring the cost of verification, in {} turns", verify::TURNS);
    let verify = verify::cost(folder.path(), span).await?;
    eprintln!("measuring typed calls and sessions");
    let typed = typed::cost(folder.path(), span).await?;

    Report { all, limits: [before, after], verify, typed, peak, load: machine::load() }.print(json);
    Ok(())
}

/// Configures a node with leases.
fn leased(id: NodeId) -> Builder {
    let timeout = Duration::from_secs(1);
    let heartbeat = Duration::from_millis(100);
    let params = Params::new(span(timeout), span(heartbeat));
    Builder::new(id).params(params.with_lease(DRIFT_PPM, span(Duration::from_millis(1))))
}

/// The lower quartile, the median and the upper quartile.
fn quartiles(mut figures: Vec<f64>) -> [f64; 3] {
    figures.sort_by(f64::total_cmp);
    [1, 2, 3].map(|quarter| figures[quarter * figures.len() / 4])
}
