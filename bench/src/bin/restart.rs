//! Measures how long a node with a durable state machine needs after `kill -9`, by the size of its state.
//!
//! ```text
//! just restart [FOLDER] [--state 256,8192] [--json]
//! ```
//!
//! A node of its own process fills its store, commits, applies 20,000 more writes, and is killed. Then it
//! starts again, with its store out of the page cache. The time ends when it has served a linearizable read,
//! and includes an election of 100 to 200 ms. The figure is the median of five restarts.
//!
//! The benchmark needs twice the largest state on the disk, in a new folder inside FOLDER.

use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use clap::Parser;
use quorate::clock::span;
use quorate::tcp::{Addresses, ClusterId, Security};
use quorate::{Begin, Builder, Handle, NodeId, Params, ReadLevel, Site};
use quorate_bench::store::{self, Store, VALUE, VALUES_PER_COMMAND};
use quorate_bench::{Failure, machine};
use tokio::task::JoinSet;

const RESTARTS: usize = 5;

/// How many writes follow the store's commit, and how many of them are proposed at a time.
const LATER_WRITES: u64 = 20_000;
const AT_ONCE: u64 = 200;

/// Measures a restart, by the size of the state.
#[derive(Parser)]
struct Options {
    /// The node keeps its data in a new folder inside this one.
    #[arg(default_value = ".")]
    folder: PathBuf,
    /// The sizes of the state in MiB.
    #[arg(long, value_delimiter = ',', default_value = "256,8192")]
    state: Vec<u64>,
    /// Prints the results as JSON.
    #[arg(long)]
    json: bool,
    /// Runs the node in the folder itself, and first adds this many MiB.
    #[arg(long, hide = true)]
    node: Option<u64>,
}

#[tokio::main]
async fn main() -> Result<(), Failure> {
    let Options { folder, state, json, node } = Options::parse();
    if let Some(mebibytes) = node {
        return serve(&folder, mebibytes).await;
    }

    let mut rows = Vec::new();
    for mebibytes in state {
        let folder = tempfile::Builder::new().prefix("restart-").tempdir_in(&folder)?;
        eprintln!("filling {mebibytes} MiB");
        let (_, filling) = run(folder.path(), mebibytes)?;
        let mut restarts =
            (0..RESTARTS).map(|_| run(folder.path(), 0)).collect::<Result<Vec<_>, _>>()?;
        restarts.sort();
        let peak = restarts.iter().map(|(_, peak)| *peak).fold(filling, u64::max);
        let (median, _) = restarts[RESTARTS / 2];
        rows.push((mebibytes, median.as_secs_f64(), peak >> 20));
    }

    let baseline = rows.first().map_or(1.0, |(_, seconds, _)| *seconds);
    if json {
        let row = |(state, seconds, peak)| serde_json::json!({"state_mib": state, "seconds": seconds, "peak_mib": peak});
        println!("{}", rows.into_iter().map(row).collect::<serde_json::Value>());
        return Ok(());
    }

    println!("{:>10} {:>10} {:>6} {:>12}", "state", "restart", "ratio", "peak memory");
    for (state, seconds, peak) in rows {
        println!("{state:>6} MiB {seconds:>8.2} s {:>6.2} {peak:>8} MiB", seconds / baseline);
    }
    println!("load {:.1}", machine::load());
    Ok(())
}

/// Starts the node, and kills it once it serves. Returns that time, and the node's peak memory.
fn run(folder: &Path, mebibytes: u64) -> Result<(Duration, u64), Failure> {
    if let Ok(file) = std::fs::File::open(folder.join("store")) {
        file.sync_all()?;
        store::uncache(&file);
    }

    let began = Instant::now();
    let mut command = Command::new(std::env::current_exe()?);
    command
        .arg(folder)
        .arg(format!("--node={mebibytes}"))
        .stdin(Stdio::piped())
        .stdout(Stdio::piped());
    let mut process = command.spawn()?;
    let first_line = BufReader::new(process.stdout.take().ok_or("no output")?).lines().next();
    let measured = (began.elapsed(), machine::peak_memory_of(&process.id().to_string()));

    process.kill()?;
    process.wait()?;
    first_line.map(|_| measured).ok_or_else(|| "the node has failed".into())
}

async fn serve(folder: &Path, mebibytes: u64) -> Result<(), Failure> {
    let site = Site {
        cluster: ClusterId::new("restart")?,
        directory: folder.join("node"),
        listen: "127.0.0.1:0".to_owned(),
        peers: Addresses::new([] as [(NodeId, String); 0]),
        security: Security::Open,
        begin: Begin::found([NodeId(1)]),
    };
    // A disk that is busy with the filling must not depose the leader.
    let timeout = Duration::from_millis(if mebibytes > 0 { 3000 } else { 100 });
    let builder = Builder::new(NodeId(1)).params(Params::new(span(timeout), span(timeout / 10)));
    let node = builder.open(site, Store::open(&folder.join("store"))?).await?;

    let handle = node.handle();
    while handle.read(ReadLevel::ReadIndex).await.is_err() {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }

    if mebibytes > 0 {
        fill(handle, mebibytes).await?;
    }

    println!("serving");
    // The input ends with the measuring process.
    tokio::task::spawn_blocking(|| std::io::stdin().read_line(&mut String::new())).await??;
    Ok(())
}

/// Fills the store, takes a snapshot, and then applies further small writes.
async fn fill(handle: &Handle, mebibytes: u64) -> Result<(), Failure> {
    let session = handle.open_session().await?;
    for number in 0..(mebibytes << 20).div_ceil(VALUE as u64 * VALUES_PER_COMMAND) {
        session.propose(handle, store::fill(number * VALUES_PER_COMMAND)).await?;
    }
    handle.snapshot().await?;

    for first in (0..LATER_WRITES).step_by(AT_ONCE as usize) {
        let mut writes = JoinSet::new();
        for number in first..first + AT_ONCE {
            let handle = handle.clone();
            writes.spawn(async move { handle.propose(store::write(number, 256)).await });
        }
        for outcome in writes.join_all().await {
            outcome?;
        }
    }
    Ok(())
}
