//! Slices with a node's settings: all protections, a window, a heartbeat interval, a catch-up lag, a
//! limit of uncommitted entries, and leases from `Lease::longest`.
//!
//! Between them they combine every pair of features (`search::combinations`). Three voters afford one
//! or two features beside an election. Two servers afford more, and five voters need cut links or a
//! single term.

use super::BASE;
use crate::server::clocks::{Assumption, Clocks, Encoding};
use crate::server::members::{TargetMembers, to};
use crate::state_space::slice::{Cuts, NetworkModel, NodeSettings, Protections, Slice};

/// The smallest limits that a node accepts, so that short runs reach them.
const SETTINGS: NodeSettings = NodeSettings { catch_up_lag: 1, max_uncommitted: 1 };

/// Three voters and their first leader.
pub(super) const NODE: Slice = Slice {
    node: Some(SETTINGS),
    election: Protections::FULL,
    window: 2,
    led: true,
    pending: 1,
    network: NetworkModel::Pull { parked: 0 },
    ..BASE
};

/// A slow clock counts the two ticks of the lease while a fast one counts the election timeout.
pub(super) const CLOCKS: Clocks = Clocks {
    assumption: Assumption::Drift(1),
    encoding: Encoding::Global,
    election_timeout: 3,
    any_timer: false,
};

/// [`NODE`] with these clocks and a lease.
pub(super) const LEASE: Slice = Slice { clocks: Some(CLOCKS), lease: Some(2), ..NODE };

const LATE: NetworkModel = NetworkModel::Pull { parked: 1 };

/// n0 and n1 reach each other, and so do the other three.
const SPLIT: Cuts = &cut::<6, 12>([[0, 2], [0, 3], [0, 4], [1, 2], [1, 3], [1, 4]]);

/// Both directions of the links between these pairs of servers.
const fn cut<const PAIRS: usize, const LINKS: usize>(
    pairs: [[u64; 2]; PAIRS],
) -> [(u64, u64); LINKS] {
    let mut links = [(0, 0); LINKS];
    let mut at = 0;
    while at < LINKS {
        let [a, b] = pairs[at / 2];
        links[at] = if at % 2 == 0 { (a, b) } else { (b, a) };
        at += 1;
    }
    links
}

/// All slices with a node's settings, except the actor slices.
pub(super) fn slices() -> Vec<Slice> {
    [three_servers(), two_servers(), leases(), five_voters()].concat()
}

fn three_servers() -> Vec<Slice> {
    vec![
        Slice {
            name: "node-first-election",
            about: "a new cluster elects its first two leaders",
            led: false,
            ..NODE
        },
        Slice {
            name: "node-terms",
            about: "three terms: a new leader finds its log full, and logs diverge",
            max_term: 3,
            ..NODE
        },
        Slice {
            name: "node-late",
            about: "an election with a message that is late",
            network: LATE,
            ..NODE
        },
        Slice {
            name: "node-pipeline",
            about: "two commands follow each other in the window, and a message is late",
            max_term: 1,
            commands: 2,
            entries: 1,
            network: LATE,
            node: Some(NodeSettings { max_uncommitted: 2, ..SETTINGS }),
            ..NODE
        },
        Slice {
            name: "node-crash",
            about: "a command, an election, and a crash between any two effects",
            commands: 1,
            crashes: 1,
            ..NODE
        },
        Slice {
            name: "node-power-loss",
            about: "all three voters crash, each between any two effects, and elect again",
            crashes: 3,
            ..NODE
        },
        Slice {
            name: "node-snapshot",
            about: "a command, an election, and a follower in the pipeline that needs a snapshot",
            commands: 1,
            entries: 1,
            snapshots: 1,
            ..NODE
        },
        Slice {
            name: "node-read",
            about: "a read at any server, and an election",
            reads: 1,
            ..NODE
        },
        Slice {
            name: "node-transfer",
            about: "a transfer of leadership, and an election beside it",
            transfers: 1,
            ..NODE
        },
        Slice {
            name: "node-snapshot-transfer",
            about: "a command, and a transfer to a voter that may need a snapshot first",
            max_term: 1,
            commands: 1,
            snapshots: 1,
            transfers: 1,
            ..NODE
        },
        Slice {
            name: "node-shrink",
            about: "three voters become one, and an election",
            changes: const { &[to(&[2])] },
            ..NODE
        },
        Slice {
            name: "node-shrink-twice",
            about: "three voters become two and then one, with a restart, while the leader cannot reach n2",
            changes: const { &[to(&[0, 1]), to(&[0])] },
            crashes: 1,
            pending: 0,
            cuts: &[(0, 2), (2, 0)],
            ..NODE
        },
        Slice {
            name: "node-grow",
            about: "two voters become three, and an election",
            joiners: 1,
            changes: const { &[to(&[0, 1, 2])] },
            ..NODE
        },
        Slice {
            name: "node-grow-command",
            about: "two voters become three in one term, with a command, so that the new voter may lag",
            joiners: 1,
            max_term: 1,
            commands: 1,
            entries: 1,
            changes: const { &[to(&[0, 1, 2])] },
            ..NODE
        },
        Slice {
            name: "node-remove-learner",
            about: "two voters remove their learner, which may miss that, and an election",
            learners: 1,
            changes: const { &[to(&[0, 1])] },
            ..NODE
        },
        Slice {
            name: "node-shrink-learner",
            about: "a learner and a voter go together, so that the joint entry removes the learner",
            learners: 1,
            changes: const { &[to(&[1])] },
            ..NODE
        },
        Slice {
            name: "node-join-unreachable",
            about: "a new voter is never reached, although the whole log is within the allowed lag",
            joiners: 1,
            commands: 1,
            changes: const { &[to(&[0, 2])] },
            cuts: &[(0, 2), (1, 2), (2, 0), (2, 1)],
            node: Some(NodeSettings { catch_up_lag: 1_024, ..SETTINGS }),
            ..NODE
        },
    ]
}

fn two_servers() -> Vec<Slice> {
    let two = Slice { servers: 2, commands: 1, entries: 1, ..NODE };
    let promote = Slice { learners: 1, snapshots: 1, changes: const { &[to(&[0, 1])] }, ..two };

    vec![
        Slice {
            name: "node-two-crash",
            about: "two commands, a crash and a late message among two voters",
            commands: 2,
            crashes: 1,
            network: LATE,
            node: Some(NodeSettings { max_uncommitted: 2, ..SETTINGS }),
            ..two
        },
        Slice {
            name: "node-two-writing",
            about: "a follower that is still writing gets a second command or a late message, with a crash",
            max_term: 1,
            commands: 2,
            crashes: 1,
            pending: 2,
            network: LATE,
            node: Some(NodeSettings { max_uncommitted: 2, ..SETTINGS }),
            ..two
        },
        Slice {
            name: "node-two-transfer",
            about: "a command, a read, a transfer and a late message among two voters",
            reads: 1,
            transfers: 1,
            network: LATE,
            ..two
        },
        Slice {
            name: "node-two-shrink",
            about: "a read, a transfer and a crash while two voters become one",
            commands: 0,
            entries: u64::MAX,
            reads: 1,
            transfers: 1,
            crashes: 1,
            changes: const { &[to(&[1])] },
            ..two
        },
        Slice {
            name: "node-promote-crash",
            about: "a learner that may need a snapshot becomes a voter, with a crash",
            crashes: 1,
            ..promote
        },
        Slice {
            name: "node-promote-late",
            about: "a learner that may need a snapshot becomes a voter, with a late message",
            network: LATE,
            ..promote
        },
        Slice {
            name: "node-promote-read",
            about: "a learner that may need a snapshot becomes a voter, with a read",
            reads: 1,
            ..promote
        },
        Slice {
            name: "node-promote-transfer",
            about: "a learner that may need a snapshot becomes a voter, with a transfer of leadership",
            transfers: 1,
            ..promote
        },
    ]
}

fn leases() -> Vec<Slice> {
    let changes = const { &[TargetMembers { voters: &[1], learners: &[0] }] };
    let demote = Slice { servers: 2, transfers: 1, changes, ..LEASE };

    vec![
        Slice {
            name: "node-lease",
            about: "a lease, and the election of the next leader",
            ..LEASE
        },
        Slice {
            name: "node-lease-command",
            about: "a lease, a command, and the election of the next leader",
            commands: 1,
            entries: 1,
            ..LEASE
        },
        Slice {
            name: "node-lease-crash",
            about: "a lease, a crash between any two effects, and the election of the next leader",
            crashes: 1,
            ..LEASE
        },
        Slice {
            name: "node-lease-writing",
            about: "a follower that is still writing a command renews the lease, with a crash",
            servers: 2,
            commands: 1,
            crashes: 1,
            pending: 2,
            ..LEASE
        },
        Slice {
            name: "node-lease-snapshot",
            about: "a lease, a snapshot, and the election of the next leader",
            snapshots: 1,
            ..LEASE
        },
        Slice {
            name: "node-lease-read",
            about: "a lease, a read that asks a quorum, and the election of the next leader",
            reads: 1,
            ..LEASE
        },
        Slice {
            name: "node-lease-transfer",
            about: "a lease and a transfer, while the leader of two becomes a learner",
            ..demote
        },
        Slice {
            name: "node-lease-transfer-late",
            about: "a lease and a transfer with a late message, such as the TimeoutNow",
            network: LATE,
            late_votes: false,
            ..demote
        },
    ]
}

fn five_voters() -> Vec<Slice> {
    let cuts = const { &cut::<7, 14>([[0, 3], [1, 3], [2, 3], [0, 4], [1, 4], [2, 4], [3, 4]]) };
    let five = Slice { servers: 5, max_term: 1, commands: 1, cuts, ..NODE };

    vec![
        Slice {
            name: "node-five",
            about: "a command among five voters that all reach each other",
            cuts: &[],
            ..five
        },
        Slice {
            name: "node-five-crash",
            about: "a command and a crash; two of five voters are cut off",
            crashes: 1,
            ..five
        },
        Slice {
            name: "node-five-pipeline",
            about: "two commands in the window and a late message; two of five voters are cut off",
            commands: 2,
            entries: 1,
            network: LATE,
            node: Some(NodeSettings { max_uncommitted: 2, ..SETTINGS }),
            ..five
        },
        Slice {
            name: "node-five-read",
            about: "a command and a read; two of five voters are cut off",
            reads: 1,
            ..five
        },
        Slice {
            name: "node-five-lease",
            about: "a command and a lease; two of five voters are cut off",
            clocks: LEASE.clocks,
            lease: LEASE.lease,
            ..five
        },
        Slice {
            name: "node-five-shrink",
            about: "five voters become three, without the two that are cut off",
            changes: const { &[to(&[0, 1, 2])] },
            ..five
        },
        Slice {
            name: "node-five-learner",
            about: "a command, five voters and a learner; two voters are cut off",
            servers: 6,
            learners: 1,
            cuts: const {
                &cut::<8, 16>([[0, 3], [1, 3], [2, 3], [5, 3], [0, 4], [1, 4], [2, 4], [5, 4]])
            },
            ..five
        },
        Slice {
            name: "node-five-snapshot",
            about: "a command and a snapshot; one of five voters is cut off",
            snapshots: 1,
            cuts: const { &cut::<4, 8>([[0, 4], [1, 4], [2, 4], [3, 4]]) },
            ..five
        },
        Slice {
            name: "node-five-transfer",
            about: "a transfer of leadership and an election; two of five voters are cut off",
            max_term: 2,
            commands: 0,
            transfers: 1,
            ..five
        },
        Slice {
            name: "node-five-split-crash",
            about: "the leader of five is left with one follower; the others elect, and one server crashes",
            servers: 5,
            crashes: 1,
            cuts: SPLIT,
            ..NODE
        },
        Slice {
            name: "node-five-split-lease",
            about: "the leader of five has a lease, and is left with one follower; the others elect",
            servers: 5,
            cuts: SPLIT,
            ..LEASE
        },
    ]
}
