//! The scenarios that run only by name.

use quorate_spec::{Duration, Params, Term};

use super::{ANY_NUMBER, COARSE, FINE, PLAIN, group};
use crate::Scenario;

/// These take seconds.
pub(super) const SMALL: [Scenario; 5] = [FIVE, TWICE, RESTART, OVERTAKE, LAG];

/// These take up to minutes.
pub const LARGE: [Scenario; 5] = [SHRINK, GROW, OUTAGE, CROSS, NEWCOMER];

/// Three voters become five by joint consensus, and an election may interrupt that at any point.
const FIVE: Scenario = Scenario {
    name: "five",
    witnesses: &["RivalInLeadersTerm", "WinnersDisagree", "ElectedWhileJoint", "ChangeCompleted"],
    servers: group(&[0, 1, 2, 3, 4]),
    learners: group(&[3, 4]),
    new_voters: Some(group(&[0, 1, 2, 3, 4])),
    led: true,
    max_term: Term(2),
    in_flight: 1,
    may_campaign: Some(group(&[0, 1])),
    max_pre_candidates: Some(1),
    last_sending_term: Some(Term(1)),
    is_lossy: false,
    ..PLAIN
};

/// A request and its answer may each arrive any number of times. Together they fill the network.
const TWICE: Scenario = Scenario {
    name: "twice",
    witnesses: &["RivalInLeadersTerm", "LeaderInherits", "LeaderDeposed"],
    servers: group(&[0, 1, 2]),
    led: true,
    max_term: Term(2),
    in_flight: 2,
    duplicates: true,
    max_candidates: Some(2),
    max_pre_candidates: Some(1),
    ..PLAIN
};

/// A lease expires on coarse clocks, and any server crashes.
const RESTART: Scenario = Scenario {
    name: "restart",
    witnesses: &["RivalDuringLease", "RivalOfHeardLeader", "LeaderLags", "RestartedVoter"],
    servers: group(&[0, 1, 2]),
    led: true,
    max_term: Term(2),
    in_flight: 1,
    crashes: Some(1),
    params: COARSE,
    tick: Duration(2),
    ticks: 3,
    ..PLAIN
};

/// Two messages of an election overtake each other.
const OVERTAKE: Scenario = Scenario {
    name: "overtake",
    witnesses: &["RivalInLeadersTerm"],
    servers: group(&[0, 1, 2]),
    max_term: Term(1),
    in_flight: 2,
    max_candidates: Some(2),
    ..PLAIN
};

/// A command and a second term leave a new server so far behind that it may not become a voter yet.
const LAG: Scenario = Scenario {
    name: "lag",
    witnesses: &["ChangeAwaitsVoter", "CommandCommitted", "ChangeCompleted"],
    servers: group(&[0, 1]),
    voters: group(&[0]),
    new_voters: Some(group(&[0, 1])),
    led: true,
    max_term: Term(2),
    in_flight: 1,
    crashes: Some(1),
    commands: Some(1),
    params: Params { catch_up_lag: 1, ..PLAIN.params },
    batch: Some(1),
    is_lossy: false,
    ..PLAIN
};

/// The leader removes both followers, and any server crashes.
const SHRINK: Scenario = Scenario {
    name: "shrink",
    witnesses: &["WinnersDisagree", "LogsConflict", "ElectedWhileJoint", "LeaderDeposed"],
    servers: group(&[0, 1, 2]),
    new_voters: Some(group(&[0])),
    led: true,
    max_term: Term(2),
    in_flight: 1,
    crashes: Some(1),
    params: COARSE,
    tick: Duration(2),
    ticks: 3,
    max_candidates: Some(2),
    ..PLAIN
};

/// Two voters become three, while a lease expires.
const GROW: Scenario = Scenario {
    name: "grow",
    witnesses: &["LeaderDeposed", "ElectedWhileJoint", "ChangeCompleted"],
    servers: group(&[0, 1, 2]),
    voters: group(&[0, 1]),
    new_voters: Some(group(&[0, 1, 2])),
    led: true,
    max_term: Term(2),
    in_flight: 1,
    params: COARSE,
    tick: Duration(2),
    ticks: 3,
    max_candidates: Some(2),
    ..PLAIN
};

/// A lease expires, and all servers crash.
const OUTAGE: Scenario = Scenario {
    name: "outage",
    witnesses: &["LedAfterBlackout"],
    servers: group(&[0, 1, 2]),
    led: true,
    max_term: Term(2),
    in_flight: 1,
    crashes: ANY_NUMBER,
    params: COARSE,
    tick: Duration(2),
    ticks: 3,
    ..PLAIN
};

/// A lease expires, with two messages in flight.
const CROSS: Scenario = Scenario {
    name: "cross",
    witnesses: &["LeaderLags"],
    servers: group(&[0, 1, 2]),
    led: true,
    max_term: Term(2),
    in_flight: 2,
    params: FINE,
    ticks: 4,
    ..PLAIN
};

/// Three voters become five, while an old and a new voter campaign.
const NEWCOMER: Scenario = Scenario {
    name: "newcomer",
    witnesses: &["RivalInLeadersTerm", "WinnersDisagree", "ElectedWhileJoint", "ChangeCompleted"],
    servers: group(&[0, 1, 2, 3, 4]),
    learners: group(&[3, 4]),
    new_voters: Some(group(&[0, 1, 2, 3, 4])),
    led: true,
    max_term: Term(2),
    in_flight: 1,
    may_campaign: Some(group(&[1, 3])),
    max_pre_candidates: Some(1),
    last_sending_term: Some(Term(1)),
    is_lossy: false,
    ..PLAIN
};
