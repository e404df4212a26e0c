//! Slices in which other servers disturb an established leader, or in which the network loses a
//! server.

use quorate_spec::property::Claim;

use super::node::NODE;
use super::{BASE, flaky};
use crate::state_space::slice::{Cuts, Cutting, Declared, NetworkModel, Protections, Slice};

/// n0 is the established leader, n1 hears it, and other servers disturb it.
pub(super) fn slices() -> Vec<Slice> {
    let base = Slice {
        max_term: 3,
        network: NetworkModel::Pull { parked: 1 },
        established: flaky(&[2]),
        election: Protections::FULL,
        ..BASE
    };
    let cut_off: Cuts = &[(0, 2), (1, 2), (2, 0), (2, 1)];

    vec![
        Slice {
            name: "isolated",
            about: "n2 is cut off, times out again and again, and comes back when the network heals",
            cuts: cut_off,
            cutting: Cutting::Heals,
            ..base
        },
        Slice {
            name: "isolated-naive",
            about: "with naive election, n2 is cut off, comes back with a high term and deposes n0",
            cuts: cut_off,
            cutting: Cutting::Heals,
            election: Protections::NAIVE,
            declared: Declared::Violated(Claim::NonDisruption),
            ..base
        },
        Slice {
            name: "rejoin-high-term",
            about: "without pre-votes n2 comes back with a high term: the promise of the others does not help, for n0 has to follow the higher term to serve n2 again",
            cuts: cut_off,
            cutting: Cutting::Heals,
            election: Protections { pre_vote: false, ..Protections::FULL },
            declared: Declared::Violated(Claim::NonDisruption),
            ..base
        },
        Slice {
            name: "isolated-restart",
            about: "n2 is cut off and comes back, and any server may crash but the leader",
            cuts: cut_off,
            cutting: Cutting::Heals,
            crashes: 1,
            pending: 1,
            ..base
        },
        Slice {
            name: "node-rejoin",
            about: "with a node's settings, n2 is cut off and comes back, beside a command and a crash",
            cuts: cut_off,
            cutting: Cutting::Heals,
            commands: 1,
            crashes: 1,
            pending: 1,
            node: NODE.node,
            window: NODE.window,
            ..base
        },
        Slice {
            name: "n-deaf",
            about: "n2 hears nothing from the leader, and everyone hears n2",
            cuts: &[(0, 2)],
            ..base
        },
        Slice {
            name: "n-deaf-naive",
            about: "with naive election, n2 hears nothing from the leader, and everyone hears n2",
            cuts: &[(0, 2)],
            election: Protections::NAIVE,
            declared: Declared::Violated(Claim::NonDisruption),
            ..base
        },
        Slice {
            name: "leader-deaf",
            about: "the leader hears nothing from n2, which hears the leader",
            cuts: &[(2, 0)],
            ..base
        },
        Slice {
            name: "leader-deaf-naive",
            about: "with naive election, the leader hears nothing from n2, which hears the leader",
            cuts: &[(2, 0)],
            election: Protections::NAIVE,
            declared: Declared::Violated(Claim::NonDisruption),
            ..base
        },
        Slice {
            name: "deaf-sticky",
            about: "n2 is deaf to the leader and does not ask for pre-votes: the promise alone holds",
            cuts: &[(0, 2)],
            election: Protections { pre_vote: false, ..Protections::FULL },
            ..base
        },
        Slice {
            name: "flaky-two-of-five",
            about: "two of five time out as they like",
            servers: 5,
            established: flaky(&[3, 4]),
            ..base
        },
        Slice {
            name: "flaky-two-of-five-naive",
            about: "with naive election, two of five time out as they like",
            servers: 5,
            max_term: 2,
            established: flaky(&[3, 4]),
            election: Protections::NAIVE,
            declared: Declared::Violated(Claim::NonDisruption),
            ..base
        },
        Slice {
            name: "operator",
            about: "an operator asks servers to campaign that have just heard the leader",
            campaigns: true,
            established: flaky(&[1, 2]),
            election: Protections { pre_vote: false, ..Protections::FULL },
            ..base
        },
    ]
}

/// Part of the network is lost forever, and the remaining servers must make progress.
pub(super) fn liveness() -> Vec<Slice> {
    vec![
        Slice {
            name: "partition",
            about: "one of three is lost for good at some moment, and the other two still commit",
            network: NetworkModel::Pull { parked: 0 },
            max_term: 3,
            cuts: &[(0, 2), (1, 2), (2, 0), (2, 1)],
            cutting: Cutting::Breaks,
            ..BASE
        },
        Slice {
            name: "deaf-leader",
            about: "n0 goes deaf at some moment, and the others still commit",
            network: NetworkModel::Pull { parked: 0 },
            cuts: &[(1, 0), (2, 0)],
            cutting: Cutting::Breaks,
            election: Protections::FULL,
            ..BASE
        },
    ]
}
