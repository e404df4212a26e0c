//! A node that writes snapshots without a break rests between them for as long as its digest takes.

use std::io::{self, Read, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::time::Duration;

use quorate::clock::{Clock, MonotonicClock, span};
use quorate::memory::{MemoryDisk, Network};
use quorate::spec::{Configuration, Index, Instant};
use quorate::{Builder, Command, Handle, Limits, NodeId, Params, Response, StateMachine};
use tokio::sync::Mutex;

use crate::patience::{eventually, eventually_async};

const HOUR: Duration = Duration::from_secs(3_600);
const DAY: Duration = Duration::from_secs(86_400);
const ENTRIES_PER_SNAPSHOT: u64 = 30;

/// The clock of one node, and what its state machine has done.
#[derive(Default)]
struct Bench {
    skipped: AtomicU64,
    digests: AtomicU64,
    snapshots: AtomicU64,
    /// While the test holds these locks, that work does not end.
    later_digests: Mutex<()>,
    writing: Mutex<()>,
}

impl Bench {
    fn skip(&self, time: Duration) {
        self.skipped.fetch_add(span(time).0, SeqCst);
    }
}

struct SkippingClock(MonotonicClock, Arc<Bench>);

impl Clock for SkippingClock {
    fn now(&self) -> Instant {
        Instant(self.0.now().0 + self.1.skipped.load(SeqCst))
    }

    fn counts_suspended_time(&self) -> bool {
        false
    }
}

/// Has no state. Its first digest takes an hour.
struct SlowDigest(Arc<Bench>);

impl StateMachine for SlowDigest {
    fn apply(&mut self, commands: &[Command<'_>]) -> Vec<Response> {
        vec![Response::new(); commands.len()]
    }

    fn snapshot(&self) -> impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static {
        let bench = Arc::clone(&self.0);
        bench.snapshots.fetch_add(1, SeqCst);
        move |_: &mut dyn Write| {
            drop(bench.writing.blocking_lock());
            Ok(())
        }
    }

    fn restore(&mut self, _: &mut dyn Read) -> io::Result<()> {
        Ok(())
    }

    fn digest(&self) -> Option<impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static> {
        let bench = Arc::clone(&self.0);
        Some(move |_: &mut dyn Write| {
            match bench.digests.fetch_add(1, SeqCst) {
                0 => bench.skip(HOUR),
                _ => drop(bench.later_digests.blocking_lock()),
            }
            Ok(())
        })
    }
}

fn start(id: NodeId, network: &Network, bench: &Arc<Bench>) -> Handle {
    let builder = Builder::new(id)
        .params(Params::new(span(DAY), span(Duration::from_millis(20))))
        .limits(Limits { entries_per_snapshot: ENTRIES_PER_SNAPSHOT, ..Limits::default() })
        .stuck_after(DAY)
        .clock(Arc::new(SkippingClock(MonotonicClock::new(), Arc::clone(bench))));
    let disk = MemoryDisk::new(Configuration::of([1, 2].map(NodeId)));
    let node = builder.start(disk.open(), network.attach(id, 1024), SlowDigest(Arc::clone(bench)));

    // Ends the promise with which the node starts.
    bench.skip(DAY);
    node.expect("the parameters are valid").handle().clone()
}

async fn make_a_snapshot_due(node: &Handle) {
    for _ in 0..=ENTRIES_PER_SNAPSHOT {
        node.propose("write").await.expect("the node leads");
    }
}

#[tokio::test]
async fn a_snapshot_that_had_to_wait_begins_after_a_rest() {
    let network = Network::new(1);
    let bench = Arc::new(Bench::default());
    let _first_cost_stays = bench.later_digests.lock().await;
    let leader = start(NodeId(1), &network, &bench);
    let _follower = start(NodeId(2), &network, &Arc::default());
    leader.campaign().await.expect("the promise not to vote has ended");
    let has_compared = || (leader.comparison().compared > Index::ZERO).then_some(());
    eventually("the nodes compare", has_compared).await;

    let writing = bench.writing.lock().await;
    make_a_snapshot_due(&leader).await;
    assert_eq!(bench.snapshots.load(SeqCst), 1, "the first snapshot needs no rest");
    make_a_snapshot_due(&leader).await;
    drop(writing);

    let is_stored = async || leader.status().await.ok().filter(|it| it.base.index > Index::ZERO);
    eventually_async("the first snapshot is stored", is_stored).await;
    make_a_snapshot_due(&leader).await;
    assert_eq!(bench.snapshots.load(SeqCst), 1, "the node rests");

    bench.skip(2 * HOUR);
    make_a_snapshot_due(&leader).await;
    assert!(bench.snapshots.load(SeqCst) > 1, "the rest is over");
}
