//! The text of `--help`, and the advice for a word that the program does not know.

use quorate_actors::results::{Program, wrapped};
use quorate_actors::{
    BUGS, Bug, DEEP, LARGE, SCENARIOS, Scenario, WALKS, every_change, families, model,
    symbolic_defaults, symbolic_families,
};

use crate::options::{Flag, OPTIONS};

const USAGE: &str = "\
Usage: quorate-actors [SCENARIO]... [BUG] [PROPERTY] [OPTION]...
       quorate-actors explore [SCENARIO]... [BUG] [PROPERTY] [OPTION]...
       quorate-actors --version

Checks every property in the default scenarios and random walks, and stops at
the first counterexample.
With a PROPERTY, it stops only at that property's counterexample or example.
With a BUG, the default scenario is one that catches it.
For the property Refines, a monitor compares each step with the proof. Another
PROPERTY turns the monitor off. So does a BUG, unless you name Refines.
`explore` serves the run in Stateright's Explorer, if the search finds one.
Otherwise, unless the check fails, it serves a scenario from its start.

A family can stand for a SCENARIO. It has each change of voters within its
bounds, and -v lists its scenarios. every-change is all but the large families.";

const EXIT_CODES: &str = "\
Exit codes: 0 passed, 1 a violation, a missing witness or an untested PROPERTY,
2 an error, 3 incomplete: stopped at a limit, or at the example of a witness.
After Ctrl-C, a check reports how far it came, and then ends by that signal.";

const NAMES_OF_CHANGES: &str = "--help lists the families, and a family's -v lists its scenarios. \
In a name such as change-duel-012-to-013, n0 leads. Then come the servers that stay, leave and join.";

/// The name for all families but the large ones.
pub(crate) const EVERY_CHANGE: &str = "every-change";

/// The names that the larger checker, `quorate-model`, has for the same things.
pub(crate) const ALIASES: [(&str, &str); 6] = [
    ("ChangesInOneStep", "NoJointConsensus"),
    ("LeaseOneTickLonger", "LongLease"),
    ("PromiseLostAtRestart", "ForgetsPromise"),
    ("VotesForEveryone", "VotesTwice"),
    ("PersistsTermWithoutVote", "ForgetsVote"),
    ("LinearizableRead", "NoStaleRead"),
];

pub(crate) fn help() -> String {
    let listed = [&SCENARIOS[..], &WALKS, &LARGE].concat();
    let further = Vec::from_iter(Scenario::all().filter(|it| !listed.contains(it)));

    let (small, large): (Vec<_>, Vec<_>) =
        families().partition(|(_, scenarios)| every_change().any(|it| it == scenarios[0]));

    let lists = [
        format!("Default scenarios: {} {}", names(&SCENARIOS), names(&symbolic_defaults())),
        format!("Default random walks: {}", names(&WALKS)),
        format!("Scenarios of --deep: {}", names(DEEP)),
        format!("Further scenarios: {}", names(&further)),
        format!("Large scenarios: {}", names(&LARGE)),
        format!("Families of {EVERY_CHANGE}: {}", family_names(&small)),
        format!("Large families: {}", family_names(&large)),
        format!("Symbolic searches: {}", family_names(&Vec::from_iter(symbolic_families()))),
        format!("Bugs: {}", bugs().join(" ")),
        format!("Properties and witnesses: {}", properties().join(" ")),
    ];
    let lists = lists.map(|list| wrapped(&list, "  ")).join("\n");
    let options = Vec::from_iter(OPTIONS.iter().map(line_of)).join("\n");

    [USAGE, &options, EXIT_CODES, &lists, &other_clusters()].join("\n\n")
}

fn line_of(flag: &Flag) -> String {
    let usage = format!("{} {}", flag.names.join(", "), flag.value.unwrap_or_default());
    format!("  {usage:21} {}", flag.about)
}

/// The error for this word, with the nearest known one.
pub(crate) fn unknown(word: &str) -> String {
    let error = format!("{word:?} is not a scenario, a bug, a property or an option.");

    // These names are so alike that the nearest one would mostly be another change.
    if word.starts_with("change-")
        || word.starts_with("any-network-0")
        || word.starts_with("everything-0")
        || word.starts_with("everything-lease-")
    {
        return wrapped(&format!("{error} {NAMES_OF_CHANGES}"), "");
    }

    let mut known = bugs();
    known.extend(properties().into_iter().map(str::to_owned));
    known.extend(ALIASES.map(|(alias, _)| alias.to_owned()));
    known.extend(OPTIONS.iter().flat_map(|flag| flag.names).map(|name| name.to_string()));
    known.extend(["explore", "--help", "--version"].map(str::to_owned));

    // Flags of the larger checker, such as --commands, look like the names of scenarios.
    if !word.starts_with('-') {
        known.extend(Scenario::all().map(|it| it.name.to_owned()));
        known.push(EVERY_CHANGE.to_owned());
        known.extend(symbolic_families().map(|(name, _)| name.to_owned()));
    }

    // The dashes of an option make it no more like another.
    let most_changes = word.trim_start_matches('-').len().div_ceil(3);
    let distance = |name: &str| strsim::levenshtein(&word.to_lowercase(), &name.to_lowercase());
    let ranked = known.into_iter().map(|name| (distance(&name), name));
    let nearest = ranked.min().filter(|(distance, _)| *distance <= most_changes);

    match nearest {
        Some((_, nearest)) => wrapped(&format!("{error} Did you mean {nearest}?"), ""),
        None => {
            let advice = "--help lists them. quorate-model has more bounds, mutants and claims.";
            format!("{}\n{}", wrapped(&format!("{error} {advice}"), ""), other_clusters())
        }
    }
}

/// The names of all properties and witnesses.
pub(crate) fn properties() -> Vec<&'static str> {
    model(SCENARIOS[0], Bug::None).properties.iter().map(|property| property.name).collect()
}

fn bugs() -> Vec<String> {
    let mut names = Vec::from_iter(BUGS.iter().map(|(bug, ..)| format!("{bug:?}")));
    names.dedup();
    names
}

fn names(scenarios: &[Scenario]) -> String {
    Vec::from_iter(scenarios.iter().map(|it| it.name)).join(" ")
}

fn family_names(families: &[(&str, &[Scenario])]) -> String {
    Vec::from_iter(families.iter().map(|(name, _)| *name)).join(" ")
}

fn other_clusters() -> String {
    format!(
        "For other clusters, use the larger checker. For example:\n{} check --voters 4 --terms 1",
        Program::Checker
    )
}
