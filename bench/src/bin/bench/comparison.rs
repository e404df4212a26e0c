//! Measures what the comparison of the replicas costs a typed value. A cluster that compares and one that does not
//! take turns. Each turn has a new cluster, because a digest may still run when the load ends.
//!
//! A large value is compared once with each snapshot. So a turn measures from the end of one snapshot of the leader
//! to the end of a later one, and has its true share of both kinds of work.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

use quorate::{Handle, Replica, ReplicaError, State, TypedMachine};
use quorate_bench::cluster::Cluster;
use quorate_bench::machine::processor_time;
use serde::{Deserialize, Serialize};
use tokio::task::JoinSet;

use crate::{Failure, leased};

/// The keys of a value, and how many turns each kind of cluster takes with it.
const SIZES: [(u64, usize); 2] = [(1_000, 24), (1_000_000, 4)];
const TASKS: usize = 64;
/// A turn measures at least so many snapshots.
const SNAPSHOTS: u64 = 2;
/// The time between two looks at the leader.
const POLL: Duration = Duration::from_millis(50);
/// Limits each wait for a write or for snapshots.
const PATIENCE: Duration = Duration::from_secs(300);

#[derive(Clone, Default, Serialize, Deserialize)]
struct Keys(BTreeMap<String, String>);

impl State for Keys {
    /// The first key to set, and the number of keys.
    type Command = (u64, u64);
    type Answer = ();

    fn apply(&mut self, (first, count): (u64, u64)) {
        for key in first..first + count {
            self.0.insert(format!("key:{key:012}"), format!("{first:032}"));
        }
    }
}

/// One line of the results. Each figure covers all turns.
#[derive(Serialize)]
struct ComparisonCost {
    keys: u64,
    per_second: f64,
    per_second_without: f64,
    ratio: f64,
    /// The ratio in each pair of turns, which shows the noise.
    ratios: Vec<f64>,
    processor_microseconds: f64,
    processor_microseconds_without: f64,
    comparisons: u64,
    snapshots: u64,
    snapshots_without: u64,
}

pub(crate) async fn print_cost(folder: &Path, span: Duration, json: bool) -> Result<(), Failure> {
    eprintln!("each turn lasts at least {} s, and {SNAPSHOTS} snapshots", span.as_secs());
    let mut lines = Vec::new();
    for (keys, pairs) in SIZES {
        lines.push(cost(folder, keys, pairs, span).await?);
    }

    if json {
        println!("{}", serde_json::json!({ "comparison": lines }));
        return Ok(());
    }
    println!("typed writes of {TASKS} tasks, with and without the comparison:");
    println!(
        "     keys  writes a second  without  ratio  CPU µs a write  without  comparisons  snapshots  without  ratios of the turns"
    );
    for it in lines {
        println!(
            "{:>9} {:>16.0} {:>8.0} {:>6.2} {:>15.1} {:>8.1} {:>12} {:>10} {:>8}  {:.2?}",
            it.keys,
            it.per_second,
            it.per_second_without,
            it.ratio,
            it.processor_microseconds,
            it.processor_microseconds_without,
            it.comparisons,
            it.snapshots,
            it.snapshots_without,
            it.ratios
        );
    }
    Ok(())
}

async fn cost(
    folder: &Path,
    keys: u64,
    pairs: usize,
    span: Duration,
) -> Result<ComparisonCost, Failure> {
    let mut with = Tally::default();
    let mut without = Tally::default();
    let mut ratios = Vec::new();
    for pair in 0..pairs {
        let compares_first = pair.is_multiple_of(2);
        let first = turn(folder, keys, compares_first, span).await?;
        let second = turn(folder, keys, !compares_first, span).await?;
        let (compared, plain) = if compares_first { (first, second) } else { (second, first) };

        ratios.push(compared.rate() / plain.rate());
        with.add(&compared);
        without.add(&plain);
        eprintln!("{keys} keys: {} of {pairs} pairs of turns finished", pair + 1);
    }

    Ok(ComparisonCost {
        keys,
        per_second: with.rate(),
        per_second_without: without.rate(),
        ratio: with.rate() / without.rate(),
        ratios,
        processor_microseconds: with.processor_microseconds(),
        processor_microseconds_without: without.processor_microseconds(),
        comparisons: with.comparisons,
        snapshots: with.snapshots,
        snapshots_without: without.snapshots,
    })
}

/// What has happened in one turn or in several.
#[derive(Default)]
struct Tally {
    time: Duration,
    /// Covers all nodes and clients.
    processor: Duration,
    writes: u64,
    snapshots: u64,
    comparisons: u64,
}

impl Tally {
    fn add(&mut self, other: &Tally) {
        self.time += other.time;
        self.processor += other.processor;
        self.writes += other.writes;
        self.snapshots += other.snapshots;
        self.comparisons += other.comparisons;
    }

    fn rate(&self) -> f64 {
        self.writes as f64 / self.time.as_secs_f64()
    }

    fn processor_microseconds(&self) -> f64 {
        self.processor.as_micros() as f64 / self.writes as f64
    }
}

async fn turn(folder: &Path, keys: u64, compares: bool, span: Duration) -> Result<Tally, Failure> {
    let folder = tempfile::tempdir_in(folder)?;
    let build = |id| {
        // One command fills the value, so the first comparison has its full cost. That command takes long.
        let builder = leased(id).stuck_after(PATIENCE);
        if compares { builder } else { builder.without_comparison() }
    };
    let cluster = Cluster::open_with::<TypedMachine<Keys>>(folder.path(), build).await?;
    let node = cluster.handle(cluster.leader().await?)?;
    let leader = Replica::<Keys>::of(&node).ok_or("the machine has another type")?;
    let leader = leader.with_timeout(PATIENCE);
    leader.write((0, keys)).await?;

    let mut load = KeyLoad::start(&leader, keys);
    load.until_snapshot(1, Duration::ZERO).await?;
    let tally = load.until_snapshot(SNAPSHOTS, span).await?;
    load.writers.shutdown().await;
    cluster.close().await;

    if compares && tally.comparisons == 0 {
        return Err(format!("the nodes compared nothing in {} snapshots", tally.snapshots).into());
    }
    Ok(tally)
}

/// Tasks that write at the leader until they are dropped.
struct KeyLoad {
    leader: Handle,
    writers: JoinSet<ReplicaError>,
    writes: Arc<AtomicU64>,
}

impl KeyLoad {
    fn start(leader: &Replica<Keys>, keys: u64) -> KeyLoad {
        let writes = Arc::new(AtomicU64::new(0));
        let writer = |_| write_keys(leader.clone(), keys, Arc::clone(&writes));
        let writers = (0..TASKS).map(writer).collect();
        KeyLoad { leader: leader.handle().clone(), writers, writes }
    }

    /// Measures at least so many snapshots and this much time, up to the end of a snapshot.
    async fn until_snapshot(&mut self, least: u64, span: Duration) -> Result<Tally, Failure> {
        let began = Instant::now();
        let first_processor = processor_time();
        let first_writes = self.writes.load(Relaxed);
        let first_snapshots = self.snapshots()?;
        let mut compared = self.leader.comparison().compared;

        let mut tally = Tally::default();
        while began.elapsed() < span + PATIENCE {
            tokio::time::sleep(POLL).await;
            self.check()?;

            let before = std::mem::replace(&mut compared, self.leader.comparison().compared);
            tally.comparisons += u64::from(compared > before);
            let before =
                std::mem::replace(&mut tally.snapshots, self.snapshots()? - first_snapshots);

            tally.time = began.elapsed();
            if tally.snapshots > before && tally.snapshots >= least && tally.time >= span {
                tally.processor = processor_time().saturating_sub(first_processor);
                tally.writes = self.writes.load(Relaxed) - first_writes;
                return Ok(tally);
            }
        }
        Err(format!("the leader took only {} snapshots in {:.0?}", tally.snapshots, tally.time)
            .into())
    }

    fn check(&mut self) -> Result<(), Failure> {
        let accused = self.leader.comparison().differing;
        if !accused.is_empty() {
            return Err(format!("the comparison has accused healthy nodes: {accused:?}").into());
        }
        match self.writers.try_join_next() {
            Some(failed) => Err(failed?.into()),
            None => Ok(()),
        }
    }

    fn snapshots(&self) -> Result<u64, Failure> {
        let metrics = self.leader.metrics();
        let line = metrics.lines().find(|line| line.starts_with("quorate_snapshots_total"));
        let count = line.and_then(|line| line.rsplit(' ').next());
        Ok(count.ok_or("the metrics count no snapshots")?.parse()?)
    }
}

async fn write_keys(leader: Replica<Keys>, keys: u64, writes: Arc<AtomicU64>) -> ReplicaError {
    loop {
        // A prime, so that the writes spread over all keys.
        let key = writes.fetch_add(1, Relaxed) * 7_919 % keys;
        if let Err(error) = leader.write((key, 1)).await {
            return error;
        }
    }
}
