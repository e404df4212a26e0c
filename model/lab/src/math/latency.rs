//! Calculates and measures how long a commit takes: until the slowest server of the fastest quorum
//! has acknowledged the entry. The leader belongs to the quorum, and needs only its disk.
//!
//! Commands are sent one at a time, and all delays are independent.

use quorate_spec::{Duration, Params};
use serde::Serialize;

use super::binomial::at_least_of;
use super::cluster::{ServerSpeed, TimedCluster};
use super::delay::{AckTime, Delay};
use super::estimate::Estimate;
use super::quorum::majority;

/// The variable share of a round trip. The rest is constant.
pub const VARIES: f64 = 0.2;

/// A cluster in which server 0 leads and some followers are slow.
#[derive(Clone, Copy, PartialEq, Debug, Serialize)]
pub struct Fleet {
    /// The number of servers, including the leader.
    pub servers: u64,
    /// The number of slow followers, less than `servers`.
    pub slow: u64,
    /// How many times slower the network and disk of a slow follower are.
    pub factor: f64,
    /// The mean round trip between two servers of normal speed, in ticks.
    pub round_trip: f64,
    /// The duration of a disk write at a server of normal speed, in ticks.
    pub fsync: f64,
}

impl Fleet {
    /// The servers, with the slow ones last.
    fn speeds(&self) -> Vec<ServerSpeed> {
        let speed = |id: u64| {
            let factor = if id >= self.servers - self.slow { self.factor } else { 1.0 };
            let link = Delay::of_round_trip(self.round_trip, VARIES).times(factor);
            ServerSpeed { link, fsync: Duration((self.fsync * factor).round() as u64) }
        };
        (0..self.servers).map(speed).collect()
    }

    /// The time until each server acknowledges an entry, the leader first.
    #[must_use]
    pub fn answers(&self) -> Vec<AckTime> {
        let speeds = self.speeds();
        let follower = |speed: &ServerSpeed| AckTime::of(speed.link, speed.fsync);
        let own = AckTime::own(speeds[0].fsync);
        std::iter::once(own).chain(speeds.iter().skip(1).map(follower)).collect()
    }

    /// The probability that a quorum acknowledges an entry within this many ticks, which commits
    /// it.
    #[must_use]
    pub fn committed_within(&self, ticks: f64) -> f64 {
        let arrived: Vec<f64> = self.answers().iter().map(|it| it.within(ticks)).collect();
        at_least_of(majority(self.servers) as usize, &arrived)
    }

    /// The time in ticks within which the share `p` of all entries is committed.
    #[must_use]
    pub fn quantile(&self, p: f64) -> f64 {
        let mut low = 0.0;
        let mut high = self.round_trip + self.fsync;
        while self.committed_within(high) < p {
            high *= 2.0;
        }

        // The difference falls below a tick long before the last iteration.
        for _ in 0..100 {
            let middle = f64::midpoint(low, high);
            if self.committed_within(middle) < p { low = middle } else { high = middle }
        }
        high
    }

    /// Measures this many commits with the transition functions, one after the other. Returns the
    /// durations at the leader in ticks, sorted.
    #[must_use]
    pub fn simulate(&self, runs: usize, seed: u64) -> Vec<f64> {
        // The heartbeat interval is so long that no heartbeat interferes. A heartbeat behind an
        // entry under way would acknowledge that entry too, and the formula does not include this.
        let slowest = (self.round_trip + self.fsync) * self.factor.max(1.0);
        let heartbeat = Duration((slowest * 1_000.0) as u64);
        let params = Params::new(Duration(heartbeat.0 * 10), heartbeat);

        let mut cluster = TimedCluster::established(params, &self.speeds(), seed);
        let mut took: Vec<f64> = (0..runs).map(|_| commit(&mut cluster)).collect();
        took.sort_by(f64::total_cmp);
        took
    }
}

fn commit(cluster: &mut TimedCluster) -> f64 {
    cluster.settle();
    let begun = cluster.now();
    let index = cluster.propose(0);
    cluster.run_while(|cluster| cluster.committed(0) < index);
    (cluster.now().0 - begun.0) as f64
}

/// A row of the table: the measurements of a cluster, next to the formula. Times are in ticks.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct LatencyRow {
    /// The cluster.
    #[serde(flatten)]
    pub fleet: Fleet,
    /// The number of measured commits.
    pub runs: usize,
    /// The median by the formula.
    pub p50_by_formula: f64,
    /// The measured median.
    pub p50: Estimate,
    /// The 99th percentile by the formula.
    pub p99_by_formula: f64,
    /// The measured 99th percentile.
    pub p99: Estimate,
}

impl LatencyRow {
    /// Measures this many commits.
    #[must_use]
    pub fn of(fleet: Fleet, runs: usize, seed: u64) -> LatencyRow {
        let took = fleet.simulate(runs, seed);
        LatencyRow {
            fleet,
            runs,
            p50_by_formula: fleet.quantile(0.5),
            p50: Estimate::of_quantile(&took, 0.5),
            p99_by_formula: fleet.quantile(0.99),
            p99: Estimate::of_quantile(&took, 0.99),
        }
    }
}
