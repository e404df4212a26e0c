//! Larger slices, which run only with `--deep`. Each one raises the bounds of a default slice, most
//! of them two or more bounds. Its description says which. Each slice takes minutes, and `record` takes the most.

use super::BASE;
use crate::server::members::to;
use crate::state_space::slice::{NetworkModel, Protections, Slice};

/// The slices that leave out the claims about progress. Among five servers, these would double the time.
pub(super) const SAFETY_ONLY: [&str; 2] = ["deep-five-crash", "deep-five-grow"];

/// The deep slices, built from the default slices in `catalogue`.
pub(super) fn slices(catalogue: &[Slice]) -> Vec<Slice> {
    let wider = |name: &str| {
        let slice = catalogue.iter().find(|slice| slice.name == name);
        Slice { deep: true, ..*slice.expect("the slice exists") }
    };

    vec![
        Slice {
            name: "deep-election",
            about: "election-two with two terms and a crash more",
            max_term: 5,
            crashes: 2,
            ..wider("election-two")
        },
        Slice {
            name: "deep-pre-vote",
            about: "pre-vote election with heartbeats, two messages late, and a crash",
            crashes: 1,
            pending: 1,
            network: NetworkModel::Pull { parked: 2 },
            deep: true,
            ..BASE
        },
        Slice {
            name: "deep-isolated",
            about: "isolated with a term and a late message more",
            max_term: 4,
            network: NetworkModel::Pull { parked: 2 },
            ..wider("isolated")
        },
        Slice {
            name: "deep-replication",
            about: "logs that diverge over three terms, a command, and a crash between any two effects, any number of messages under way",
            max_term: 3,
            commands: 1,
            crashes: 1,
            pending: 1,
            election: Protections::NAIVE,
            deep: true,
            ..BASE
        },
        Slice {
            name: "deep-learner",
            about: "learner with a term, a command and a crash more",
            max_term: 3,
            commands: 1,
            crashes: 1,
            pending: 1,
            ..wider("learner")
        },
        Slice {
            name: "deep-change",
            about: "remove-leader with a command and a crash between any two effects",
            commands: 1,
            crashes: 1,
            pending: 1,
            ..wider("remove-leader")
        },
        Slice {
            name: "deep-replace",
            about: "replace with two commands and a crash between any two effects",
            commands: 2,
            crashes: 1,
            pending: 1,
            ..wider("replace")
        },
        Slice {
            name: "deep-snapshots",
            about: "join-snapshot with a command and a crash between any two effects",
            commands: 1,
            crashes: 1,
            pending: 1,
            ..wider("join-snapshot")
        },
        Slice {
            name: "deep-reads",
            about: "reads-restart with a term and a command more",
            max_term: 3,
            commands: 1,
            ..wider("reads-restart")
        },
        Slice {
            name: "deep-transfer",
            about: "transfer-unreachable with a term and a restart more",
            max_term: 3,
            crashes: 1,
            pending: 0,
            ..wider("transfer-unreachable")
        },
        Slice {
            name: "deep-lease-crossing",
            about: "lease-crossing with messages that are late: a TimeoutNow that arrives after a restart",
            network: NetworkModel::Pull { parked: 1 },
            ..wider("lease-crossing")
        },
        Slice {
            name: "deep-lease",
            about: "lease-drift-e3-d1-global with votes that are late, and with check-quorum",
            late_votes: true,
            election: Protections::FULL,
            ..wider("lease-drift-e3-d1-global")
        },
        Slice {
            name: "deep-lease-cold",
            about: "a lease that begins with the election of its leader, under one clock a server, over two terms and with a late message",
            led: false,
            network: NetworkModel::Pull { parked: 1 },
            commands: 1,
            ..wider("lease-smallest")
        },
        Slice {
            name: "deep-five-crash",
            about: "five voters that all reach each other elect their first leader, and one crashes; safety only",
            servers: 5,
            max_term: 1,
            crashes: 1,
            ..wider("node-first-election")
        },
        Slice {
            name: "deep-five-grow",
            about: "grow-to-five with pre-vote, and with a first leader that may be replaced during the change; safety only",
            led: true,
            election: Protections::PRE_VOTE,
            ..wider("grow-to-five")
        },
        Slice {
            name: "record",
            about: "node-crash with a late message, while three voters become two",
            network: NetworkModel::Pull { parked: 1 },
            changes: const { &[to(&[0, 1])] },
            ..wider("node-crash")
        },
    ]
}
