//! The commands that a result tells the user to run next.

use std::fmt::{self, Display, Formatter};

use super::bounds::changed_bounds;
use super::{DEFAULT_SEED, Outcome};
use crate::{Bug, SCENARIOS, Scenario, WALKS, family_of, is_built_in, symbolic_defaults};

pub(super) const PROGRAM: Program = Program::Actors;

/// Displays the words that start a program: through Cargo in a clone, or else by its installed name.
#[derive(Clone, Copy)]
pub enum Program {
    /// `quorate-actors`
    Actors,
    /// `phantom-leader`
    Phantom,
    /// `quorate-model`, the larger checker.
    Checker,
}

impl Display for Program {
    fn fmt(&self, f: &mut Formatter) -> fmt::Result {
        let (name, in_clone) = match self {
            Program::Actors => ("quorate-actors", "cargo run -p quorate-actors --"),
            Program::Phantom => {
                ("phantom-leader", "cargo run -p quorate-actors --bin phantom-leader --")
            }
            Program::Checker => ("quorate-model", "cargo run --release -p quorate-model --"),
        };
        f.write_str(if is_installed() { name } else { in_clone })
    }
}

/// Whether one of this crate's programs runs outside Cargo's folder, where `build` would be beside it.
fn is_installed() -> bool {
    let Ok(path) = std::env::current_exe() else { return false };
    let is_ours =
        path.file_stem().is_some_and(|it| it == "quorate-actors" || it == "phantom-leader");
    is_ours && !path.with_file_name("build").is_dir()
}

/// Whether the program can repeat this search. It knows no scenario and no code of another crate.
pub(super) fn can_repeat(outcome: &Outcome) -> bool {
    has_arguments(&outcome.scenario)
        && outcome.verdicts.iter().all(|(name, _)| is_built_in(name))
        && !outcome.run.as_ref().is_some_and(|run| run.is_from_another_crate)
}

/// Whether a name and some flags give a scenario with the same runs.
pub(super) fn has_arguments(scenario: &Scenario) -> bool {
    let Some(usual) = Scenario::named(scenario.name) else { return false };

    let Scenario { max_term, in_flight, crashes, steps, witnesses, is_monitored, .. } = *scenario;
    let with_flags =
        Scenario { max_term, in_flight, crashes, steps, witnesses, is_monitored, ..usual };

    with_flags == *scenario && usual.is_sampled() == scenario.is_sampled()
}

/// A property's name as one word of a shell.
pub(super) fn quoted(name: &str) -> String {
    let is_plain = !name.is_empty() && name.chars().all(|it| it.is_alphanumeric() || it == '_');
    if is_plain { name.to_owned() } else { format!("'{}'", name.replace('\'', r"'\''")) }
}

/// The arguments that search this scenario again, with its bounds.
pub(super) fn arguments(scenario: &Scenario, bug: Bug, seed: u64) -> String {
    let mut words = vec![scenario.name.to_owned()];
    words.extend(name_of(bug));
    words.extend(changed_bounds(scenario));
    if seed != DEFAULT_SEED && scenario.is_sampled() {
        words.push(format!("--seed {seed}"));
    }
    words.join(" ")
}

/// The command that looks for the harm of a step which the monitor has rejected in this scenario.
/// `is_searched` says that the scenario itself is known to have none.
pub(super) fn command_for_harm(
    scenario: &Scenario,
    bug: Bug,
    seed: u64,
    is_searched: bool,
) -> String {
    let is_default = [&SCENARIOS[..], &symbolic_defaults(), &WALKS]
        .concat()
        .iter()
        .any(|it| it.name == scenario.name);
    let is_unchanged = changed_bounds(scenario).is_empty() && seed == DEFAULT_SEED;

    // The default check has no lost snapshot and no durable store, so this family takes its place.
    let has_repairs = scenario.has_stores || scenario.loses_snapshots || scenario.shares_snapshots;
    let family = family_of(scenario.name).filter(|_| has_repairs);
    let has_wider_check = is_default || family.is_some();

    // The harm often lies in another scenario than the first wrong step.
    let mut words = vec![PROGRAM.to_string()];
    if is_searched || (has_wider_check && is_unchanged) {
        words.extend(family.map(str::to_owned));
        words.extend(name_of(bug));
    } else {
        words.push(arguments(scenario, bug, seed));
    }

    words.push("--no-refines".to_owned());
    words.join(" ")
}

fn name_of(bug: Bug) -> Option<String> {
    if bug == Bug::None { None } else { Some(format!("{bug:?}")) }
}
