//! Measures what the comparison of the replicas costs a typed value. A cluster that compares and one that does not
//! take turns. Each turn has a new cluster, because a digest may still run when the load ends.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use quorate::{Handle, Replica, State, TypedMachine};
use quorate_bench::cluster::Cluster;
use quorate_bench::load::{LoadClient, measure};
use quorate_bench::median;
use serde::{Deserialize, Serialize};

use crate::{Failure, leased};

const KEYS: [u64; 2] = [1_000, 1_000_000];
const TASKS: usize = 64;
const TURNS: usize = 5;
/// A turn lasts so many times a measurement's length, so that it has several snapshots of the large value.
const LENGTHS: u32 = 10;
/// The keys that one command sets while the value is filled.
const FILLED_AT_ONCE: u64 = 1_000;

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

#[derive(Clone)]
struct KeyWriter {
    leader: Replica<Keys>,
    keys: u64,
    writes: Arc<AtomicU64>,
}

impl LoadClient for KeyWriter {
    async fn perform(&self) -> Result<(), Failure> {
        // A prime, so that the writes spread over all keys.
        let key = self.writes.fetch_add(1, Relaxed) * 7_919 % self.keys;
        Ok(self.leader.write((key, 1)).await?)
    }
}

/// One line of the results. The rates and their ratio are medians of the turns.
#[derive(Serialize)]
struct ComparisonCost {
    keys: u64,
    per_second: f64,
    per_second_without: f64,
    ratio: f64,
    comparisons_per_turn: f64,
}

pub(crate) async fn print_cost(folder: &Path, span: Duration, json: bool) -> Result<(), Failure> {
    let span = span * LENGTHS;
    eprintln!("{} turns of {} s each", 2 * TURNS * KEYS.len(), span.as_secs());
    let mut lines = Vec::new();
    for keys in KEYS {
        lines.push(cost(folder, keys, span).await?);
    }

    if json {
        println!("{}", serde_json::json!({ "comparison": lines }));
        return Ok(());
    }
    println!(
        "typed writes of {TASKS} tasks, with and without the comparison (medians of {TURNS} turns):"
    );
    println!("     keys  writes a second  without  ratio  comparisons in a turn");
    for it in lines {
        println!(
            "{:>9} {:>16.0} {:>8.0} {:>6.2} {:>22.0}",
            it.keys, it.per_second, it.per_second_without, it.ratio, it.comparisons_per_turn
        );
    }
    Ok(())
}

async fn cost(folder: &Path, keys: u64, span: Duration) -> Result<ComparisonCost, Failure> {
    let mut turns = Vec::new();
    for number in 0..TURNS {
        let compares_first = number.is_multiple_of(2);
        let first = turn(folder, keys, compares_first, span).await?;
        let second = turn(folder, keys, !compares_first, span).await?;
        turns.push(if compares_first { (first, second) } else { (second, first) });
    }

    let median_of = |figure: fn(&(Turn, Turn)) -> f64| median(turns.iter().map(figure).collect());
    Ok(ComparisonCost {
        keys,
        per_second: median_of(|(with, _)| with.rate),
        per_second_without: median_of(|(_, without)| without.rate),
        ratio: median_of(|(with, without)| with.rate / without.rate),
        comparisons_per_turn: median_of(|(with, _)| with.comparisons as f64),
    })
}

struct Turn {
    rate: f64,
    comparisons: u64,
}

async fn turn(folder: &Path, keys: u64, compares: bool, span: Duration) -> Result<Turn, Failure> {
    let folder = tempfile::tempdir_in(folder)?;
    let build = |id| if compares { leased(id) } else { leased(id).without_comparison() };
    let cluster = Cluster::open_with::<TypedMachine<Keys>>(folder.path(), build).await?;
    let node = cluster.handle(cluster.leader().await?)?;
    let leader = Replica::<Keys>::of(&node).ok_or("the machine has another type")?;

    for first in (0..keys).step_by(FILLED_AT_ONCE as usize) {
        leader.write((first, FILLED_AT_ONCE)).await?;
    }

    let comparisons = Arc::new(AtomicU64::new(0));
    let counting = tokio::spawn(count_comparisons(node.clone(), Arc::clone(&comparisons)));
    let load = measure(KeyWriter { leader, keys, writes: Arc::default() }, TASKS, span, || 0).await;
    counting.abort();

    let is_accused = !node.comparison().differing.is_empty();
    cluster.close().await;
    let comparisons = comparisons.load(Relaxed);
    if is_accused || compares && comparisons == 0 {
        return Err("the nodes have accused one of them, or have compared nothing".into());
    }
    Ok(Turn { rate: load?.rate, comparisons })
}

async fn count_comparisons(node: Handle, count: Arc<AtomicU64>) {
    let mut compared = node.comparison().compared;
    loop {
        tokio::time::sleep(Duration::from_millis(200)).await;
        let before = std::mem::replace(&mut compared, node.comparison().compared);
        count.fetch_add(u64::from(compared > before), Relaxed);
    }
}
