//! Reads a saved run, and takes its steps again.

use std::error::Error;
use std::fmt::{self, Display, Formatter};

use quorate_spec::Term;
use serde_json::Value;
use stateright::Model;

use super::actions::saved_action;
use super::{MARK, VERSION};
use crate::results::report::told;
use crate::search::{Run, decides};
use crate::{Action, BUGS, Bug, RaftModel, Scenario, State, model_for, next_within_bounds};

/// A run from a file, as the present model takes it.
pub struct SavedActorRun {
    /// The scenario, with the bounds that the run was found in.
    pub scenario: Scenario,
    /// The planted bug.
    pub bug: Bug,
    /// The run.
    pub run: Run,
}

/// Why a file has no run to show. Its text follows the file's name.
#[derive(Clone, PartialEq, Debug)]
pub enum SavedRunError {
    /// The file is no JSON, for this reason.
    NotJson(String),
    /// The larger checker or a node has written the file.
    OfLargerChecker,
    /// The file has no mark of a saved run.
    NoRun,
    /// The file has this version of the format.
    Version(String),
    /// This field is missing or wrong.
    Damaged(&'static str),
    /// The program has no such scenario, bug, property or witness.
    Unknown(&'static str, String),
    /// The model does not allow the step with this number and this sentence.
    Impossible(usize, String),
    /// The steps are possible, but do not decide this property or witness.
    Undecided(&'static str),
}

impl SavedActorRun {
    /// Replays the run in the text of a file.
    pub fn replay(text: &str) -> Result<SavedActorRun, SavedRunError> {
        let file = document(text.trim_start_matches('\u{feff}'))?;
        let served = &file["served"];
        let scenario = scenario(served)?;
        let bug = bug(&served["mutant"])?;

        let wanted = served["claim"].as_str().ok_or(SavedRunError::Damaged("served.claim"))?;
        let model = model_for(scenario, bug, Some(wanted));
        let goal = model.properties.iter().find(|it| it.name == wanted);
        let goal = goal.ok_or(SavedRunError::Unknown("property or witness", wanted.to_owned()))?;

        let (actions, last) = take_steps(&model, &file["path"])?;
        if !decides(goal, &model, &last) {
            return Err(SavedRunError::Undecided(goal.name));
        }
        Ok(SavedActorRun { scenario, bug, run: Run::of(&model, [goal], &actions) })
    }

    /// Three paragraphs: the steps, the cluster after the last step, and the cause.
    pub fn paragraphs(&self) -> [String; 3] {
        told("The file has", &self.scenario, &self.run)
    }
}

fn document(text: &str) -> Result<Value, SavedRunError> {
    // These words begin a line in its scenarios, in its traces, and in the file of a failed step.
    let is_of_larger_checker = |line: &str| {
        ["slice ", "scenario ", "quorate-violation "].iter().any(|it| line.starts_with(it))
    };
    if text.lines().any(is_of_larger_checker) {
        return Err(SavedRunError::OfLargerChecker);
    }

    let file: Value = text.parse().map_err(|error| SavedRunError::NotJson(format!("{error}")))?;
    let has = |field: &&str| file.get(field).is_some();
    match file.get(MARK) {
        Some(version) if *version == VERSION => Ok(file),
        Some(version) => Err(SavedRunError::Version(version.to_string())),
        None if ["link", "#meta", "quorate_run", "monitor"].iter().any(has) => {
            Err(SavedRunError::OfLargerChecker)
        }
        None => Err(SavedRunError::NoRun),
    }
}

fn scenario(served: &Value) -> Result<Scenario, SavedRunError> {
    let name = served["slice"].as_str().ok_or(SavedRunError::Damaged("served.slice"))?;
    let usual = Scenario::named(name).ok_or(SavedRunError::Unknown("scenario", name.to_owned()))?;

    let limits = &served["limits"];
    let terms: u32 = number(&limits["terms"], "served.limits.terms")?;
    let in_flight = match usual.message_bound() {
        Some(_) => number::<u16>(&limits["in_flight"], "served.limits.in_flight")?.into(),
        None => usual.in_flight,
    };
    let crashes = match &limits["crashes"] {
        Value::Null => None,
        most => Some(number(most, "served.limits.crashes")?),
    };
    Ok(Scenario { max_term: Term(terms.into()), in_flight, crashes, ..usual })
}

fn number<T: TryFrom<u64>>(value: &Value, field: &'static str) -> Result<T, SavedRunError> {
    value.as_u64().and_then(|number| number.try_into().ok()).ok_or(SavedRunError::Damaged(field))
}

fn bug(mutant: &Value) -> Result<Bug, SavedRunError> {
    if mutant.is_null() {
        return Ok(Bug::None);
    }

    let name = mutant["name"].as_str().ok_or(SavedRunError::Damaged("served.mutant.name"))?;
    let bug = BUGS.iter().map(|(bug, ..)| *bug).find(|bug| format!("{bug:?}") == name);
    bug.ok_or(SavedRunError::Unknown("bug", name.to_owned()))
}

/// The actions of the saved path, and the state after them.
fn take_steps(model: &RaftModel, path: &Value) -> Result<(Vec<Action>, State), SavedRunError> {
    let visits = path.as_array().and_then(|visits| visits.get(1..));
    let mut state = model.init_states().remove(0);
    let mut actions = Vec::new();

    for (visit, number) in visits.ok_or(SavedRunError::Damaged("path"))?.iter().zip(1..) {
        let step = &visit["step"];
        let saved = step.get("action").ok_or(SavedRunError::Damaged("path.step.action"))?;
        let Some((action, next)) = take(model, &state, saved) else {
            let sentence = step["sentence"].as_str().unwrap_or_default();
            return Err(SavedRunError::Impossible(number, sentence.to_owned()));
        };

        actions.push(action);
        state = next;
    }
    Ok((actions, state))
}

/// `None` if the model lacks this action here, or the action leaves the bounds.
fn take(model: &RaftModel, state: &State, saved: &Value) -> Option<(Action, State)> {
    let mut possible = Vec::new();
    model.actions(state, &mut possible);

    let action = possible.into_iter().find(|action| saved_action(action) == *saved)?;
    next_within_bounds(model, state, action.clone()).map(|next| (action, next))
}

impl Display for SavedRunError {
    fn fmt(&self, f: &mut Formatter) -> fmt::Result {
        const AGAIN: &str = "Copy the file again, or save the run again with --export.";
        const CHANGED: &str = "The protocol, the scenario or the file has changed since the run \
                               was saved. Check the scenario again.";
        match self {
            Self::NotJson(why) => write!(f, "is damaged, or is not JSON: {why}. {AGAIN}"),
            Self::OfLargerChecker => f.write_str(
                "is a file for the larger checker. Open it with `quorate-model explore --trace FILE`.",
            ),
            Self::NoRun => f.write_str("is not a saved run. Choose a file that --export has written."),
            Self::Version(version) => {
                write!(f, "has format {version}. Use the release of quorate-actors that wrote it.")
            }
            Self::Damaged(field) => write!(f, "is damaged: {field} is missing or wrong. {AGAIN}"),
            Self::Unknown(kind, name) => write!(
                f,
                "needs the {kind} {name:?}, which this program lacks. Use the program that wrote it."
            ),
            Self::Impossible(number, sentence) => {
                write!(f, "has a step that the model does not allow: step {number}, {sentence:?}. {CHANGED}")
            }
            Self::Undecided(name) => write!(
                f,
                "has possible steps, but they do not end in a violation or example of {name}. {CHANGED}"
            ),
        }
    }
}

impl Error for SavedRunError {}
