//! Lists the scenarios of both symbolic searches: on any network, and with a message on each link.

use std::sync::LazyLock;

use super::changes::{name_of, with_each_change};
use super::{any_network, everything};
use crate::Scenario;

static FAMILIES: LazyLock<Vec<(&str, Vec<Scenario>)>> = LazyLock::new(|| {
    let alone = |only: &Scenario| (only.name, vec![*only]);

    let mut all = vec![family("any-network", any_network::CHANGE)];
    all.extend(any_network::FURTHER.iter().map(alone));
    all.push(family("everything", everything::EVERYTHING));
    all.push(family("everything-lease", everything::LEASE));
    all.push(alone(&everything::FIVE));
    all.extend(everything::FURTHER.iter().map(alone));
    all
});

/// The scenarios on any network that the program searches by default, after
/// [`SCENARIOS`](super::SCENARIOS). The largest come first, so that the others can run beside them.
pub fn symbolic_defaults() -> [Scenario; 4] {
    ["any-network-third", "any-network-lease-change", "any-network-012-to-0", "any-network-lease"]
        .map(|name| Scenario::named(name).expect("a family has this scenario"))
}

/// The name and the scenarios of each family of the symbolic searches. Only `any-network`, `everything`
/// and `everything-lease` have more than one scenario.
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
