//! Timed slices that check leases under clocks that drift apart. They cover both assumptions about
//! clocks and both encodings (see `clocks`). `quorate-model check lease` runs them all.
//!
//! A parameter set consists of an assumption, a bound `ε` and an election timeout `E`. Its first
//! slice uses the longest lease that the inequality allows. Its second slice uses a lease that is
//! one tick longer, and only looks for the violation.
//!
//! Check-quorum is off: it only makes a leader step down, which ends the lease. With a clock for
//! each server, election timers may fire at any moment. That allows more behaviours than real
//! timers and needs fewer states. With one global tick, timers never fire early.

use quorate_spec::property::Claim;

use super::BASE;
use crate::server::clocks::{Assumption, Clocks, Encoding};
use crate::server::members::to;
use crate::state_space::slice::{Declared, NetworkModel, Protections, Slice};

/// A parameter set. Each encoding has two slices: one within the inequality, and one past it. Past
/// the inequality, the pinned count is that of the states up to the violation.
struct LeaseParameters {
    assumption: Assumption,
    election_timeout: u64,
    own: [&'static str; 2],
    global: [&'static str; 2],
}

macro_rules! sets {
    ($($assumption:ident $word:literal $e:literal $d:literal;)*) => {
        &[$(LeaseParameters {
            assumption: Assumption::$assumption($d),
            election_timeout: $e,
            own: [
                concat!("lease-", $word, "-e", $e, "-d", $d),
                concat!("lease-", $word, "-e", $e, "-d", $d, "-past"),
            ],
            global: [
                concat!("lease-", $word, "-e", $e, "-d", $d, "-global"),
                concat!("lease-", $word, "-e", $e, "-d", $d, "-global-past"),
            ],
        }),*]
    };
}

/// Each row has the assumption, its word in the slices' names, `E` and `ε`.
const SETS: &[LeaseParameters] = sets! {
    Skew "skew" 3 1;
    Skew "skew" 4 1;
    Skew "skew" 5 1;
    Skew "skew" 5 2;
    Drift "drift" 3 1;
    Drift "drift" 3 2;
    Drift "drift" 4 2;
    Drift "drift" 5 1;
};

/// The lease slices, in the order of the parameter sets.
pub(super) fn slices() -> Vec<Slice> {
    let mut slices = Vec::new();
    for set in SETS {
        slices.extend(both_sides(set, Encoding::PerServer, set.own));
        slices.extend(both_sides(set, Encoding::Global, set.global));
    }
    slices.extend(lease_combinations());
    slices
}

/// Leases combined with other events that end a leadership, under clocks that drift. Most of these
/// slices use one global tick.
fn lease_combinations() -> Vec<Slice> {
    let assumption = Assumption::Drift(1);
    let clocks =
        Clocks { assumption, encoding: Encoding::Global, election_timeout: 3, any_timer: false };
    let base = Slice {
        lease: Some(clocks.longest_lease()),
        clocks: Some(clocks),
        led: true,
        network: NetworkModel::Pull { parked: 1 },
        late_votes: false,
        ..BASE
    };
    let own = Clocks { encoding: Encoding::PerServer, ..clocks };

    vec![
        Slice {
            name: "lease-smallest",
            about: "the smallest lease, with a clock for each server",
            clocks: Some(Clocks { assumption: Assumption::Skew(1), ..own }),
            lease: Some(1),
            election: Protections { pre_vote: false, ..Protections::PRE_VOTE },
            network: NetworkModel::Pull { parked: 0 },
            ..base
        },
        Slice {
            name: "lease-late-votes",
            about: "a lease, and a late reply that raises a follower's term while its promise holds",
            late_votes: true,
            ..base
        },
        Slice {
            name: "lease-transfer",
            about: "a lease, and leadership that is handed over late, in vain, or with success",
            transfers: 1,
            max_term: 3,
            ..base
        },
        Slice {
            name: "lease-transfer-two-terms",
            about: "a lease and a transfer of leadership over two terms, without late messages",
            transfers: 1,
            max_term: 2,
            network: NetworkModel::Pull { parked: 0 },
            ..base
        },
        Slice {
            name: "lease-crossing",
            about: "a lease, a command, a transfer of leadership and a restart",
            transfers: 1,
            commands: 1,
            crashes: 1,
            pending: 0,
            network: NetworkModel::Pull { parked: 0 },
            ..base
        },
        Slice {
            name: "lease-check-quorum",
            about: "a lease whose leader steps down when no quorum has answered for an election timeout",
            election: Protections::FULL,
            network: NetworkModel::Pull { parked: 0 },
            ..base
        },
        Slice {
            name: "lease-shrink",
            about: "a lease while three become one",
            changes: const { &[to(&[2])] },
            ..base
        },
        Slice {
            name: "lease-change",
            about: "a lease while one of three is replaced by a learner",
            servers: 4,
            learners: 1,
            changes: const { &[to(&[1, 2, 3])] },
            network: NetworkModel::Pull { parked: 0 },
            ..base
        },
    ]
}

/// Two slices: one with the longest safe lease, and one with a lease that is a tick longer.
fn both_sides(
    set: &LeaseParameters,
    encoding: Encoding,
    [within, past]: [&'static str; 2],
) -> [Slice; 2] {
    let LeaseParameters { assumption, election_timeout, .. } = *set;
    let any_timer = encoding == Encoding::PerServer;
    let clocks = Clocks { assumption, encoding, election_timeout, any_timer };
    let longest = clocks.longest_lease();
    let smallest = election_timeout == 3 && assumption.bound() == 1;

    let slice = Slice {
        name: within,
        about: "the longest lease that is safe",
        lease: Some(longest),
        clocks: Some(clocks),
        led: true,
        crashes: 1,
        pending: 0,
        commands: 1,
        network: NetworkModel::Pull { parked: 1 },
        late_votes: false,
        deep: encoding == Encoding::PerServer && !smallest,
        ..BASE
    };

    let past = Slice {
        name: past,
        about: "a lease that is one tick too long: the leader still reads by it when another one leads",
        lease: Some(longest + 1),
        declared: Declared::Violated(Claim::LeaseExclusive),
        ..slice
    };
    [slice, past]
}
