//! The scenarios in which each link holds a message at the same time.

use quorate_spec::{Duration, Params, Term};

use super::{ANY_NUMBER, COARSE, PLAIN, group};
use crate::Scenario;

/// Messages are lost and repeated. Any server crashes and campaigns, and both leaders send entries.
pub(super) const EVERYTHING: Scenario = Scenario {
    witnesses: &["ChangeCompleted"],
    led: true,
    max_term: Term(2),
    in_flight: 1,
    is_per_link: true,
    duplicates: true,
    crashes: ANY_NUMBER,
    ..PLAIN
};

/// The clocks stop after one election timeout.
pub(super) const LEASE: Scenario =
    Scenario { params: COARSE, tick: Duration(2), ticks: 3, ..EVERYTHING };

const WITHOUT_LEASE: Params = Params { lease: None, ..COARSE };

/// Three voters become five. There are two rivals, and the second leader sends no entries.
pub(super) const FIVE: Scenario = Scenario {
    name: "everything-five",
    witnesses: &["RivalInLeadersTerm", "WinnersDisagree", "ElectedWhileJoint", "ChangeCompleted"],
    servers: group(&[0, 1, 2, 3, 4]),
    learners: group(&[3, 4]),
    new_voters: Some(group(&[0, 1, 2, 3, 4])),
    may_campaign: Some(group(&[0, 1])),
    last_sending_term: Some(Term(1)),
    ..EVERYTHING
};

/// The leader removes both followers. Each further feature meets this change, if the search can end.
const REMOVE: Scenario = Scenario { new_voters: Some(group(&[0])), ..EVERYTHING };

/// Each adds one feature.
pub(super) const FURTHER: &[Scenario] = &[
    Scenario {
        name: "everything-handover",
        witnesses: &["HandoverMeetsVote", "ChangeCompleted"],
        has_transfers: true,
        ..REMOVE
    },
    Scenario {
        name: "everything-snapshot",
        witnesses: &["SnapshotHasChange", "ChangeCompleted"],
        has_snapshots: true,
        ..REMOVE
    },
    Scenario {
        name: "everything-command",
        witnesses: &["CommandCommitted", "ChangeCompleted"],
        commands: Some(1),
        ..REMOVE
    },
    Scenario {
        name: "everything-third",
        witnesses: &["ThirdTermLed", "LateVote"],
        max_term: Term(3),
        may_campaign: Some(group(&[0, 1])),
        ..EVERYTHING
    },
    Scenario {
        name: "everything-wipe",
        witnesses: &["LostVoterAsked"],
        loses_disks: true,
        ..EVERYTHING
    },
    Scenario {
        name: "everything-stall",
        witnesses: &["VoteAwaitsDisk"],
        has_slow_disks: true,
        ..EVERYTHING
    },
    Scenario {
        name: "everything-alone",
        witnesses: &["OnlyVoterWaits", "ChangeCompleted"],
        servers: group(&[0, 1]),
        voters: group(&[0, 1]),
        new_learners: group(&[1]),
        has_slow_disks: true,
        ..REMOVE
    },
    Scenario {
        name: "everything-failover",
        witnesses: &["WinsEarly", "RivalOfHeardLeader"],
        loses_leaders: true,
        params: WITHOUT_LEASE,
        ..LEASE
    },
    Scenario {
        name: "everything-misled",
        witnesses: &["LossDuringLease", "RivalDuringLease"],
        loses_leaders: true,
        other_params: Some((group(&[2]), WITHOUT_LEASE)),
        ..LEASE
    },
];
