//! Measures how often votes split, and how long a cluster has no leader, by the width of the window
//! for random election timeouts.
//!
//! The leader stops at a random moment between two heartbeats. The time counts until another server
//! leads. Every message takes half a round trip, so a formula can predict the probability of a
//! split vote.

use quorate_spec::{Duration, Instant, Params, ParamsError};
use quorate_testbed::draws::Draws;
use serde::Serialize;

use super::binomial::at_least;
use super::cluster::{ServerSpeed, TimedCluster};
use super::delay::Delay;
use super::estimate::{Estimate, Proportion, Z95};
use super::quorum::majority;

/// A round trip, in ticks. Only ratios matter.
const ROUND_TRIP: u64 = 1_000_000;

/// The recommended window: ten round trips.
pub const RULE: f64 = 10.0;

/// The minimum election timeout of the experiments, in round trips.
pub(crate) const ELECTION_TIMEOUT: f64 = 10.0;

/// The heartbeat interval of the experiments, in round trips.
pub const HEARTBEAT: f64 = 1.0;

/// The windows of the table, in round trips.
pub const WINDOWS: [f64; 9] = [1.0, 2.0, 3.0, 5.0, 10.0, 15.0, 20.0, 30.0, 50.0];

/// The narrowest window, in round trips. In a window of half a round trip, no server can hear from
/// another candidate in time, and every vote splits.
pub const NARROWEST: f64 = 0.6;

/// The settings of an experiment.
#[derive(Clone, Copy, PartialEq, Debug, Serialize)]
pub struct Setting {
    /// The number of servers, including the leader. There must be at least three, because the
    /// remaining ones must be a quorum.
    pub servers: u64,
    /// Whether servers ask for pre-votes first (thesis §9.6).
    pub pre_vote: bool,
    /// The window for random election timeouts, in round trips, at least [`NARROWEST`].
    pub window: f64,
}

/// The result of one run.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct Failover {
    /// The time from the old leader's end to the new leader's election, in round trips.
    pub took: f64,
    /// The number of terms without a leader.
    pub burnt: u64,
    /// How often a server became a candidate.
    pub candidacies: u64,
}

impl Setting {
    fn params(&self) -> Params {
        let ticks = |round_trips: f64| Duration((round_trips * ROUND_TRIP as f64).round() as u64);
        let params = Params::new(ticks(ELECTION_TIMEOUT), ticks(HEARTBEAT));
        Params { election_jitter: ticks(self.window), pre_vote: self.pre_vote, ..params }
    }

    /// Runs the transition functions this many times. `seed` determines the results.
    #[must_use]
    pub fn simulate(&self, runs: usize, seed: u64) -> Vec<Failover> {
        let params = self.params();
        let speed = ServerSpeed { link: Delay::constant(ROUND_TRIP / 2), fsync: Duration(0) };
        let mut before =
            TimedCluster::established(params, &vec![speed; self.servers as usize], seed);

        // The formulas assume that all followers get their heartbeats together. A commit that all of them
        // keep up with aligns the heartbeats.
        let index = before.propose(0);
        before.run_while(|it| (0..self.servers as usize).any(|id| it.committed(id) < index));

        let mut draws = Draws(seed);
        (0..runs).map(|_| fail_over(before.clone(), &params, &mut draws)).collect()
    }

    /// The probability that the first vote after the old leader's end splits.
    ///
    /// The remaining servers hear from the first candidate half a round trip after its timer. If
    /// too many other timers fire by then, no candidate gets a quorum. The distance between two of
    /// `n` sorted uniform numbers has a beta distribution, which is a sum of binomial terms. The
    /// first candidate's requests arrive first, so it gets the votes of all other servers.
    #[must_use]
    pub fn split_vote(&self) -> f64 {
        let remaining = self.servers - 1;
        let rivals_needed = (remaining + 1).saturating_sub(majority(self.servers));
        let fires_too_soon = (0.5 / self.window).min(1.0);
        at_least(rivals_needed, remaining, fires_too_soon)
    }

    /// The approximate time until another server leads, in round trips. It consists of the timeout
    /// and the first random delay of the remaining servers, one round trip for the votes, and one
    /// for the pre-votes. The timeout starts with a heartbeat, which was sent half an interval
    /// before the end on average, and arrived half a round trip later. Each split vote adds another
    /// such round.
    #[must_use]
    pub fn expected_time(&self) -> f64 {
        let rounds = if self.pre_vote { 2.0 } else { 1.0 };
        let wait = ELECTION_TIMEOUT + self.window / self.servers as f64;
        let split = self.split_vote();
        let again = split / (1.0 - split) * (wait + rounds - 1.0);
        0.5 - HEARTBEAT / 2.0 + wait + rounds + again
    }
}

fn fail_over(mut cluster: TimedCluster, params: &Params, draws: &mut Draws) -> Failover {
    cluster.draw_from(draws.draw());
    // Within one interval every server gets a heartbeat, and draws its timeout when it arrives.
    let heartbeat = params.heartbeat_interval.0;
    let stops = Instant(cluster.now().0 + heartbeat + draws.below(heartbeat));
    cluster.run_until(stops);

    let old_term = cluster.led_term().expect("server 0 leads until it stops");
    let candidacies = cluster.candidacies;
    cluster.stop(0);
    cluster.run_while(|cluster| cluster.led_term().is_none());

    let new_term = cluster.led_term().expect("the loop above waits for a leader");
    Failover {
        took: (cluster.now().0 - stops.0) as f64 / ROUND_TRIP as f64,
        burnt: new_term.0 - old_term.next().0,
        candidacies: cluster.candidacies - candidacies,
    }
}

/// A row of the table: the measurements of a setting, next to the formula.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct JitterRow {
    /// The setting.
    #[serde(flatten)]
    pub setting: Setting,
    /// The number of runs.
    pub runs: usize,
    /// The share of runs in which the first vote split.
    pub split: Estimate,
    /// The same probability by the formula.
    pub split_by_formula: f64,
    /// The mean time until another server leads, in round trips.
    pub mean: Estimate,
    /// The same time by the formula, which is an approximation.
    pub mean_by_formula: f64,
    /// The 99th percentile of that time, in round trips.
    pub p99: Estimate,
    /// The mean number of terms without a leader.
    pub burnt: Estimate,
    /// The mean number of candidacies.
    pub candidacies: Estimate,
}

impl JitterRow {
    /// Measures a setting in this many runs.
    #[must_use]
    pub fn of(setting: Setting, runs: usize, seed: u64) -> JitterRow {
        let found = setting.simulate(runs, seed);
        let values = |of: fn(&Failover) -> f64| found.iter().map(of).collect::<Vec<f64>>();
        let mut took = values(|run| run.took);
        took.sort_by(f64::total_cmp);
        let split = found.iter().filter(|run| run.burnt > 0).count();

        JitterRow {
            setting,
            runs,
            split: Estimate::of_share(Proportion { happened: split, runs }),
            split_by_formula: setting.split_vote(),
            mean: Estimate::of_mean(&took, Z95),
            mean_by_formula: setting.expected_time(),
            p99: Estimate::of_quantile(&took, 0.99),
            burnt: Estimate::of_mean(&values(|run| run.burnt as f64), Z95),
            candidacies: Estimate::of_mean(&values(|run| run.candidacies as f64), Z95),
        }
    }
}

/// The recommended parameters for a measured round trip, which must include the disks of both
/// servers: a heartbeat each round trip, an election timeout of ten round trips, and a window of
/// ten round trips.
///
/// # Errors
/// If the round trip is so short that production would refuse the parameters.
pub fn recommended(round_trip: Duration) -> Result<Params, ParamsError> {
    let times = |factor: f64| Duration((round_trip.0 as f64 * factor).round() as u64);
    let params = Params::new(times(ELECTION_TIMEOUT), times(HEARTBEAT));
    let params = Params { election_jitter: times(RULE), ..params };
    params.validate().map(|()| params)
}
