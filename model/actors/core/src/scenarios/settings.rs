//! The default scenarios for a node's other settings. The README lists each setting with its scenario.

use quorate_spec::{Duration, Params, Term};

use super::{COARSE, FINE, FINE_WITHOUT_LEASE, PLAIN, group};
use crate::Scenario;

/// A node's default: clocks without a lease. A promise ends, a rival campaigns, and any server crashes.
pub(super) const PROMISE: Scenario = Scenario {
    name: "promise",
    witnesses: &["RivalOfHeardLeader", "LeaderChanged", "RestartedVoter"],
    servers: group(&[0, 1, 2]),
    led: true,
    max_term: Term(2),
    in_flight: 1,
    crashes: Some(1),
    params: FINE_WITHOUT_LEASE,
    ticks: 4,
    ..PLAIN
};

/// With clocks and no lease, the leader removes n2, which may not disrupt it (thesis §4.2.3).
pub(super) const EVICT: Scenario = Scenario {
    name: "evict",
    witnesses: &["RivalOfHeardLeader", "ElectedWhileJoint", "ChangeCompleted"],
    servers: group(&[0, 1, 2]),
    new_voters: Some(group(&[0, 1])),
    led: true,
    max_term: Term(2),
    in_flight: 1,
    has_room_for_notices: true,
    params: Params { lease: None, ..COARSE },
    tick: Duration(2),
    ticks: 3,
    max_candidates: Some(1),
    last_sending_term: Some(Term(1)),
    is_lossy: false,
    ..PLAIN
};

/// An operator turns leases on or off, one server at a time. Only n2 has none.
pub(super) const MIXED: Scenario = Scenario {
    name: "mixed",
    witnesses: &["RivalDuringLease", "RivalOfHeardLeader", "LeaderLags"],
    servers: group(&[0, 1, 2]),
    led: true,
    max_term: Term(2),
    in_flight: 1,
    params: FINE,
    other_params: Some((group(&[2]), FINE_WITHOUT_LEASE)),
    ticks: 4,
    ..PLAIN
};

/// Any follower believes at any time that its leader is gone. A rival may then win before a promise has ended.
pub(super) const FAILOVER: Scenario = Scenario {
    name: "failover",
    witnesses: &["WinsEarly", "RivalOfHeardLeader", "RestartedVoter"],
    loses_leaders: true,
    params: Params { lease: None, ..COARSE },
    tick: Duration(2),
    ticks: 3,
    max_pre_candidates: Some(1),
    last_sending_term: Some(Term(1)),
    ..PROMISE
};

/// The same belief while the leader holds a lease. n2 has none itself, and must still keep its promise.
pub(super) const MISLED: Scenario = Scenario {
    name: "misled",
    witnesses: &["LossDuringLease", "RivalDuringLease", "LeaderChanged"],
    params: COARSE,
    other_params: Some((group(&[2]), FAILOVER.params)),
    ..FAILOVER
};

/// A leader with a lease follows one without. A follower's promise must then last, whatever it believes.
pub(super) const RELET: Scenario = Scenario {
    name: "relet",
    witnesses: &["WinsEarly", "RivalDuringLease", "ThirdTermLed"],
    max_term: Term(3),
    crashes: Some(0),
    other_params: Some((group(&[0]), FAILOVER.params)),
    ticks: 1,
    may_campaign: Some(group(&[1, 2])),
    max_candidates: Some(1),
    last_sending_term: Some(Term(2)),
    is_lossy: false,
    ..MISLED
};

/// Three voters become one, and a command arrives. The leader has room for only one uncommitted command,
/// and for one unacknowledged request with entries to each follower.
pub(super) const NARROW: Scenario = Scenario {
    name: "narrow",
    witnesses: &["MajoritiesCouldMiss", "ChangeCompleted", "CommandCommitted"],
    servers: group(&[0, 1, 2]),
    new_voters: Some(group(&[0])),
    new_learners: group(&[1, 2]),
    led: true,
    max_term: Term(1),
    in_flight: 1,
    commands: Some(1),
    params: Params { max_in_flight: 1, max_uncommitted: 1, ..PLAIN.params },
    may_campaign: Some(group(&[0])),
    ..PLAIN
};
