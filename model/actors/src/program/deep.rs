//! What `--deep` leaves out, and how many states its searches had when they were recorded.

use std::num::NonZeroUsize;

use quorate_actors::results::wrapped;
use quorate_actors::{DEEP, SCENARIOS, Scenario, symbolic_defaults};
use serde_json::Value;

/// The default scenarios that `--deep` does not search.
pub(crate) fn left_out() -> impl Iterator<Item = Scenario> {
    let defaults = SCENARIOS.into_iter().chain(symbolic_defaults());
    defaults.filter(|usual| DEEP.iter().all(|deep| deep.name != usual.name))
}

/// One paragraph that names those scenarios.
pub(crate) fn limits() -> String {
    let names = |has_more: bool| {
        let scenarios = left_out().filter(|it| has_more == (it.in_flight > 1 || it.is_any_network));
        Vec::from_iter(scenarios.map(|it| format!("`{}`", it.name))).join(", ")
    };

    let text = format!(
        "--deep leaves out these default scenarios: {}. It also leaves out those that have 2 \
         or more messages in flight by default: {}.",
        names(false),
        names(true)
    );
    wrapped(&text, "")
}

/// The count of a search with exactly these bounds. Only the progress line reads it.
pub(crate) fn recorded_states(scenario: &Scenario) -> Option<NonZeroUsize> {
    // A check of families asks for hundreds of scenarios, and reading the record takes time.
    DEEP.iter().find(|it| it.name == scenario.name)?;

    let record: Value = serde_json::from_str(include_str!("../../deep.json")).ok()?;
    let bounds = scenario.to_string();

    let search = record["scenarios"].as_array()?.iter().find(|it| it["bounds"] == bounds)?;
    NonZeroUsize::new(search["states"].as_u64()? as usize)
}
