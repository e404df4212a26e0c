//! The file in which a user's test saves a run for the Explorer.
//!
//! The Explorer has neither the user's rules nor the invariants. So the file has every answer in which
//! the rules differ from the sound ones, and the name of the invariant that is false at the end.

use std::fmt;
use std::io::{self, Write};
use std::path::PathBuf;
use std::sync::{Arc, Mutex};

use quorate_testbed::rules::guards::Guards;
use quorate_testbed::rules::own::{OwnRules, RuleAnswers};
use quorate_testbed::rules::released::Release;
use serde::{Deserialize, Serialize};

use super::prepared::Prepared;
use crate::search::narrate::words;
use crate::search::shortest::Trace;
use crate::slices::custom::ClusterSettings;
use crate::state_space::action::Action;
use crate::state_space::model::SliceModel;
use crate::state_space::state::State;

/// The field that marks such a file. Its value is the version of the format.
pub const MARK: &str = "quorate_run";

const VERSION: u64 = 1;

/// A run of a user's cluster.
#[derive(Serialize, Deserialize)]
pub struct SavedRun {
    quorate_run: u64,
    /// The version that has saved it. Files of releases before 18 have none.
    release: Option<String>,
    cluster: String,
    /// The invariant that is false in the last state.
    pub invariant: Option<String>,
    /// The answers of the user's rules. `None` under the sound rules.
    pub answers: Option<RuleAnswers>,
    /// The position of the initial state.
    start: usize,
    /// Each action in words, and its position among the possible actions with these words.
    steps: Vec<(String, usize)>,
}

impl SavedRun {
    pub(super) fn of(check: &Prepared, trace: &Trace, invariant: Option<String>) -> SavedRun {
        let answers = Arc::new(Mutex::default());
        let recording = check.rules.clone().map(|it| OwnRules::Recording(it, Arc::clone(&answers)));
        // A new model has cached nothing, so it asks the rules all that the Explorer will ask.
        let guards = recording.map_or_else(|| check.guards.clone(), Guards::own);
        let model = SliceModel::new(check.slice, guards);

        let start = model.numbered_initials().iter().position(|state| *state == trace.initial);
        let mut steps = Vec::new();
        let mut before = &trace.initial;
        for (action, after) in &trace.steps {
            let said = words(*action);
            let nth = steps_named(&model, before, &said).position(|(other, _)| other == *action);
            steps.push((said, nth.expect("a trace consists of the model's steps")));
            before = after;
        }

        // The results do not matter. These calls record what the rules answer about each state.
        for state in trace.steps.iter().map(|(_, state)| state).chain([&trace.initial]) {
            let _ = (model.false_claims(state), model.lease_readers(state));
        }

        let answers = std::mem::take(&mut *answers.lock().expect("no thread panics here"));
        SavedRun {
            quorate_run: VERSION,
            release: Some(env!("CARGO_PKG_VERSION").to_owned()),
            cluster: check.slice.name.to_owned(),
            invariant,
            answers: check.rules.is_some().then_some(answers),
            start: start.expect("a trace begins in an initial state"),
            steps,
        }
    }

    /// Reads a file.
    ///
    /// # Errors
    /// If the file has another version or lacks a field.
    pub fn parse(file: &serde_json::Value) -> Result<SavedRun, String> {
        if file[MARK] != VERSION {
            return Err(format!("this run has format {}: update quorate-model", file[MARK]));
        }
        SavedRun::deserialize(file).map_err(|error| format!("this run is damaged: {error}"))
    }

    /// The model with the recorded answers and the other rules of this release, and the run in it.
    ///
    /// # Errors
    /// If the cluster is wrong, or a step is not possible.
    pub fn replay(&self, release: Option<Release>) -> Result<(SliceModel, Trace), String> {
        let slice = ClusterSettings::parse(&self.cluster).and_then(|settings| settings.slice());
        let recorded = self.answers.clone().map(|answers| OwnRules::Recorded(Arc::new(answers)));
        let guards = recorded.map_or_else(Guards::sound, Guards::own).as_in(release);
        let model = SliceModel::new(slice.map_err(|error| error.to_string())?, guards);

        let impossible =
            |step: usize| format!("step {step} of this run is not possible: run its test again");
        let initial = model.numbered_initials().into_iter().nth(self.start);
        let mut trace = Trace::new(initial.ok_or_else(|| impossible(0))?);
        for ((said, nth), number) in self.steps.iter().zip(1..) {
            let step = steps_named(&model, trace.end(), said).nth(*nth);
            trace.steps.push(step.ok_or_else(|| impossible(number))?);
        }
        Ok((model, trace))
    }

    /// Writes a new file in the temporary directory.
    pub(super) fn write_temporary(&self) -> io::Result<PathBuf> {
        let mut file = tempfile::Builder::new().prefix("quorate-").suffix(".json").tempfile()?;
        file.write_all(self.to_string().as_bytes())?;
        Ok(file.into_temp_path().keep()?)
    }
}

impl fmt::Display for SavedRun {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}", serde_json::to_string_pretty(self).map_err(|_| fmt::Error)?)
    }
}

/// The steps from this state whose action has these words.
fn steps_named(
    model: &SliceModel,
    state: &State,
    said: &str,
) -> impl Iterator<Item = (Action, State)> + use<> {
    let mut steps = model.numbered_steps(state);
    steps.retain(|(action, _)| words(*action) == said);
    steps.into_iter()
}
