//! Slices that Stateright's actors run: pre-vote, the promise not to vote, joint consensus, leases on
//! clocks that drift, and reads, all switched on at once (`actors`).
//!
//! A lease read needs no step of its own: in every state each server that could answer one is checked.

use super::BASE;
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

/// Two voters become three.
const GROW: &[TargetMembers] = &[to(&[0, 1, 2])];

/// One of two voters goes: small enough for what costs most states.
const HALVE: &[TargetMembers] = &[to(&[1])];

/// The actor model: first the slices of every check, then those of `--deep`.
pub(super) fn slices() -> Vec<Slice> {
    let shrink = Slice {
        name: "actors",
        about: "the Stateright actor model: every feature at once, while three voters become one",
        pinned: Some(133_661),
        actors: true,
        led: true,
        clocks: Some(CLOCKS),
        lease: Some(CLOCKS.longest_lease()),
        changes: SHRINK,
        network: NetworkModel::Pull { parked: 1 },
        election: Protections::PRE_VOTE,
        ..BASE
    };
    let grow = Slice {
        name: "actors-grow",
        about: "the same while two voters become three",
        pinned: Some(254_033),
        joiners: 1,
        changes: GROW,
        ..shrink
    };
    let halve = Slice { servers: 2, changes: HALVE, election: Protections::FULL, ..shrink };
    let deep = Slice { pinned: None, deep: true, ..shrink };
    vec![
        shrink,
        grow,
        Slice {
            name: "actors-check-quorum",
            about: "actors with production's elections: a leader without a quorum steps down",
            pinned: Some(626_776),
            election: Protections::FULL,
            ..shrink
        },
        Slice {
            name: "actors-reads",
            about: "the same while two voters become one, with a restart and a read that may need a round of messages",
            pinned: Some(101_896),
            reads: 1,
            crashes: 1,
            pending: 0,
            ..halve
        },
        Slice {
            name: "actors-duplicates",
            about: "the same while two voters become one; any message may arrive more than once",
            pinned: Some(108_865),
            network: NetworkModel::Async,
            ..halve
        },
        Slice {
            name: "deep-actors-grow",
            about: "actors-grow with two messages under way",
            pinned: Some(4_869_779),
            joiners: 1,
            changes: GROW,
            network: NetworkModel::Pull { parked: 2 },
            ..deep
        },
        Slice {
            name: "deep-actors-terms",
            about: "actors over three terms",
            pinned: Some(2_942_647),
            max_term: 3,
            ..deep
        },
        Slice {
            name: "deep-actors-restart",
            about: "actors with a server that restarts",
            pinned: Some(635_924),
            crashes: 1,
            pending: 0,
            ..deep
        },
    ]
}
