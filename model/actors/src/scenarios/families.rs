//! The families of scenarios. Each lets every change of voters in a small cluster meet one feature.
//!
//! `changes.rs` lists the changes. `results/families.rs` puts the bounds of each row into words.

use std::sync::LazyLock;

use quorate_spec::{Duration, Term};

use super::changes::{name_of, with_each_change};
use super::{COARSE, PLAIN, group};
use crate::added_inputs::AddedInputs;
use crate::{Group, Scenario};
use Size::{Large, UpTo};

/// The bounds of each scenario, unless its row says otherwise. Any server may campaign, but only one
/// at a time. Only the first leader sends entries, and no message is lost.
const BASE: Scenario = Scenario {
    witnesses: &["ChangeCompleted"],
    led: true,
    max_term: Term(2),
    in_flight: 1,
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

/// The clocks stop after one election timeout.
const LEASE: Scenario = Scenario { params: COARSE, tick: Duration(2), ticks: 3, ..BASE };

/// In place of one fixed change, an operator asks for any voters, until leaders have accepted twice.
const ANY_TWICE: Option<Group> = Some(Group::ANY_TWICE);

/// Each family's name, its numbers of servers, and its bounds.
const TABLE: &[(&str, Size, Scenario)] = &[
    ("change-plain", UpTo(5), ONE_TERM),
    ("change-rivals", UpTo(3), Scenario { max_candidates: Some(2), ..BOTH_SEND }),
    ("change-twice", UpTo(3), Scenario { new_voters: ANY_TWICE, ..ONE_TERM }),
    ("change-handover", UpTo(3), Scenario { has_transfers: true, ..BASE }),
    ("change-crash", UpTo(3), Scenario { crashes: Some(1), ..BASE }),
    ("change-command", UpTo(3), Scenario { commands: Some(1), ..BASE }),
    ("change-read", UpTo(3), Scenario { reads: Some(1), ..BASE }),
    ("change-lease", UpTo(3), LEASE),
    ("change-snapshot", UpTo(3), Scenario { has_snapshots: true, ..BASE }),
    ("change-duel-handover", UpTo(3), Scenario { has_transfers: true, ..DUEL }),
    ("change-duel-crash", UpTo(3), Scenario { crashes: Some(1), ..DUEL }),
    ("change-duel-lease", UpTo(3), Scenario { max_candidates: DUEL.max_candidates, ..LEASE }),
    ("change-store", UpTo(3), Scenario { crashes: Some(1), ..BOTH_SEND }),
    ("change-damage", UpTo(3), Scenario { has_snapshots: true, crashes: Some(1), ..ONE_TERM }),
    // `cargo test` searches only the families above.
    ("change-duel", UpTo(4), DUEL),
    ("change-stall", UpTo(3), Scenario { has_slow_disks: true, ..BASE }),
    ("change-loss", UpTo(3), Scenario { is_lossy: true, ..BASE }),
    ("change-overtake", UpTo(3), Scenario { in_flight: 2, ..BASE }),
    ("change-copy", UpTo(3), BOTH_SEND),
    ("change-duel-damage", UpTo(3), Scenario { has_snapshots: true, crashes: Some(1), ..DUEL }),
    ("change-elect", UpTo(4), BASE),
    ("change-elect-five", Large { from: 5, to: 5 }, BASE),
    (
        "change-elect-twice",
        Large { from: 2, to: 3 },
        Scenario { new_voters: ANY_TWICE, ..BOTH_SEND },
    ),
    ("change-duel-five", Large { from: 5, to: 5 }, DUEL),
];

/// The families whose servers also get the inputs of `added_inputs.rs`.
const ADDED_INPUTS: &[(&str, AddedInputs)] = &[
    ("change-store", AddedInputs { has_stores: true, ..AddedInputs::NONE }),
    (
        "change-damage",
        AddedInputs { loses_snapshots: true, shares_snapshots: true, ..AddedInputs::NONE },
    ),
    ("change-copy", AddedInputs { shares_snapshots: true, ..AddedInputs::NONE }),
    ("change-duel-damage", AddedInputs { loses_snapshots: true, ..AddedInputs::NONE }),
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
///
/// Keep the name of such a scenario when you change its bounds. Under another name, it has no
/// further room for notices of removal, so it may never complete its change. It also loses its
/// durable stores, lost snapshots and copies of snapshots, for which [`Scenario`] has no field.
pub fn families() -> impl Iterator<Item = (&'static str, &'static [Scenario])> {
    FAMILIES.iter().map(|family| (family.name, &family.scenarios[..]))
}

/// The scenarios of all [`families`] but the large ones. The program calls them `every-change`.
pub fn every_change() -> impl Iterator<Item = Scenario> {
    let small = FAMILIES.iter().filter(|family| !family.is_large);
    small.flat_map(|family| &family.scenarios).copied()
}

/// The generated scenario of this name.
pub(crate) fn generated(name: &str) -> Option<&'static Scenario> {
    // A search asks this in most states, so other scenarios get their answer at once.
    if !name.starts_with("change-") {
        return None;
    }

    let likely = FAMILIES.iter().filter(|family| name.starts_with(family.name));
    likely.flat_map(|family| &family.scenarios).find(|scenario| scenario.name == name)
}

/// The added inputs of the scenario of this name.
pub(crate) fn added_inputs_of(name: &str) -> AddedInputs {
    row_of_added_inputs(name).map_or(AddedInputs::NONE, |(_, added)| *added)
}

/// The family of the scenario of this name, if that family has added inputs.
pub(crate) fn family_with_added_inputs(name: &str) -> Option<&'static str> {
    row_of_added_inputs(name).map(|(family, _)| *family)
}

fn row_of_added_inputs(name: &str) -> Option<&'static (&'static str, AddedInputs)> {
    let is_in = |family: &str| {
        // The numbers of the first voters follow the family's name, and n0 is among them.
        let rest = name.strip_prefix(family);
        rest.is_some_and(|rest| rest.starts_with("-0")) && generated(name).is_some()
    };

    ADDED_INPUTS.iter().find(|(family, _)| is_in(family))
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
