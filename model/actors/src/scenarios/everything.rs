//! The scenarios of the symbolic search, in which each link holds a message at the same time.

use std::sync::LazyLock;

use quorate_spec::{Duration, Term};

use super::changes::{name_of, with_each_change};
use super::{ANY_NUMBER, COARSE, PLAIN, group};
use crate::Scenario;

/// Messages are lost and repeated. Any server crashes and campaigns, and both leaders send entries.
const EVERYTHING: Scenario = Scenario {
    witnesses: &["ChangeCompleted"],
    led: true,
    max_term: Term(2),
    in_flight: 1,
    is_per_link: true,
    duplicates: true,
    crashes: ANY_NUMBER,
    ..PLAIN
};

/// The clocks stop after one election timeout.
const LEASE: Scenario = Scenario { params: COARSE, tick: Duration(2), ticks: 3, ..EVERYTHING };

/// Three voters become five. There are two rivals, and the second leader sends no entries.
const FIVE: Scenario = Scenario {
    name: "everything-five",
    witnesses: &["RivalInLeadersTerm", "WinnersDisagree", "ElectedWhileJoint", "ChangeCompleted"],
    servers: group(&[0, 1, 2, 3, 4]),
    learners: group(&[3, 4]),
    new_voters: Some(group(&[0, 1, 2, 3, 4])),
    may_campaign: Some(group(&[0, 1])),
    last_sending_term: Some(Term(1)),
    ..EVERYTHING
};

static FAMILIES: LazyLock<[(&str, Vec<Scenario>); 3]> = LazyLock::new(|| {
    [family("everything", EVERYTHING), family("everything-lease", LEASE), (FIVE.name, vec![FIVE])]
});

/// The name and the scenarios of each family of the symbolic search. `everything-five` is the only
/// scenario of its family.
pub fn symbolic_families() -> impl Iterator<Item = (&'static str, &'static [Scenario])> {
    FAMILIES.iter().map(|(name, scenarios)| (*name, &scenarios[..]))
}

/// These bounds with each change among two or three servers.
fn family(name: &'static str, bounds: Scenario) -> (&'static str, Vec<Scenario>) {
    let mut scenarios = Vec::from_iter((2..=3).flat_map(|count| with_each_change(bounds, count)));
    for scenario in &mut scenarios {
        // A scenario's name is static. This runs only once.
        scenario.name = format!("{name}-{}", name_of(scenario)).leak();
    }
    (name, scenarios)
}
