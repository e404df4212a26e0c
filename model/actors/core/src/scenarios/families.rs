//! The families of scenarios. Each lets every change of voters in a small cluster meet one feature.
//!
//! `changes.rs` lists the changes. `results/families.rs` of `quorate-actors` puts the bounds of each row into words.

use std::sync::LazyLock;

use quorate_spec::{Duration, Term};

use super::changes::{name_of, with_each_change};
use super::{COARSE, PLAIN, group};
use crate::Scenario;
use Size::{Large, UpTo};

/// The bounds of each scenario, unless its row says otherwise. Any server may campaign, but only one
/// at a time. Only the first leader sends entries, and no message is lost.
const BASE: Scenario = Scenario {
    witnesses: &["ChangeCompleted"],
    led: true,
    max_term: Term(2),
    in_flight: 1,
    has_room_for_notices: true,
    max_candidates: Some(1),
    max_pre_candidates: Some(1),
    last_sending_term: Some(Term(1)),
    is_lossy: false,
    ..PLAIN
};

/// There is no election, so this is no evidence for ElectionSafety.
const ONE_TERM: Scenario = Scenario { max_term: Term(1), may_campaign: Some(group(&[0])), ..BASE };

/// The leader of the second term sends entries too.
const BOTH_SEND: Scenario = Scenario { last_sending_term: Some(Term(2)), ..BASE };

/// Two candidates can ask one voter for its vote. With one campaign at a time, that is rare.
const DUEL: Scenario = Scenario { max_candidates: Some(2), ..BASE };

/// The clocks stop after one election timeout. Under leases, a notice makes room for a second message.
const LEASE: Scenario =
    Scenario { params: COARSE, tick: Duration(2), ticks: 3, has_room_for_notices: false, ..BASE };

/// One crash destroys a snapshot.
const DAMAGE: Scenario =
    Scenario { has_snapshots: true, crashes: Some(1), loses_snapshots: true, ..BASE };

/// The server that has lost its snapshot asks its peers for a copy. There is no election.
const REPAIR: Scenario = Scenario {
    shares_snapshots: true,
    max_term: Term(1),
    may_campaign: Some(group(&[0])),
    ..DAMAGE
};

/// Each family's name, its numbers of servers, and its bounds.
const TABLE: &[(&str, Size, Scenario)] = &[
    ("change-plain", UpTo(5), ONE_TERM),
    ("change-rivals", UpTo(3), Scenario { max_candidates: Some(2), ..BOTH_SEND }),
    ("change-twice", UpTo(3), Scenario { requests_for_any_voters: 2, ..ONE_TERM }),
    ("change-handover", UpTo(3), Scenario { has_transfers: true, ..BASE }),
    ("change-crash", UpTo(3), Scenario { crashes: Some(1), ..BASE }),
    ("change-command", UpTo(3), Scenario { commands: Some(1), ..BASE }),
    ("change-read", UpTo(3), Scenario { reads: Some(1), ..BASE }),
    ("change-lease", UpTo(3), LEASE),
    ("change-snapshot", UpTo(3), Scenario { has_snapshots: true, ..BASE }),
    ("change-duel-handover", UpTo(3), Scenario { has_transfers: true, ..DUEL }),
    ("change-duel-crash", UpTo(3), Scenario { crashes: Some(1), ..DUEL }),
    ("change-duel-lease", UpTo(3), Scenario { max_candidates: DUEL.max_candidates, ..LEASE }),
    ("change-store", UpTo(3), Scenario { crashes: Some(1), has_stores: true, ..BOTH_SEND }),
    ("change-damage", UpTo(3), REPAIR),
    // `cargo test` searches only the families above.
    ("change-duel", UpTo(4), DUEL),
    ("change-stall", UpTo(3), Scenario { has_slow_disks: true, ..BASE }),
    ("change-loss", UpTo(3), Scenario { is_lossy: true, ..BASE }),
    ("change-overtake", UpTo(3), Scenario { in_flight: 2, ..BASE }),
    ("change-copy", UpTo(3), Scenario { shares_snapshots: true, ..BOTH_SEND }),
    ("change-duel-damage", UpTo(3), Scenario { max_candidates: DUEL.max_candidates, ..DAMAGE }),
    ("change-elect", UpTo(4), BASE),
    ("change-elect-five", Large { from: 5, to: 5 }, BASE),
    (
        "change-elect-twice",
        Large { from: 2, to: 3 },
        Scenario { requests_for_any_voters: 2, ..BOTH_SEND },
    ),
    ("change-duel-five", Large { from: 5, to: 5 }, DUEL),
];

/// How many servers a family has. The old and the new voters count together.
#[derive(Clone, Copy)]
enum Size {
    /// From two servers on. New servers begin with empty disks.
    UpTo(u8),
    /// New servers begin as learners, which saves states. [`every_change`] leaves the family out.
    Large { from: u8, to: u8 },
}

/// A row of the table, with its scenarios.
struct Family {
    name: &'static str,
    is_large: bool,
    scenarios: Vec<Scenario>,
}

static FAMILIES: LazyLock<Vec<Family>> = LazyLock::new(|| {
    TABLE.iter().map(|&(name, size, bounds)| generate(name, size, bounds)).collect()
});

/// The name and the scenarios of each family. Small clusters come first within a family.
pub fn families() -> impl Iterator<Item = (&'static str, &'static [Scenario])> {
    FAMILIES.iter().map(|family| (family.name, &family.scenarios[..]))
}

/// The scenarios of all [`families`] but the large ones. The program calls them `every-change`.
pub fn every_change() -> impl Iterator<Item = Scenario> {
    let small = FAMILIES.iter().filter(|family| !family.is_large);
    small.flat_map(|family| &family.scenarios).copied()
}

/// The family that has a scenario of this name.
pub fn family_of(name: &str) -> Option<&'static str> {
    let mut all = families().chain(super::symbolic_families());
    all.find(|(_, scenarios)| scenarios.iter().any(|it| it.name == name)).map(|(family, _)| family)
}

fn generate(name: &'static str, size: Size, bounds: Scenario) -> Family {
    let (counts, is_large) = match size {
        UpTo(most) => (2..=most, false),
        Large { from, to } => (from..=to, true),
    };

    let mut scenarios = Vec::from_iter(counts.flat_map(|count| with_each_change(bounds, count)));
    for scenario in &mut scenarios {
        // A scenario's name is static. This runs only once.
        scenario.name = format!("{name}-{}", name_of(scenario)).leak();

        if is_large {
            scenario.learners = scenario.servers.without(scenario.voters);
        }
    }
    Family { name, is_large, scenarios }
}
