//! The bounds of several searches together, as the range of each bound. `-v` has those of each search.

use super::bounds::limits_of_behaviour;
use super::text::{count, listed, wrapped};
use crate::Scenario;

/// A bound without a limit.
const ANY: u64 = u64::MAX;

/// A bound that every scenario has.
struct Bound {
    /// The noun for 1, and for any other number.
    nouns: [&'static str; 2],
    value: fn(&Scenario) -> u64,
}

const SIZES: [Bound; 3] = [
    Bound { nouns: ["server", "servers"], value: |it| it.servers.ids().count() as u64 },
    Bound { nouns: ["term", "terms"], value: |it| it.max_term.0 },
    Bound {
        nouns: ["message in flight", "messages in flight"],
        value: |it| if it.is_any_network { ANY } else { it.in_flight as u64 },
    },
];

const EVENTS: [Bound; 4] = [
    Bound { nouns: ["crash", "crashes"], value: most_crashes },
    Bound { nouns: ["command", "commands"], value: |it| it.commands.map_or(ANY, u64::from) },
    Bound {
        nouns: ["read by Read-Index", "reads by Read-Index"],
        value: |it| it.reads.map_or(ANY, u64::from),
    },
    Bound {
        nouns: ["change of voters", "changes of voters"],
        value: |it| u64::from(it.requests_for_any_voters).max(it.new_voters.is_some().into()),
    },
];

/// A server loses its disk at most once.
fn most_crashes(scenario: &Scenario) -> u64 {
    let possible = if scenario.loses_disks { scenario.servers.ids().count() as u64 } else { ANY };
    scenario.crashes.map_or(ANY, u64::from).min(possible)
}

/// One paragraph on the searches of these scenarios.
pub(super) fn bounds_of_searches(scenarios: &[Scenario]) -> String {
    let sizes = listed(&SIZES.map(|bound| range(&bound, scenarios)));
    let events = listed(&EVENTS.map(|bound| most(&bound, scenarios)));

    let mut sentences = vec![match scenarios {
        [only] => format!(
            "The search visits every state of the scenario `{}`. It has {sizes}.",
            only.name
        ),
        _ => format!(
            "The searches visit every state of {} scenarios. A scenario has {sizes}.",
            scenarios.len()
        ),
    }];
    sentences.push(match scenarios {
        [_] => format!("It allows {events}."),
        _ => format!("Between them, the scenarios allow {events}."),
    });

    if !scenarios.iter().any(|scenario| has_all_largest_bounds(scenario, scenarios)) {
        sentences.push("No scenario has all of the largest bounds.".to_owned());
    }
    sentences.extend(features(scenarios));
    sentences.push("A step that exceeds a bound is left out. -v prints all bounds.".to_owned());

    wrapped(&sentences.join(" "), "")
}

/// Such as "2 to 5 servers".
fn range(bound: &Bound, scenarios: &[Scenario]) -> String {
    // A further sentence names the scenarios without this bound, unless no other has it.
    let bounded = Vec::from_iter(scenarios.iter().copied().filter(|it| (bound.value)(it) != ANY));
    let scenarios = if bounded.is_empty() { scenarios } else { &bounded };
    let least = scenarios.iter().map(bound.value).min().unwrap_or(0);

    match largest(bound, scenarios) - least {
        0 => most(bound, scenarios),
        1 => format!("{least} or {}", most(bound, scenarios)),
        _ => format!("{least} to {}", most(bound, scenarios)),
    }
}

/// Such as "5 servers".
fn most(bound: &Bound, scenarios: &[Scenario]) -> String {
    let [singular, plural] = bound.nouns;

    match largest(bound, scenarios) {
        0 => format!("no {singular}"),
        1 => format!("1 {singular}"),
        ANY => format!("any number of {plural}"),
        number => format!("{number} {plural}"),
    }
}

fn largest(bound: &Bound, scenarios: &[Scenario]) -> u64 {
    scenarios.iter().map(bound.value).max().unwrap_or(0)
}

fn has_all_largest_bounds(scenario: &Scenario, all: &[Scenario]) -> bool {
    SIZES.iter().chain(&EVENTS).all(|bound| (bound.value)(scenario) == largest(bound, all))
}

/// What only some scenarios have, and how many of them have it.
fn features(scenarios: &[Scenario]) -> Vec<String> {
    let places = |has: fn(&Scenario) -> bool| match scenarios.iter().filter(|it| has(it)).count() {
        0 => None,
        _ if scenarios.len() == 1 => Some(String::new()),
        number => Some(format!(" in {}", count(number as u64, "scenario"))),
    };

    let unbounded = places(|it| it.is_any_network);
    let waiting =
        scenarios.iter().filter(|it| it.is_any_network).filter_map(Scenario::message_bound);
    let links = places(Scenario::bounds_links);
    let disks = places(|it| it.has_slow_disks);
    let snapshots = places(|it| it.has_snapshots && !it.loses_snapshots);
    let stores = places(|it| it.has_stores);
    let losses = places(|it| it.loses_snapshots);
    let copies = places(|it| it.shares_snapshots);
    let clocks = places(|it| it.ticks > 0);
    let notices = places(|it| it.has_room_for_notices);
    let limits = places(|it| !limits_of_behaviour(it).is_empty());

    let sentences = [
        unbounded.map(|places| {
            format!("The network has no bound{places}, and only servers count as states there.")
        }),
        waiting.max().map(|most| {
            format!(
                "But at most {} may wait for a slow disk's write.",
                count(most as u64, "message")
            )
        }),
        links.map(|places| format!("The bound on messages counts for each link{places}.")),
        disks.map(|places| format!("Disks are slow{places}.")),
        snapshots.map(|places| format!("Servers take snapshots{places}.")),
        stores.map(|places| format!("State machines have durable stores{places}.")),
        losses.map(|places| format!("Leaders take snapshots that a crash destroys{places}.")),
        copies.map(|places| format!("Servers send copies of snapshots{places}.")),
        clocks.map(|places| {
            format!("Clocks run{places}, and stop early, which can limit the terms.")
        }),
        notices.map(|places| format!("Notices of removal have extra room{places}.")),
        limits.map(|places| {
            format!("Further limits apply{places}, for example on campaigns or on lost messages.")
        }),
    ];
    sentences.into_iter().flatten().collect()
}
