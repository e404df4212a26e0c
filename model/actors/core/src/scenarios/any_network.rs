//! The scenarios without a bound on messages: the network that Raft assumes.

use quorate_spec::{Duration, Params, Term};

use super::{ANY_NUMBER, COARSE, PLAIN, group};
use crate::Scenario;

/// Three voters have two terms. Any server crashes and campaigns, and every leader sends entries.
const BASE: Scenario = Scenario {
    witnesses: &["RivalInLeadersTerm"],
    led: true,
    max_term: Term(2),
    is_any_network: true,
    duplicates: true,
    // No message has to arrive, so a loss would only be a needless step.
    is_lossy: false,
    // This only limits the messages that wait for a slow disk.
    in_flight: 2,
    crashes: ANY_NUMBER,
    ..PLAIN
};

/// The bounds of the family `any-network`.
pub(super) const CHANGE: Scenario = Scenario { witnesses: &["ChangeCompleted"], ..BASE };

/// The leader removes both followers.
const REMOVE: Scenario = Scenario { new_voters: Some(group(&[0])), ..CHANGE };

/// The clocks stop after one election timeout.
const LEASE: Scenario = Scenario { params: COARSE, tick: Duration(2), ticks: 3, ..BASE };

const WITHOUT_LEASE: Params = Params { lease: None, ..COARSE };

pub(super) const FURTHER: &[Scenario] = &[
    Scenario {
        name: "any-network-third",
        witnesses: &["ThirdTermLed", "RivalInLeadersTerm", "LogsConflict"],
        max_term: Term(3),
        ..BASE
    },
    Scenario {
        name: "any-network-lease",
        witnesses: &["RivalDuringLease", "RivalOfHeardLeader", "LeaderLags"],
        ..LEASE
    },
    Scenario {
        name: "any-network-lease-change",
        witnesses: &["LeaseWhileJoint", "ElectedWhileJoint", "ChangeCompleted"],
        new_voters: Some(group(&[0, 1])),
        ..LEASE
    },
    Scenario {
        name: "any-network-handover",
        witnesses: &["HandoverMeetsVote", "ChangeCompleted"],
        has_transfers: true,
        ..REMOVE
    },
    Scenario {
        name: "any-network-snapshot",
        witnesses: &["SnapshotHasChange", "ChangeCompleted"],
        has_snapshots: true,
        ..REMOVE
    },
    Scenario {
        name: "any-network-command",
        witnesses: &["CommandCommitted", "LogsConflict"],
        commands: Some(1),
        ..BASE
    },
    Scenario {
        name: "any-network-stall",
        witnesses: &["VoteAwaitsDisk", "RivalInLeadersTerm"],
        has_slow_disks: true,
        ..BASE
    },
    Scenario {
        name: "any-network-alone",
        witnesses: &["OnlyVoterWaits", "ChangeCompleted"],
        servers: group(&[0, 1]),
        voters: group(&[0, 1]),
        new_learners: group(&[1]),
        has_slow_disks: true,
        ..REMOVE
    },
    Scenario {
        name: "any-network-wipe",
        witnesses: &["LostVoterAsked"],
        loses_disks: true,
        ..BASE
    },
    Scenario {
        name: "any-network-failover",
        witnesses: &["WinsEarly", "RivalOfHeardLeader"],
        loses_leaders: true,
        params: WITHOUT_LEASE,
        ..LEASE
    },
    Scenario {
        name: "any-network-misled",
        witnesses: &["LossDuringLease", "RivalDuringLease"],
        loses_leaders: true,
        other_params: Some((group(&[2]), WITHOUT_LEASE)),
        ..LEASE
    },
    Scenario {
        name: "any-network-four",
        witnesses: &["TiedVote", "RivalInLeadersTerm"],
        servers: group(&[0, 1, 2, 3]),
        voters: group(&[0, 1, 2, 3]),
        ..BASE
    },
    Scenario {
        name: "any-network-fourth",
        witnesses: &["ThirdTermLed", "RivalInLeadersTerm"],
        max_term: Term(4),
        last_sending_term: Some(Term(1)),
        ..BASE
    },
];
