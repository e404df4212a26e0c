//! Slices in which servers take snapshots of committed entries, and send them to servers that lag
//! behind.

use super::BASE;
use crate::state_space::slice::{NetworkModel, Protections, Slice};

/// The snapshot slices.
pub(super) fn slices() -> Vec<Slice> {
    let base = Slice {
        election: Protections::NAIVE,
        network: NetworkModel::Pull { parked: 1 },
        snapshots: 1,
        ..BASE
    };

    vec![
        Slice {
            name: "snapshots",
            about: "a snapshot over three terms, and a follower that lags behind it",
            max_term: 3,
            ..base
        },
        Slice {
            name: "snapshots-two",
            about: "two snapshots over two terms: the second one is taken while the first is on its way",
            snapshots: 2,
            max_term: 2,
            ..base
        },
        Slice {
            name: "snapshots-crash",
            about: "a snapshot and a crash between any two effects",
            crashes: 1,
            network: NetworkModel::Pull { parked: 0 },
            ..base
        },
        Slice {
            name: "snapshots-crash-late",
            about: "a snapshot, a crash between any two effects, and a message that is late",
            crashes: 1,
            pending: 1,
            ..base
        },
        Slice {
            name: "snapshots-async",
            about: "a snapshot and a crash between any two effects, any number of messages under way",
            crashes: 1,
            pending: 1,
            network: NetworkModel::Async,
            ..base
        },
    ]
}
