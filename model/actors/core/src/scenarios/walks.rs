//! The bounds of the random walks, which no search could exhaust.

use quorate_spec::{Duration, Params, Term};

use super::{ANY_NUMBER, FINE, FINE_WITHOUT_LEASE, NO_LEASE, PLAIN, group};
use crate::Scenario;

/// What the program and the tests sample by default. `.ci/long actor-scenarios` takes far more steps in each.
pub const WALKS: [Scenario; 5] = [WALK3, WALK5, RACE3, RACE5, CLOCK3];

/// The base of every walk. A walk may ask for any members, and limits no behaviour.
const WALK: Scenario = Scenario {
    max_term: Term(20),
    in_flight: 16,
    crashes: ANY_NUMBER,
    commands: ANY_NUMBER,
    reads: ANY_NUMBER,
    has_slow_disks: true,
    has_snapshots: true,
    has_transfers: true,
    ..PLAIN
};

/// Three voters with clocks and leases.
const WALK3: Scenario = Scenario {
    name: "walk3",
    witnesses: &["RivalDuringLease", "RivalOfHeardLeader", "LeaderLags", "LogsConflict"],
    servers: group(&[0, 1, 2]),
    voters: group(&[0, 1, 2]),
    params: FINE,
    ticks: 200,
    steps: 1_000_000,
    ..WALK
};

/// The same, with two more servers that may join.
const WALK5: Scenario = Scenario {
    name: "walk5",
    witnesses: &["RivalDuringLease", "RivalOfHeardLeader", "LeaderLags", "LogsConflict"],
    servers: group(&[0, 1, 2, 3, 4]),
    voters: group(&[0, 1, 2]),
    params: FINE,
    ticks: 200,
    steps: 200_000,
    ..WALK
};

/// Without clocks, elections and entries race far more often.
const RACE3: Scenario = Scenario {
    name: "race3",
    witnesses: &["RivalInLeadersTerm", "WinnersDisagree", "LeaderLags", "LogsConflict"],
    servers: group(&[0, 1, 2]),
    voters: group(&[0, 1, 2]),
    params: NO_LEASE,
    ticks: 0,
    steps: 300_000,
    ..WALK
};

/// The same, with five voters.
const RACE5: Scenario = Scenario {
    name: "race5",
    witnesses: &["RivalInLeadersTerm", "WinnersDisagree", "LeaderLags", "LogsConflict"],
    servers: group(&[0, 1, 2, 3, 4]),
    voters: group(&[0, 1, 2, 3, 4]),
    params: NO_LEASE,
    ticks: 0,
    steps: 100_000,
    ..WALK
};

/// Three voters with clocks and no lease, as nodes run by default. A heartbeat is due every second tick.
const CLOCK3: Scenario = Scenario {
    name: "clock3",
    witnesses: &["RivalOfHeardLeader", "LeaderLags", "LogsConflict"],
    servers: group(&[0, 1, 2]),
    voters: group(&[0, 1, 2]),
    params: Params { heartbeat_interval: Duration(2), ..FINE_WITHOUT_LEASE },
    ticks: 200,
    steps: 100_000,
    ..WALK
};
