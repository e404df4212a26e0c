//! Slices in which logs diverge and are repaired.

use super::BASE;
use crate::state_space::slice::{NetworkModel, Protections, Slice};

/// The replication slices.
pub(super) fn slices() -> Vec<Slice> {
    let base =
        Slice { election: Protections::NAIVE, network: NetworkModel::Pull { parked: 1 }, ..BASE };

    vec![
        Slice {
            name: "replication",
            about: "logs that diverge over three terms, and two commands",
            max_term: 3,
            commands: 2,
            ..base
        },
        Slice {
            name: "replication-stepwise",
            about: "logs that diverge over three terms, one entry a request, and heartbeats",
            max_term: 3,
            entries: 1,
            heartbeats: true,
            ..base
        },
        Slice {
            name: "replication-late",
            about: "two commands, and two messages that are late: several entries a request, and requests with a stale end",
            commands: 2,
            network: NetworkModel::Pull { parked: 2 },
            ..base
        },
        Slice {
            name: "replication-async",
            about: "two commands, any number of messages under way",
            commands: 2,
            network: NetworkModel::Async,
            ..base
        },
        Slice {
            name: "replication-restart",
            about: "logs that diverge over three terms, a command, and a restart that loses no write",
            max_term: 3,
            commands: 1,
            crashes: 1,
            pending: 0,
            network: NetworkModel::Async,
            ..base
        },
        Slice {
            name: "replication-crash",
            about: "logs that diverge over two terms, two writes under way, with a crash between any two effects",
            crashes: 1,
            network: NetworkModel::Pull { parked: 0 },
            ..base
        },
        Slice {
            name: "replication-crash-two",
            about: "a command among two, two writes under way, with a crash between any two effects",
            servers: 2,
            commands: 1,
            crashes: 1,
            forgets: false,
            network: NetworkModel::Pull { parked: 0 },
            ..base
        },
        Slice {
            name: "replication-overwritten",
            about: "a learner whose entries are replaced twice before its disk reports the first write",
            servers: 2,
            learners: 1,
            max_term: 3,
            crashes: 2,
            pending: 3,
            instant_writes: false,
            network: NetworkModel::Pull { parked: 0 },
            ..base
        },
        Slice {
            name: "replication-crash-async",
            about: "a command and a crash between any two effects, any number of messages under way",
            commands: 1,
            crashes: 1,
            pending: 1,
            network: NetworkModel::Async,
            ..base
        },
        Slice {
            name: "replication-crash-terms",
            about: "the entries of three terms and a crash between any two effects, any number of messages under way",
            max_term: 3,
            crashes: 1,
            pending: 1,
            network: NetworkModel::Async,
            ..base
        },
        Slice {
            name: "figure-8",
            about: "thesis figure 3.7: four terms, in which an entry of an old term is on a majority and is replaced",
            max_term: 4,
            entries: 1,
            network: NetworkModel::Pull { parked: 0 },
            ..base
        },
        Slice {
            name: "replication-five",
            about: "a command and the entries of two terms among five",
            servers: 5,
            commands: 1,
            network: NetworkModel::Pull { parked: 0 },
            ..base
        },
        Slice {
            name: "pipeline",
            about: "a new cluster with a node's elections, a command in a window of two, and a late message",
            commands: 1,
            entries: 1,
            window: 2,
            deep: true,
            network: NetworkModel::Pull { parked: 1 },
            election: Protections::FULL,
            ..base
        },
    ]
}
