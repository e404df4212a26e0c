//! What the actor model, `quorate-actors`, has found. `model/actors.json` is the output of its `--json`.

use std::collections::BTreeMap;

use quorate_spec::property::Claim;
use quorate_testbed::rules::mutants::claim_of_actor_property;
use quorate_testbed::server::narrate::{counted, joined};
use serde::Deserialize;

const PROGRAM: &str = "cargo run -p quorate-actors --";

/// Each property of the actor model, with a bug that breaks it.
const BUGS: [(&str, &str); 7] = [
    ("ElectionSafety", "NoJointConsensus"),
    ("QuorumIntersection", "NoJointConsensus"),
    ("LeaseExclusive", "LongLease"),
    ("NonDisruption", "NoPreVote"),
    ("NoStaleRead", "LongLease"),
    ("StateMachineSafety", "NoJointConsensus"),
    ("NoFatalError", "NoJointConsensus"),
];

/// The result of the actor model's default command.
#[derive(Deserialize)]
pub struct ActorResults {
    scenarios: Vec<Scenario>,
    #[serde(default)]
    walks: Vec<RandomWalks>,
}

#[derive(Deserialize)]
struct Scenario {
    name: String,
    states: u64,
    properties: BTreeMap<String, String>,
}

#[derive(Deserialize)]
struct RandomWalks {
    walks: u64,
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
        let walks: u64 = self.walks.iter().map(|it| it.walks).sum();
        if walks > 0 {
            text += &format!(" The model also takes {} random walks, as a sample.", grouped(walks));
        }
        text
    }

    /// The command that checks this property, and the one that breaks it.
    #[must_use]
    pub fn commands(property: &str) -> Vec<String> {
        let bugs = BUGS.iter().filter(|(name, _)| *name == property);
        let breaks = bugs.map(|(_, bug)| format!("{PROGRAM} {bug} {property}"));
        [format!("{PROGRAM} {property}")].into_iter().chain(breaks).collect()
    }
}
