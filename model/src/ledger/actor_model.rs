//! What the actor model, `quorate-actors`, has found. `model/actors.json` is the output of its `--json`.

use std::collections::BTreeMap;

use quorate_spec::property::Claim;
use quorate_testbed::rules::mutants::claim_of_actor_property;
use quorate_testbed::server::narrate::{counted, grouped, joined};
use serde::Deserialize;

const PROGRAM: &str = "cargo run -p quorate-actors --";

/// Each property of the actor model, with a bug that breaks it.
const BUGS: [(&str, &str); 9] = [
    ("ElectionSafety", "VotesTwice"),
    ("QuorumIntersection", "NoJointConsensus"),
    ("LeaseExclusive", "LongLease"),
    ("NonDisruption", "NoPreVote"),
    ("NoStaleRead", "LongLease"),
    ("CommitSurvives", "IgnoresLogs"),
    ("StateMachineSafety", "IgnoresLogs"),
    ("NoFatalError", "IgnoresLogs"),
    ("Refines", "VotesTwice"),
];

/// The result of the actor model's default command.
#[derive(Deserialize)]
pub struct ActorResults {
    pub(super) scenarios: Vec<Scenario>,
    #[serde(default)]
    walks: Vec<RandomWalks>,
}

#[derive(Deserialize)]
pub(super) struct Scenario {
    pub(super) name: String,
    #[serde(default)]
    pub(super) bounds: String,
    pub(super) states: u64,
    /// Only the symbolic searches write this.
    states_as_text: Option<String>,
    pub(super) properties: BTreeMap<String, String>,
}

#[derive(Deserialize)]
struct RandomWalks {
    steps: u64,
    #[serde(default)]
    properties: BTreeMap<String, String>,
}

impl RandomWalks {
    fn samples(&self, property: &str) -> bool {
        self.properties.get(property).is_some_and(|verdict| verdict == "sampled")
    }
}

impl ActorResults {
    /// The result as it was when this program was built.
    #[must_use]
    pub fn built_in() -> ActorResults {
        serde_json::from_str(include_str!("../../actors.json")).expect("a test reads the file")
    }

    /// The property that this name asks for, if the actor model has it. LinearizableRead asks for NoStaleRead.
    #[must_use]
    pub fn property(&self, asked: &str) -> Option<&'static str> {
        let is_asked = |name: &&str| {
            let same = claim_of_actor_property(name).filter(|it| *it == Claim::LinearizableRead);
            name.eq_ignore_ascii_case(asked) || same.is_some_and(|claim| claim.name() == asked)
        };
        let is_checked =
            |name: &&str| self.scenarios.iter().any(|it| it.properties.contains_key(*name));
        BUGS.iter().map(|(name, _)| *name).filter(is_asked).find(is_checked)
    }

    /// The verdicts on this property, in sentences. `grouped` writes a large number.
    #[must_use]
    pub fn sentences(&self, property: &str, grouped: fn(u64) -> String) -> String {
        let with = |verdict: &str| {
            let has = |it: &&Scenario| it.properties.get(property).is_some_and(|it| it == verdict);
            Vec::from_iter(self.scenarios.iter().filter(has))
        };
        let named = |scenarios: &[&Scenario]| {
            let names = joined(scenarios.iter().map(|it| &it.name), ", ");
            format!("{} ({names})", counted(scenarios.len(), "scenario"))
        };
        let violated = with("VIOLATED");
        if !violated.is_empty() {
            return format!("In the actor model, {property} is violated in {}.", named(&violated));
        }
        let holding = with("holds");
        let states = grouped(holding.iter().map(|it| it.states).sum());
        let mut text = match holding.len() {
            0 => format!("In the actor model, no exhausted scenario puts {property} at stake."),
            _ => format!(
                "In the actor model, {property} holds in {}, with {states} states.",
                named(&holding)
            ),
        };

        let sampled = self.walks.iter().filter(|it| it.samples(property));
        let steps: u64 = sampled.map(|it| it.steps).sum();
        if steps > 0 {
            text += &format!(" Random walks also sample it, in {} steps.", grouped(steps));
        }
        text
    }

    /// In how many scenarios this property holds, and within which bounds.
    pub(super) fn with_bounds(&self, property: &str) -> String {
        let has = |all: &BTreeMap<String, String>, verdict: &str| {
            all.get(property).is_some_and(|it| it == verdict)
        };
        let holding = self.holding(property, false);
        if holding.is_empty() || self.scenarios.iter().any(|it| has(&it.properties, "VIOLATED")) {
            return self.sentences(property, grouped);
        }
        let scenarios = counted(holding.len(), "scenario");
        let states = grouped(holding.iter().map(|it| it.states).sum());
        let [servers, terms, messages] = widest(holding.iter().map(|it| &*it.bounds));
        format!(
            "It holds in {scenarios}, with {states} states. Widest bounds: {servers}, {terms} and {messages} in flight."
        )
    }

    /// How much of the searches on any network the default check repeats for this property.
    pub(super) fn symbolic(&self, property: &str) -> String {
        let holding = self.holding(property, true);
        if holding.is_empty() {
            return "No search of the default check puts it at stake.".to_owned();
        }

        format!(
            "Of this, the default check repeats {} combinations of servers.",
            grouped(holding.iter().map(|it| it.states).sum())
        )
    }

    fn holding(&self, property: &str, is_symbolic: bool) -> Vec<&Scenario> {
        let of_kind = self.scenarios.iter().filter(|it| it.states_as_text.is_some() == is_symbolic);
        of_kind.filter(|it| it.properties.get(property).is_some_and(|it| it == "holds")).collect()
    }

    /// The command that checks this property, and the one that breaks it.
    #[must_use]
    pub fn commands(property: &str) -> Vec<String> {
        [format!("{PROGRAM} {property}")].into_iter().chain(Self::breaking(property)).collect()
    }

    /// The commands that break this property with a planted bug.
    pub(super) fn breaking(property: &str) -> impl Iterator<Item = String> {
        let bugs = BUGS.iter().filter(move |(name, _)| *name == property);
        bugs.map(move |(_, bug)| format!("{PROGRAM} {bug} {property}"))
    }
}

/// The most servers, terms and messages that these bounds allow. The record has them only as sentences.
fn widest<'a>(bounds: impl Iterator<Item = &'a str>) -> [String; 3] {
    let words = bounds.flat_map(|text| text.split(|it: char| !it.is_ascii_alphanumeric()));
    let words = Vec::from_iter(words.filter(|word| !word.is_empty()));
    let last_id =
        words.iter().filter_map(|word| word.strip_prefix('n')?.parse::<usize>().ok()).max();
    let servers = last_id.expect("the bounds name the servers, from n0 on") + 1;
    let most = |unit: &str| {
        let pairs = words.windows(2).filter(|pair| pair[1].starts_with(unit));
        let number = pairs.filter_map(|pair| pair[0].parse::<usize>().ok()).max();
        counted(number.expect("the bounds limit the terms and the messages"), unit)
    };
    [counted(servers, "server"), most("term"), most("message")]
}
