//! What all clients together notice while they work: rates, gaps and the slowest answer.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

pub(crate) struct Pulse {
    began: Instant,
    /// Tells the clients to end.
    pub(crate) stop: AtomicBool,
    /// Tells the client of long values to write.
    pub(crate) long_values: AtomicBool,
    /// Set if a long value came back with other bytes.
    pub(crate) is_garbled: AtomicBool,
    done: AtomicU64,
    /// Writes that were acknowledged, by node.
    writes: Vec<AtomicU64>,
    /// When the last write was acknowledged, in nanoseconds.
    last_write: AtomicU64,
    longest_gap: AtomicU64,
    slowest: AtomicU64,
    /// The leader that was seen last; 0 before the first one.
    leader: AtomicU64,
    /// The latest term with a leader.
    term: AtomicU64,
    leaders: AtomicU64,
}

/// Tells the clients to end when it is dropped, also by a panic.
pub(crate) struct Stopper<'p>(pub(crate) &'p Pulse);

impl Drop for Stopper<'_> {
    fn drop(&mut self) {
        self.0.stop.store(true, Relaxed);
    }
}

impl Pulse {
    pub(crate) fn new(nodes: usize) -> Pulse {
        Pulse {
            began: Instant::now(),
            stop: AtomicBool::new(false),
            long_values: AtomicBool::new(false),
            is_garbled: AtomicBool::new(false),
            done: AtomicU64::new(0),
            writes: (0..nodes).map(|_| AtomicU64::new(0)).collect(),
            last_write: AtomicU64::new(0),
            longest_gap: AtomicU64::new(0),
            slowest: AtomicU64::new(0),
            leader: AtomicU64::new(0),
            term: AtomicU64::new(0),
            leaders: AtomicU64::new(0),
        }
    }

    /// Nanoseconds since the clients began.
    pub(crate) fn now(&self) -> u64 {
        u64::try_from(self.began.elapsed().as_nanos()).expect("no campaign lasts for centuries")
    }

    /// An operation was answered, whatever the outcome.
    pub(crate) fn answered(&self, took: u64) {
        self.slowest.fetch_max(took, Relaxed);
    }

    /// An operation took effect.
    pub(crate) fn succeeded(&self, node: usize, is_write: bool) {
        self.done.fetch_add(1, Relaxed);
        if is_write {
            self.writes[node - 1].fetch_add(1, Relaxed);
            let now = self.now();
            let gap = now.saturating_sub(self.last_write.fetch_max(now, Relaxed));
            self.longest_gap.fetch_max(gap, Relaxed);
        }
    }

    /// A node has named the leader of a term.
    pub(crate) fn saw_leader(&self, leader: u64, term: u64) {
        if leader > 0 && term > self.term.load(Relaxed) {
            self.term.store(term, Relaxed);
            self.leader.store(leader, Relaxed);
            self.leaders.fetch_add(1, Relaxed);
        }
    }

    /// The present leader; 0 before the first one.
    pub(crate) fn leader(&self) -> usize {
        usize::try_from(self.leader.load(Relaxed)).expect("few nodes have small numbers")
    }

    /// How many leaders were seen, one a term.
    pub(crate) fn leaders(&self) -> u64 {
        self.leaders.load(Relaxed)
    }

    /// Operations that took effect.
    pub(crate) fn done(&self) -> u64 {
        self.done.load(Relaxed)
    }

    /// How many nodes there are.
    pub(crate) fn nodes(&self) -> usize {
        self.writes.len()
    }

    /// Writes that each node has acknowledged.
    pub(crate) fn writes(&self) -> Vec<u64> {
        self.writes.iter().map(|writes| writes.load(Relaxed)).collect()
    }

    /// The longest time without a successful write, and the slowest answer, since the last call.
    pub(crate) fn longest(&self) -> [Duration; 2] {
        // A gap that has not ended yet counts as well.
        let open = self.now().saturating_sub(self.last_write.load(Relaxed));
        let gap = self.longest_gap.swap(0, Relaxed).max(open);
        [gap, self.slowest.swap(0, Relaxed)].map(Duration::from_nanos)
    }
}
