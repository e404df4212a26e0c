//! The default scenarios in which clients read.

use quorate_spec::{Duration, Term};

use super::{COARSE, PLAIN, group};
use crate::Scenario;

/// A client reads by Read-Index at any server, while a command commits and n1 takes over.
pub(super) const READ: Scenario = Scenario {
    name: "read",
    witnesses: &["LeaderLags", "ReadConfirmed", "CommandCommitted"],
    servers: group(&[0, 1, 2]),
    led: true,
    max_term: Term(2),
    in_flight: 1,
    commands: Some(1),
    reads: Some(1),
    may_campaign: Some(group(&[1])),
    max_candidates: Some(1),
    is_lossy: false,
    ..PLAIN
};

/// Two clients read by Read-Index, while n1 takes over.
pub(super) const REREAD: Scenario = Scenario {
    name: "reread",
    witnesses: &["SecondReadRound", "LeaderLags", "ReadConfirmed"],
    servers: group(&[0, 1, 2]),
    led: true,
    max_term: Term(2),
    in_flight: 1,
    reads: Some(2),
    may_campaign: Some(group(&[1])),
    max_candidates: Some(1),
    is_lossy: false,
    ..PLAIN
};

/// A client reads by Read-Index, while a lease expires and n1 takes over.
pub(super) const EXPIRE: Scenario = Scenario {
    name: "expire",
    witnesses: &["ReadAfterLease", "RivalDuringLease", "LeaderLags", "ReadConfirmed"],
    servers: group(&[0, 1, 2]),
    led: true,
    max_term: Term(2),
    in_flight: 1,
    reads: Some(1),
    params: COARSE,
    tick: Duration(2),
    ticks: 3,
    may_campaign: Some(group(&[1])),
    max_candidates: Some(1),
    is_lossy: false,
    ..PLAIN
};
