//! Slices of reads that a round of messages confirms, and of leadership transfers.

use super::BASE;
use crate::server::members::to;
use crate::state_space::slice::{NetworkModel, Protections, Slice};

/// The slices of reads and transfers.
pub(super) fn slices() -> Vec<Slice> {
    let base =
        Slice { election: Protections::NAIVE, network: NetworkModel::Pull { parked: 1 }, ..BASE };
    let transfer = Slice { transfers: 1, max_term: 3, election: Protections::PRE_VOTE, ..base };
    vec![
        Slice {
            name: "reads",
            pinned: Some(339_854),
            about: "a read, asked of any server, over two terms",
            reads: 1,
            ..base
        },
        Slice {
            name: "reads-two",
            pinned: None,
            about: "two reads, each asked of any server, over two terms",
            reads: 2,
            deep: true,
            ..base
        },
        Slice {
            name: "reads-rounds",
            pinned: Some(427_291),
            about: "two reads of different rounds, and a reply that is late",
            reads: 2,
            led: true,
            late_votes: false,
            cuts: &[(0, 2), (2, 0)],
            ..base
        },
        Slice {
            name: "reads-terms",
            pinned: Some(220_347),
            about: "a read over three terms",
            max_term: 3,
            reads: 1,
            network: NetworkModel::Pull { parked: 0 },
            ..base
        },
        Slice {
            name: "reads-async",
            pinned: Some(157_479),
            about: "a read, any number of messages under way",
            reads: 1,
            network: NetworkModel::Async,
            ..base
        },
        Slice {
            name: "reads-crash",
            pinned: Some(250_133),
            about: "a read and a crash between any two effects",
            reads: 1,
            crashes: 1,
            pending: 1,
            network: NetworkModel::Pull { parked: 0 },
            ..base
        },
        Slice {
            name: "reads-restart",
            pinned: Some(32_503),
            about: "two reads among two, and a leader that restarts and leads again",
            servers: 2,
            reads: 2,
            crashes: 1,
            pending: 0,
            ..base
        },
        Slice {
            name: "reads-single",
            pinned: Some(69),
            about: "a command and a read at a cluster of one, which crashes and leads again",
            servers: 1,
            max_term: 3,
            commands: 1,
            reads: 1,
            crashes: 1,
            pending: 1,
            ..base
        },
        Slice {
            name: "reads-transfer",
            pinned: Some(266_439),
            about: "a read while leadership is handed over",
            reads: 1,
            max_term: 2,
            election: Protections::NAIVE,
            network: NetworkModel::Pull { parked: 0 },
            ..transfer
        },
        Slice {
            name: "reads-change",
            pinned: Some(96_507),
            about: "a read while one of two voters is replaced",
            servers: 3,
            joiners: 1,
            reads: 1,
            changes: const { &[to(&[1, 2])] },
            network: NetworkModel::Pull { parked: 0 },
            ..base
        },
        Slice {
            name: "reads-shrink",
            pinned: Some(335_218),
            about: "a read while three become one",
            reads: 1,
            changes: const { &[to(&[2])] },
            network: NetworkModel::Pull { parked: 0 },
            ..base
        },
        Slice {
            name: "transfer-change",
            pinned: Some(98_376),
            about: "leadership is handed over while one of two voters is replaced",
            joiners: 1,
            changes: const { &[to(&[1, 2])] },
            network: NetworkModel::Pull { parked: 0 },
            ..transfer
        },
        Slice {
            name: "transfer-remove",
            pinned: Some(245_137),
            about: "leadership is handed over to the voter that alone remains, with a crash",
            servers: 2,
            crashes: 1,
            pending: 1,
            changes: const { &[to(&[1])] },
            ..transfer
        },
        Slice {
            name: "transfer",
            pinned: Some(427_226),
            about: "leadership is handed over, late, in vain, or with success",
            max_term: 2,
            ..transfer
        },
        Slice {
            name: "transfer-terms",
            pinned: Some(3_890_134),
            about: "leadership is handed over, late, in vain, or with success, over three terms",
            deep: true,
            ..transfer
        },
        Slice {
            name: "transfer-unreachable",
            pinned: Some(14_188),
            about: "leadership is to be handed over to a server that nobody reaches",
            cuts: &[(0, 2), (1, 2), (2, 0), (2, 1)],
            max_term: 2,
            election: Protections::FULL,
            ..transfer
        },
        Slice {
            name: "stalled-disk",
            pinned: Some(267),
            about: "a leader, which needs nobody's votes, steps down when its disk does not report",
            servers: 1,
            max_term: 4,
            commands: 1,
            instant_writes: false,
            election: Protections { check_quorum: true, ..Protections::NAIVE },
            ..base
        },
    ]
}
