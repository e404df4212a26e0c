//! Measures what a further Raft group costs in one process, while it is idle.

use std::fs;
use std::path::Path;
use std::time::Duration;

use quorate::{Builder, ReadLevel};
use quorate_bench::cluster::Cluster;
use quorate_bench::{Failure, machine};
use tokio::time::sleep;

/// The groups after the first one, each of three nodes.
const GROUPS: u32 = 10;
/// After this time, tokio has ended the threads that only the start needed.
const SETTLING: Duration = Duration::from_secs(11);

pub(crate) async fn print_cost(folder: &Path, json: bool) -> Result<(), Failure> {
    let mut groups = vec![Cluster::open(&folder.join("first"), Builder::new).await?];
    let before = usage(&groups).await?;
    for group in 0..GROUPS {
        groups.push(Cluster::open(&folder.join(group.to_string()), Builder::new).await?);
    }
    let after = usage(&groups).await?;

    let nodes = f64::from(3 * GROUPS);
    let threads = (after.threads - before.threads) / nodes;
    let files = (after.open_files - before.open_files) / nodes;
    let bytes = (after.peak_bytes - before.peak_bytes) / nodes;
    if json {
        println!(
            "{}",
            serde_json::json!({ "threads": threads, "open_files": files, "bytes": bytes })
        );
    } else {
        let mebibytes = bytes / f64::from(1 << 20);
        println!(
            "each further node: {threads:.1} threads, {files:.1} open files, {mebibytes:.2} MiB"
        );
    }

    for group in groups {
        group.close().await;
    }
    Ok(())
}

struct ProcessUsage {
    threads: f64,
    open_files: f64,
    peak_bytes: f64,
}

/// What this process uses, once each group has served a read.
async fn usage(groups: &[Cluster]) -> Result<ProcessUsage, Failure> {
    for group in groups {
        group.handle(group.leader().await?)?.read(ReadLevel::ReadIndex).await?;
    }
    sleep(SETTLING).await;

    let count = |folder| fs::read_dir(folder).map(|entries| entries.count() as f64);
    Ok(ProcessUsage {
        threads: count("/proc/self/task")?,
        open_files: count("/proc/self/fd")?,
        peak_bytes: machine::peak_memory() as f64,
    })
}
