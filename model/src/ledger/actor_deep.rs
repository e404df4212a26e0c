//! What `quorate-actors --deep` has found. `.ci/long actor-deep` compares `model/actors-deep.json` with it.

use quorate_testbed::server::narrate::{counted, grouped};
use serde::Deserialize;

use super::ActorResults;
use super::actor_model::Scenario;
use super::results::SPECIFICATION;

/// The hash of the actor model and of the monitor, as this program was built with them.
pub const ACTOR_MODEL: &str = env!("QUORATE_ACTORS_HASH");

/// The record of the searches with two messages in flight.
#[derive(Deserialize)]
pub struct DeepActorResults {
    /// The hash of the specification that was searched.
    specification: String,
    /// The hash of the actor model that searched it. A record without one is outdated.
    #[serde(default)]
    model: String,
    scenarios: Vec<DeepSearch>,
}

/// One search, and the default search of the same scenario.
#[derive(Deserialize)]
struct DeepSearch {
    #[serde(flatten)]
    result: Scenario,
    default_bounds: String,
    default_states: u64,
}

impl DeepActorResults {
    /// The record as it was when this program was built.
    #[must_use]
    pub fn built_in() -> DeepActorResults {
        serde_json::from_str(include_str!("../../actors-deep.json")).expect("a test reads the file")
    }

    /// Whether the specification, the actor model or a default search has changed since the record was made.
    #[must_use]
    pub fn is_outdated(&self) -> bool {
        let defaults = ActorResults::built_in().scenarios;
        let is_unchanged = |deep: &DeepSearch| {
            defaults
                .iter()
                .any(|it| it.bounds == deep.default_bounds && it.states == deep.default_states)
        };

        self.specification != SPECIFICATION
            || self.model != ACTOR_MODEL
            || !self.scenarios.iter().all(is_unchanged)
    }

    /// In how many searches this property holds.
    #[must_use]
    pub fn sentences(&self, property: &str) -> String {
        let results = self.scenarios.iter().map(|deep| &deep.result);
        let holds = |it: &&Scenario| it.properties.get(property).is_some_and(|it| it == "holds");
        let holding = Vec::from_iter(results.filter(holds));

        let scenarios = counted(holding.len(), "scenario");
        let states = grouped(holding.iter().map(|it| it.states).sum());

        if holding.is_empty() {
            "No recorded search puts it at stake.".to_owned()
        } else if self.is_outdated() {
            format!(
                "**The record is outdated.** With earlier code, it held in {scenarios}, with {states} states."
            )
        } else {
            format!("It holds in {scenarios}, with {states} states.")
        }
    }
}
