//! Slices of elections, with and without pre-vote.

use super::BASE;
use crate::state_space::slice::{NetworkModel, Protections, Slice};

/// The election slices.
pub(super) fn slices() -> Vec<Slice> {
    vec![
        Slice {
            name: "single",
            about: "a cluster of one that crashes",
            servers: 1,
            max_term: 4,
            crashes: 2,
            ..BASE
        },
        Slice {
            name: "election-two",
            about: "naive election among two, where half is not a majority",
            servers: 2,
            max_term: 3,
            crashes: 1,
            election: Protections::NAIVE,
            ..BASE
        },
        Slice {
            name: "election",
            about: "naive election, one write at a time, with a crash between any two effects",
            max_term: 4,
            crashes: 1,
            pending: 1,
            appends: false,
            election: Protections::NAIVE,
            ..BASE
        },
        Slice {
            name: "election-pipelined",
            about: "naive election with two writes under way, and a crash",
            max_term: 3,
            crashes: 1,
            appends: false,
            network: NetworkModel::Pull { parked: 1 },
            election: Protections::NAIVE,
            ..BASE
        },
        Slice {
            name: "election-async",
            about: "naive election without a crash, any number of messages under way",
            max_term: 4,
            appends: false,
            election: Protections::NAIVE,
            ..BASE
        },
        Slice {
            name: "election-five",
            about: "naive election among five",
            servers: 5,
            max_term: 3,
            appends: false,
            network: NetworkModel::Pull { parked: 0 },
            election: Protections::NAIVE,
            ..BASE
        },
        Slice {
            name: "election-five-parked",
            about: "naive election among five, with a message that is late",
            servers: 5,
            max_term: 3,
            appends: false,
            network: NetworkModel::Pull { parked: 1 },
            election: Protections::NAIVE,
            ..BASE
        },
        Slice {
            name: "pre-vote",
            about: "pre-vote election with rejections and heartbeats",
            max_term: 3,
            network: NetworkModel::Pull { parked: 1 },
            ..BASE
        },
        Slice {
            name: "pre-vote-crash",
            about: "pre-vote election with heartbeats and a crash, any number of messages under way",
            crashes: 1,
            pending: 1,
            ..BASE
        },
        Slice {
            name: "pre-vote-async",
            about: "pre-vote election with rejections, any number of messages under way",
            max_term: 3,
            appends: false,
            ..BASE
        },
        Slice {
            name: "check-quorum",
            about: "leaders that lose their quorum step down, in the same term",
            election: Protections::FULL,
            ..BASE
        },
        Slice {
            name: "step-down",
            about: "naive elections in which a leader without a quorum steps down",
            network: NetworkModel::Pull { parked: 1 },
            election: Protections { check_quorum: true, ..Protections::NAIVE },
            ..BASE
        },
        Slice {
            name: "learner",
            about: "two voters and a learner, which never campaigns",
            learners: 1,
            network: NetworkModel::Pull { parked: 1 },
            ..BASE
        },
    ]
}
