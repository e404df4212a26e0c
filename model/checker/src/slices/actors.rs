//! Slices that Stateright's actors run. `actors` has a node's elections, joint consensus and leases on
//! clocks that drift, all at once. The others add a node's remaining settings, reads, restarts and
//! repeated messages.
//!
//! A lease read needs no step of its own: in every state each server that could answer one is checked.

use super::{BASE, node};
use crate::server::clocks::{Assumption, Clocks, Encoding};
use crate::server::members::{TargetMembers, to};
use crate::state_space::slice::{NetworkModel, Protections, Slice};

/// The clocks are at most a tick apart, and an election timeout lasts three ticks. A lease of one tick
/// is the longest that is safe then: `L + 2 ε ≤ E`.
const CLOCKS: Clocks = Clocks {
    assumption: Assumption::Skew(1),
    encoding: Encoding::PerServer,
    election_timeout: 3,
    any_timer: true,
};

/// Three voters become one: the old and the new majorities need not have a server in common.
const SHRINK: &[TargetMembers] = &[to(&[2])];

/// The same, but the first leader is the one that stays.
const STAY: &[TargetMembers] = &[to(&[0])];

/// Two voters become three.
const GROW: &[TargetMembers] = &[to(&[0, 1, 2])];

/// One of two voters goes: small enough for what costs most states.
const HALVE: &[TargetMembers] = &[to(&[1])];

/// The actor model: first the slices of every check, then those of `--deep`.
pub(super) fn slices() -> Vec<Slice> {
    let shrink = Slice {
        name: "actors",
        about: "actors with a node's elections and a lease, while three voters become one",
        actors: true,
        led: true,
        clocks: Some(CLOCKS),
        lease: Some(CLOCKS.longest_lease()),
        changes: SHRINK,
        network: NetworkModel::Pull { parked: 1 },
        election: Protections::FULL,
        ..BASE
    };
    let node = Slice {
        name: "actors-node",
        about: "three actors with all of a node's settings and its longest lease",
        actors: true,
        clocks: Some(Clocks { encoding: Encoding::PerServer, any_timer: true, ..node::CLOCKS }),
        network: shrink.network,
        pending: 0,
        ..node::LEASE
    };
    let halve = Slice { servers: 2, changes: HALVE, ..shrink };
    // With check-quorum these slices would have several times as many states.
    let deep = Slice { deep: true, election: Protections::PRE_VOTE, ..shrink };

    vec![
        shrink,
        Slice { name: "actors-check-quorum", about: "another name of the slice actors", ..shrink },
        Slice {
            name: "actors-leader-stays",
            about: "actors while the leader becomes the only voter, and keeps its lease",
            changes: STAY,
            ..shrink
        },
        Slice {
            name: "actors-restart",
            about: "actors without clocks, while the leader becomes the only voter and a server restarts",
            changes: STAY,
            crashes: 1,
            pending: 0,
            clocks: None,
            lease: None,
            ..shrink
        },
        node,
        Slice {
            name: "actors-grow",
            about: "actors with a node's settings and a command, while one voter becomes two",
            servers: 2,
            joiners: 1,
            commands: 1,
            changes: const { &[to(&[0, 1])] },
            ..node
        },
        Slice {
            name: "actors-reads",
            about: "actors while two voters become one, with a restart and a read that may need a round of messages",
            reads: 1,
            crashes: 1,
            pending: 0,
            ..halve
        },
        Slice {
            name: "actors-duplicates",
            about: "actors while two voters become one; any message may arrive more than once",
            network: NetworkModel::Async,
            ..halve
        },
        Slice {
            name: "deep-actors-grow",
            about: "two voters become three, without check-quorum; a request may leave beside one message",
            joiners: 1,
            changes: GROW,
            network: NetworkModel::Pull { parked: 2 },
            ..deep
        },
        Slice {
            name: "deep-actors-terms",
            about: "actors over three terms, without check-quorum",
            max_term: 3,
            ..deep
        },
        Slice {
            name: "deep-actors-restart",
            about: "actors with a server that restarts, without check-quorum",
            crashes: 1,
            pending: 0,
            ..deep
        },
    ]
}
