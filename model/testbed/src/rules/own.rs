//! Runs the rules that a user wrote, and records their answers. A program that lacks these rules can
//! replay a run from the recorded answers.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use quorate_spec::{NodeId, Rules, Sound};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

/// The answers that differ from the sound rules, by the text of their call.
pub type RuleAnswers = BTreeMap<String, Value>;

/// Rules that checker threads share.
pub type SharedRules = Arc<dyn Rules + Send + Sync>;

/// The names of the rules that have answered differently from the sound ones in a step of a search.
pub type ChangedRules = Arc<Mutex<BTreeSet<&'static str>>>;

/// The ids of a model's servers are below this number.
const ID_LIMIT: u64 = 8;

/// A user's rules.
#[derive(Clone)]
pub enum OwnRules {
    /// The rules themselves.
    Live(SharedRules, ChangedRules),
    /// The rules, and the place for their answers.
    Recording(SharedRules, Arc<Mutex<RuleAnswers>>),
    /// The recorded answers. The sound rules answer every other call.
    Recorded(Arc<RuleAnswers>),
}

impl OwnRules {
    /// The answer to one call of a rule. `call` names the rule and its arguments. `noted` is its name
    /// alone, unless the call is outside the steps of a search.
    pub(super) fn answer<T: Serialize + DeserializeOwned + PartialEq>(
        &self,
        noted: Option<&'static str>,
        call: &dyn Fn() -> String,
        ask: &dyn Fn(&dyn Rules) -> T,
    ) -> T {
        match self {
            OwnRules::Live(rules, changed) => {
                let answer = ask(&**rules);
                if let Some(name) = noted
                    && answer != ask(&Sound)
                {
                    changed.lock().expect("no thread panics here").insert(name);
                }
                answer
            }
            OwnRules::Recording(rules, answers) => {
                let answer = ask(&**rules);
                if answer != ask(&Sound) {
                    let value = serde_json::to_value(&answer).expect("an answer contains no map");
                    answers.lock().expect("no thread panics here").insert(call(), value);
                }
                answer
            }
            OwnRules::Recorded(answers) => {
                let recorded = answers.get(&call()).and_then(|value| T::deserialize(value).ok());
                recorded.unwrap_or_else(|| ask(&Sound))
            }
        }
    }
}

/// The servers of a model for which `has` is true.
pub(super) fn selected(has: &dyn Fn(NodeId) -> bool) -> Vec<NodeId> {
    (0..ID_LIMIT).map(NodeId).filter(|id| has(*id)).collect()
}
