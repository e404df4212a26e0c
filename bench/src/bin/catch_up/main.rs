//! Measures how a new node catches up through a large snapshot, while clients write at a steady rate.
//! The state is in an embedded store (`store.rs`), so it can be much larger than the memory.
//!
//! ```text
//! cargo run --release -p quorate-bench --bin catch_up -- [FOLDER] [--state MIB] [--rate N]
//!     [--per-snapshot N] [--join-only] [--disturb MIB] [--json]
//! ```
//!
//! Each node is complete, has default timeouts and runs in a process of its own, with its log on a
//! real disk and TCP over loopback.
//!
//! * Two nodes are filled with `--state` MiB (256).
//! * Writes of 256 bytes start at `--rate` per second (5,000), even if earlier ones have no answer
//!   yet.
//! * After `--per-snapshot` entries (40,000), both nodes take a snapshot, and compact their logs. If the
//!   writes would need more than a minute for that, empty commands fill the log first.
//! * A third node joins on an empty directory, receives the snapshot and restores it. It has caught
//!   up when it has applied everything that was committed 5 ms before.
//! * Then 1 % of the values change: first values with adjacent keys, later the same number with
//!   scattered keys. After each change, the next snapshots write only the chunks that are new.
//!   This takes six more snapshots, and `--join-only` skips it.
//!
//! A write ends when it is applied, so its latency includes the store's. `commit p99` covers only the
//! commit.
//!
//! A control task shares only the runtime's workers with the leader and does about one step's work
//! every millisecond. Its longest delay, `bare`, shows what other programs and threads cause.
//! A plain writer shares only the disk, and syncs 256 bytes every 5 ms. Its longest sync is `disk`.
//!
//! The benchmark creates a new folder inside FOLDER (default: the current one) and removes it. It
//! needs seven times the size of the state on the disk. Exit code 0 means success; 1 means that there
//! was an election, or that the disk, the network or a node failed.

mod cluster;
mod control;
mod load;
mod plain_writer;
mod report;

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use clap::{Parser, value_parser};
use quorate::Index;
use tokio::task::JoinSet;

use self::cluster::{ALL, Cluster, MEMBER, Member, NEW, metric, until};
use self::control::Control;
use self::load::Load;
use self::plain_writer::PlainWriter;
use self::report::{Part, Report};
use quorate_bench::store::{self, VALUE, VALUES_PER_COMMAND};
use quorate_bench::{Failure, machine};

/// How many commands are proposed at a time.
const AT_ONCE: usize = 256;

/// Measures how a new node catches up through a large snapshot.
#[derive(Clone, Debug, Parser)]
struct Options {
    /// The nodes keep their data in a new folder inside this one.
    #[arg(default_value = ".")]
    folder: PathBuf,
    /// The size of the state in MiB.
    #[arg(long, default_value_t = 256, value_parser = value_parser!(u64).range(1..))]
    state: u64,
    /// Writes per second.
    #[arg(long, default_value_t = 5_000, value_parser = value_parser!(u64).range(1..))]
    rate: u64,
    /// The number of entries between two snapshots.
    #[arg(long = "per-snapshot", default_value_t = 40_000, value_parser = value_parser!(u64).range(1..))]
    entries_per_snapshot: u64,
    /// Ends when the new node has caught up.
    #[arg(long)]
    join_only: bool,
    /// When the first snapshot begins, another writer puts so many MiB on the same disk at once.
    #[arg(long, value_name = "MIB", default_value_t = 0)]
    disturb: usize,
    /// Prints the results as JSON.
    #[arg(long)]
    json: bool,
}

#[tokio::main]
async fn main() -> Result<ExitCode, Failure> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    if let Some((MEMBER, member)) = arguments.split_first().map(|(it, rest)| (it.as_str(), rest)) {
        cluster::member(member).await?;
        return Ok(ExitCode::SUCCESS);
    }

    let options = Options::parse();
    let folder = tempfile::Builder::new().prefix("catch-up-").tempdir_in(&options.folder)?;
    // The system may write what a build has left in its cache at any moment, and all at once.
    #[cfg(target_os = "linux")]
    rustix::fs::syncfs(std::fs::File::open(folder.path())?)?;
    let fdatasync = machine::Limit::measured(folder.path(), Duration::from_secs(1))?.syncs;

    let cluster = Cluster::open(folder.path(), &options).await?;
    let leader = cluster.leader();
    let values = fill(&cluster, options.state).await?;
    eprintln!("both nodes have a state of {} MiB", options.state);

    pad_log(&leader, &options).await?;
    let term = leader.status().await?.term;
    let load = Load::start(leader.clone(), options.rate);
    let control = Control::start();
    let plain_writer = PlainWriter::start(folder.path())?;

    // The start is not measured.
    tokio::time::sleep(Duration::from_secs(1)).await;
    load.part();
    control.longest();
    plain_writer.longest();

    let mut parts = Vec::new();
    let mut end_part = |name: &'static str| {
        let (writes, took) = load.part();
        let [p50, p95, p99] = [0.5, 0.95, 0.99].map(|share| writes.commits.at(share));
        eprintln!(
            "{name}, {took:.0?}: commits took {p50:.1?} (p50), {p95:.1?} (p95) and {p99:.1?} (p99)"
        );
        let disk = plain_writer.longest();
        parts.push(Part { name, writes, commit: p99, took, bare: control.longest(), disk });
    };

    let begins = async || Ok(metric(&leader, "quorate_snapshot_bytes")? > 0.0);
    until("a snapshot begins", begins).await?;
    end_part("no snapshot");

    plain_writer::start_burst(folder.path(), options.disturb)?;
    let base = leader.status().await?.base.index;
    let is_compacted = async || Ok(leader.status().await?.base.index > base);
    until("the log is compacted", is_compacted).await?;
    end_part("snapshot written");
    eprintln!("the logs are compacted; node {NEW} joins");

    let (new, [restored, caught_up]) = join(&cluster, &mut end_part).await?;
    let received = new.received();
    let peaks = || [machine::peak_memory(), cluster.follower.peak_memory(), new.peak_memory()];
    let mebibytes = peaks().map(|bytes| bytes >> 20);
    eprintln!("it has caught up after {caught_up:.0?}; peak memory in MiB: {mebibytes:?}");
    let added = if options.join_only { None } else { Some(change(&leader, values).await?) };

    control.stop();
    load.stop().await;
    let report = Report {
        options,
        parts,
        restored,
        caught_up,
        received,
        added,
        terms: [term, leader.status().await?.term],
        longest_step: Duration::from_secs_f64(metric(&leader, "quorate_longest_step_seconds")?),
        fdatasync,
        peak: peaks(),
        processor: machine::processor_time(),
        load: machine::load(),
    };

    drop(new);
    cluster.close().await;
    report.print();
    Ok(if report.had_no_election() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Fills the state machines. Returns the number of large values.
async fn fill(cluster: &Cluster, mebibytes: u64) -> Result<u64, Failure> {
    let leader = cluster.leader();
    let mut last = Index::ZERO;
    let commands = (mebibytes << 20).div_ceil(VALUE as u64 * VALUES_PER_COMMAND);
    for number in 0..commands {
        last = leader.propose(store::fill(number * VALUES_PER_COMMAND)).await?.entry.index;
    }

    let applied = async || Ok(cluster.follower.applied() >= last);
    until("the other node has applied the writes", applied).await?;
    Ok(commands * VALUES_PER_COMMAND)
}

/// Appends empty commands until the first snapshot is a minute of writes away.
async fn pad_log(leader: &quorate::Handle, options: &Options) -> Result<(), Failure> {
    let last = options.entries_per_snapshot.saturating_sub(60 * options.rate);
    propose_all(leader, (leader.vitals().now().commit.0..last).map(|_| Vec::new())).await
}

/// Proposes the commands as fast as the cluster applies them.
async fn propose_all(
    leader: &quorate::Handle,
    commands: impl Iterator<Item = Vec<u8>>,
) -> Result<(), Failure> {
    let mut proposals = JoinSet::new();
    for command in commands {
        let leader = leader.clone();
        proposals.spawn(async move { leader.propose(command).await });
        if proposals.len() == AT_ONCE {
            proposals.join_next().await.ok_or("a proposal is under way")???;
        }
    }

    while let Some(proposal) = proposals.join_next().await {
        proposal??;
    }
    Ok(())
}

/// Adds the new node and waits until it has caught up. Returns how long it took until the node had
/// what was committed when it joined, and until it had caught up.
async fn join(
    cluster: &Cluster,
    end_part: &mut impl FnMut(&'static str),
) -> Result<(Member, [Duration; 2]), Failure> {
    let leader = cluster.leader();
    let new = cluster.start_new()?;
    let begun = Instant::now();
    let committed = leader.vitals().now().commit;
    let operator = leader.clone();
    let change = tokio::spawn(async move { operator.change_members(ALL, []).await });

    let mut is_sending = false;
    until("the new node has the snapshot", async || {
        let was_sending = is_sending;
        is_sending = cluster.is_sending_snapshot();
        Ok((was_sending && !is_sending) || new.applied() >= committed)
    })
    .await?;
    end_part("snapshot sent");

    let mut restored = None;
    let mut recent_commit = committed;
    until("the new node has caught up", async || {
        let applied = new.applied();
        if applied >= committed {
            restored.get_or_insert(begun.elapsed());
        }
        let is_close = applied >= recent_commit && applied > committed;
        tokio::time::sleep(Duration::from_millis(5)).await;
        recent_commit = leader.vitals().now().commit;
        Ok(is_close)
    })
    .await?;
    let caught_up = begun.elapsed();
    end_part("snapshot restored");

    change.await??;
    Ok((new, [restored.unwrap_or_default(), caught_up]))
}

/// Changes 1 % of the values twice. Returns [`Report::added`].
async fn change(leader: &quorate::Handle, values: u64) -> Result<[f64; 2], Failure> {
    eprintln!("now 1 % of the values change");
    let changed = (values / 100).max(1);
    let size = (values * store::VALUE as u64) as f64;
    let adjacent = added_after(leader, &mut (values / 2..values / 2 + changed)).await?;
    let spread = |number: u64| number.wrapping_mul(0x9E37_79B9_7F4A_7C15) % values;
    let scattered = added_after(leader, &mut (0..changed).map(spread)).await?;
    Ok([adjacent / size, scattered / size])
}

/// Changes these values. Returns how many bytes snapshots added until two had been taken after the last
/// change.
async fn added_after(
    leader: &quorate::Handle,
    keys: &mut dyn Iterator<Item = u64>,
) -> Result<f64, Failure> {
    wait_for_snapshot(leader).await?;
    let before = metric(leader, "quorate_snapshot_new_bytes_total")?;
    propose_all(leader, keys.map(store::change)).await?;

    // The next snapshot may have begun before the last change.
    wait_for_snapshot(leader).await?;
    wait_for_snapshot(leader).await?;
    Ok(metric(leader, "quorate_snapshot_new_bytes_total")? - before)
}

async fn wait_for_snapshot(leader: &quorate::Handle) -> Result<(), Failure> {
    let before = metric(leader, "quorate_snapshots_total")?;
    let is_taken = async || Ok(metric(leader, "quorate_snapshots_total")? > before);
    until("a snapshot was taken", is_taken).await
}
