//! Slices in which the members change by joint consensus (thesis §4.3).

use quorate_spec::property::Claim;

use super::BASE;
use crate::server::members::{TargetMembers, to};
use crate::state_space::slice::{Declared, Established, NetworkModel, Protections, Slice};

/// The membership slices.
pub(super) fn slices() -> Vec<Slice> {
    let base =
        Slice { election: Protections::NAIVE, network: NetworkModel::Pull { parked: 1 }, ..BASE };
    let quiet = Slice { network: NetworkModel::Pull { parked: 0 }, ..base };

    vec![
        Slice {
            name: "grow",
            max_term: 3,
            about: "two become three: the new one catches up first",
            joiners: 1,
            changes: const { &[to(&[0, 1, 2])] },
            ..base
        },
        Slice {
            name: "shrink",
            about: "three become one, and whoever leads may be one that goes",
            max_term: 3,
            changes: const { &[to(&[2])] },
            ..base
        },
        Slice {
            name: "remove-leader",
            about: "two become one, and the one that leads may be the one that goes",
            servers: 2,
            max_term: 3,
            changes: const { &[to(&[1])] },
            ..base
        },
        Slice {
            name: "replace",
            about: "one is replaced by another one: the old and the new voters have nobody in common",
            servers: 2,
            joiners: 1,
            max_term: 3,
            changes: const { &[to(&[1])] },
            ..base
        },
        Slice {
            name: "overlap",
            max_term: 3,
            about: "one of two voters is replaced",
            joiners: 1,
            changes: const { &[to(&[1, 2])] },
            ..base
        },
        Slice {
            name: "demote",
            max_term: 3,
            about: "one of three voters becomes a learner",
            changes: const { &[TargetMembers { voters: &[0, 1], learners: &[2] }] },
            ..base
        },
        Slice {
            name: "promote",
            about: "a learner becomes a voter, and a new server a learner",
            learners: 1,
            joiners: 1,
            servers: 4,
            changes: const { &[TargetMembers { voters: &[0, 1, 2], learners: &[3] }] },
            ..quiet
        },
        Slice {
            name: "rivals",
            about: "two leaders want other members: one joint configuration is truncated",
            max_term: 3,
            changes: const { &[to(&[0, 1]), to(&[0, 2])] },
            ..quiet
        },
        Slice {
            name: "grow-to-five",
            about: "three become five, whose two new ones have caught up as learners",
            servers: 5,
            learners: 2,
            changes: const { &[to(&[0, 1, 2, 3, 4])] },
            deep: true,
            ..quiet
        },
        Slice {
            name: "replace-both",
            about: "two are replaced by two others: no quorum of the old and the new has a server in common",
            servers: 4,
            joiners: 2,
            changes: const { &[to(&[2, 3])] },
            max_term: 3,
            ..base
        },
        Slice {
            name: "change-protected",
            about: "one of two is replaced, with production's elections",
            joiners: 1,
            changes: const { &[to(&[1, 2])] },
            network: NetworkModel::Pull { parked: 1 },
            election: Protections::FULL,
            ..BASE
        },
        Slice {
            name: "crossing",
            about: "one of two is replaced, with a crash between any two effects and a snapshot",
            joiners: 1,
            snapshots: 1,
            crashes: 1,
            pending: 1,
            changes: const { &[to(&[0, 2])] },
            ..quiet
        },
        Slice {
            name: "join-snapshot",
            about: "a server that joins, by entries or by a snapshot, and snapshots of its own",
            joiners: 1,
            snapshots: 1,
            entries: 1,
            changes: const { &[to(&[0, 2])] },
            ..quiet
        },
        Slice {
            name: "join-snapshot-late",
            about: "a server joins over three terms, with a late message: configurations in snapshots that another leader sends",
            joiners: 1,
            snapshots: 1,
            max_term: 3,
            changes: const { &[to(&[0, 2])] },
            ..base
        },
        Slice {
            name: "join-unreachable",
            about: "a new voter is not reached: the change waits, and the others go on",
            joiners: 1,
            changes: const { &[to(&[0, 2])] },
            cuts: &[(0, 2), (1, 2), (2, 0), (2, 1)],
            ..quiet
        },
        Slice {
            name: "wiped",
            about: "a voter loses its disk, and a new server takes its place",
            servers: 4,
            joiners: 1,
            changes: const { &[to(&[0, 1, 3])] },
            wiped: Some(2),
            ..quiet
        },
        Slice {
            name: "wiped-one-term",
            about: "a voter loses its disk, and a new server takes its place, in one term",
            servers: 4,
            joiners: 1,
            changes: const { &[to(&[0, 1, 3])] },
            wiped: Some(2),
            max_term: 1,
            ..quiet
        },
        Slice {
            name: "promote-wiped",
            about: "a second leader interrupts the promotion of a learner, and then loses its disk",
            servers: 4,
            learners: 1,
            led: true,
            changes: const { &[to(&[0, 1, 2, 3])] },
            wiped: Some(1),
            ..quiet
        },
        removed(Protections { pre_vote: false, ..Protections::FULL }),
        Slice {
            name: "removed-naive",
            about: "with naive election, a server that was removed without hearing of it deposes the leader",
            declared: Declared::Violated(Claim::NonDisruption),
            ..removed(Protections::NAIVE)
        },
    ]
}

/// A server was removed and has not heard of it.
fn removed(election: Protections) -> Slice {
    Slice {
        name: "removed",
        about: "n2 was removed without hearing of it, and campaigns again and again",
        max_term: 3,
        network: NetworkModel::Pull { parked: 1 },
        established: Some(Established { flaky: &[2], members: Some(to(&[0, 1])) }),
        election,
        ..BASE
    }
}
