//! Reads the command line.

use quorate_actors::results::wrapped;
use quorate_actors::{BUGS, Bug, LARGE, SCENARIOS, SMALL, Scenario, WALKS, model};

const USAGE: &str = "\
Usage: quorate-actors [SCENARIO]... [BUG] [PROPERTY] [--seed N] [--json]
       quorate-actors explore [SCENARIO]... [BUG] [PROPERTY] [--seed N]
                              [--address HOST:PORT]

Checks every property in the default scenarios and random walks, and stops at
the first counterexample. --seed draws other walks.
With a PROPERTY, it stops only at that property's counterexample or example.
With a BUG, the default scenario is one that catches it.
`explore` serves the run in Stateright's Explorer, if the search finds one.
Without a BUG and a run, it serves the sound model from its start.
Exit codes: 0 passed, 1 a violation or a missing witness, 2 an error,
3 stopped at the example of a witness.";

/// The names that the larger checker, `quorate-model`, has for the same things.
const ALIASES: [(&str, &str); 6] = [
    ("ChangesInOneStep", "NoJointConsensus"),
    ("LeaseOneTickLonger", "LongLease"),
    ("PromiseLostAtRestart", "ForgetsPromise"),
    ("VotesForEveryone", "VotesTwice"),
    ("PersistsTermWithoutVote", "ForgetsVote"),
    ("LinearizableRead", "NoStaleRead"),
];

pub(crate) const DEFAULT_SEED: u64 = 1;

#[derive(Clone)]
pub(crate) struct Request {
    /// The scenarios that the user has named.
    named: Vec<Scenario>,
    pub(crate) bug: Bug,
    pub(crate) property: Option<&'static str>,
    pub(crate) seed: u64,
    pub(crate) explore: bool,
    pub(crate) address: String,
    pub(crate) json: bool,
}

impl Request {
    /// The scenarios to search.
    pub(crate) fn scenarios(&self) -> Vec<Scenario> {
        let rows = || BUGS.iter().filter(|(bug, ..)| *bug == self.bug);
        let breaks_wanted = rows().find(|row| self.property.is_none_or(|it| row.2.contains(&it)));
        match breaks_wanted {
            _ if !self.named.is_empty() => self.named.clone(),
            Some((_, name, _)) => Vec::from_iter(Scenario::named(name)),
            None => SCENARIOS.into_iter().chain(WALKS).collect(),
        }
    }

    /// The scenario that `explore` shows from its start. `remove` has all that the model is about.
    pub(crate) fn scenario_to_open(&self) -> Scenario {
        let default = Scenario::named("remove").expect("the scenario exists");
        self.named.first().copied().unwrap_or(default)
    }
}

pub(crate) fn parse(words: &[String]) -> Result<Request, String> {
    let mut request = Request {
        named: Vec::new(),
        bug: Bug::None,
        property: None,
        seed: DEFAULT_SEED,
        explore: false,
        address: "127.0.0.1:3000".into(),
        json: false,
    };
    let mut has_address = false;
    let mut words = words.iter().map(String::as_str);
    while let Some(word) = words.next() {
        let (option, attached) = word.split_once('=').map_or((word, None), |(a, b)| (a, Some(b)));
        let mut value = || attached.or_else(|| words.next());
        match option {
            "--address" => {
                request.address = value().ok_or("--address needs HOST:PORT.")?.into();
                has_address = true;
            }
            "--seed" => {
                let seed = value().and_then(|it| it.parse().ok());
                request.seed = seed.ok_or("--seed needs a whole number, such as 7.")?;
            }
            _ if word == "explore" => request.explore = true,
            _ if word == "--json" => request.json = true,
            _ => add_name(&mut request, word)?,
        }
    }
    if (request.explore && request.json) || (!request.explore && has_address) {
        return Err("--address needs `explore`, and --json works only without it.".into());
    }
    Ok(request)
}

fn add_name(request: &mut Request, word: &str) -> Result<(), String> {
    let name = ALIASES.iter().find(|(alias, _)| *alias == word).map_or(word, |(_, name)| name);
    let bug = BUGS.iter().map(|(bug, ..)| *bug).find(|bug| format!("{bug:?}") == name);
    let property = properties().into_iter().find(|property| *property == name);
    match (Scenario::named(name), bug, property) {
        (Some(scenario), ..) => request.named.push(scenario),
        (_, Some(bug), _) if request.bug == Bug::None => request.bug = bug,
        (.., Some(_)) if request.property.is_none() => request.property = property,
        (None, None, None) => return Err(unknown(word)),
        _ => return Err("Name at most one bug and one property.".into()),
    }
    Ok(())
}

fn unknown(word: &str) -> String {
    let mut known = bugs();
    known.extend(Scenario::all().map(|it| it.name.to_owned()));
    let aliases = ALIASES.map(|(alias, _)| alias);
    let options = ["explore", "--json", "--seed", "--address", "--help"];
    known.extend(properties().into_iter().chain(aliases).chain(options).map(str::to_owned));
    let ranked = known.into_iter().map(|name| (distance(word, &name), name));
    let advice = match ranked.min().filter(|(distance, _)| *distance <= word.len().div_ceil(3)) {
        Some((_, nearest)) => format!("Did you mean {nearest}?"),
        None => {
            "--help lists them. The larger checker, quorate-model, has more mutants and claims."
                .into()
        }
    };
    wrapped(&format!("{word:?} is not a scenario, a bug, a property or an option. {advice}"), "")
}

/// How many letters must be changed, added or removed. Upper and lower case are the same.
fn distance(a: &str, b: &str) -> usize {
    let mut row = Vec::from_iter(0..=b.len());
    for left in a.bytes() {
        let mut diagonal = row[0];
        row[0] += 1;
        for (index, right) in b.bytes().enumerate() {
            let changed = diagonal + usize::from(!left.eq_ignore_ascii_case(&right));
            diagonal = row[index + 1];
            row[index + 1] = changed.min(diagonal + 1).min(row[index] + 1);
        }
    }
    row[b.len()]
}

pub(crate) fn help() -> String {
    let names =
        |scenarios: &[Scenario]| Vec::from_iter(scenarios.iter().map(|it| it.name)).join(" ");
    let lists = [
        format!("Default scenarios: {}", names(&SCENARIOS)),
        format!("Default random walks: {}", names(&WALKS)),
        format!("Further scenarios: {}", names(&SMALL)),
        format!("Large scenarios: {}", names(&LARGE)),
        format!("Bugs: {}", bugs().join(" ")),
        format!("Properties and witnesses: {}", properties().join(" ")),
    ];
    format!("{USAGE}\n\n{}", lists.map(|list| wrapped(&list, "  ")).join("\n"))
}

fn bugs() -> Vec<String> {
    let mut names = Vec::from_iter(BUGS.iter().map(|(bug, ..)| format!("{bug:?}")));
    names.dedup();
    names
}

fn properties() -> Vec<&'static str> {
    model(SCENARIOS[0], Bug::None).properties.iter().map(|property| property.name).collect()
}
