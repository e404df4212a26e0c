//! An open-loop load: writes start at a steady rate, even if earlier ones have no answer yet. Each
//! latency is counted from the moment when the write was due.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use quorate::{Handle, Index};
use tokio::task::JoinHandle;

use quorate_bench::latencies::Latencies;
use quorate_bench::store;

/// The length of a command in bytes.
const LENGTH: usize = 256;

/// How many of the leader's latest commit indices the load remembers.
const COMMITS_KEPT: usize = 1 << 16;

/// The writes answered during one part of the run.
pub(crate) struct Part {
    pub(crate) took: Latencies,
    /// How long each write took from its proposal to its commit.
    pub(crate) commits: Latencies,
    pub(crate) longest: Duration,
    pub(crate) failed: u64,
}

impl Part {
    fn new() -> Part {
        Part {
            took: Latencies::new(),
            commits: Latencies::new(),
            longest: Duration::ZERO,
            failed: 0,
        }
    }
}

/// The leader's latest commit indices, each with the moment when it was seen.
#[derive(Clone, Default)]
struct Commits(Arc<Mutex<VecDeque<(Index, Instant)>>>);

impl Commits {
    async fn follow(self, leader: Handle) {
        let mut views = leader.watch();
        while views.changed().await.is_ok() {
            let mut seen = self.0.lock().unwrap_or_else(PoisonError::into_inner);
            seen.push_back((views.borrow_and_update().commit_index, Instant::now()));
            if seen.len() > COMMITS_KEPT {
                seen.pop_front();
            }
        }
    }

    /// When an applied entry was committed, at the latest.
    fn moment(&self, entry: Index) -> Instant {
        let seen = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let first = seen.get(seen.partition_point(|(index, _)| *index < entry));
        first.map_or_else(Instant::now, |(_, moment)| *moment)
    }
}

/// A running load.
pub(crate) struct Load {
    stop: Arc<AtomicBool>,
    done: Arc<Mutex<(Part, Instant)>>,
    task: JoinHandle<()>,
}

impl Load {
    /// Starts `rate` writes per second on this node.
    pub(crate) fn start(leader: Handle, rate: u64) -> Load {
        let stop = Arc::new(AtomicBool::new(false));
        let done = Arc::new(Mutex::new((Part::new(), Instant::now())));
        let commits = Commits::default();
        tokio::spawn(commits.clone().follow(leader.clone()));

        let stopped = Arc::clone(&stop);
        let noted = Arc::clone(&done);
        let task = tokio::spawn(async move {
            let start = Instant::now();
            for number in 0.. {
                let due = start + Duration::from_nanos(number * 1_000_000_000 / rate);
                if due > Instant::now() {
                    tokio::time::sleep_until(due.into()).await;
                }
                if stopped.load(Ordering::Relaxed) {
                    return;
                }
                tokio::spawn(write(
                    leader.clone(),
                    number,
                    due,
                    commits.clone(),
                    Arc::clone(&noted),
                ));
            }
        });
        Load { stop, done, task }
    }

    /// The writes answered since the last call, and the time since then.
    pub(crate) fn part(&self) -> (Part, Duration) {
        let mut done = self.done.lock().unwrap_or_else(PoisonError::into_inner);
        let (part, since) = std::mem::replace(&mut *done, (Part::new(), Instant::now()));
        (part, since.elapsed())
    }

    pub(crate) async fn stop(self) {
        self.stop.store(true, Ordering::Relaxed);
        // The task ends by itself.
        let _ = self.task.await;
    }
}

async fn write(
    leader: Handle,
    number: u64,
    due: Instant,
    commits: Commits,
    done: Arc<Mutex<(Part, Instant)>>,
) {
    let proposed = Instant::now();
    let outcome = leader.propose(store::write(number, LENGTH)).await;
    let took = due.elapsed();

    let (part, _) = &mut *done.lock().unwrap_or_else(PoisonError::into_inner);
    match outcome {
        Ok(applied) => {
            part.commits.add(commits.moment(applied.entry.index) - proposed);
            part.took.add(took);
            part.longest = part.longest.max(took);
        }
        Err(_) => part.failed += 1,
    }
}
