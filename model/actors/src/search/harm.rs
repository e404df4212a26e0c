//! Looks for harm after only Refines has failed. The monitor stops a search at the first wrong step,
//! which comes before its harm.

use super::{Outcome, Search, Stage};
use crate::{RaftModel, without_monitor};

/// How far a search without the monitor went, if it found no harm.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct SearchForHarm {
    /// The number of different states, or of steps.
    pub states: usize,
    /// Whether those are all states of the scenario, or all steps of its walks.
    pub is_complete: bool,
}

impl Search<'_> {
    /// Adds only violations and their run. All other verdicts stay, so Refines stays violated.
    pub(super) fn add_harm(&self, model: &RaftModel, mut outcome: Outcome) -> Outcome {
        let mut unmonitored = without_monitor(model);
        unmonitored.cfg.scenario.steps = model.cfg.steps.min(self.most_states);

        // A search for the broken property ends in the same way, so `explore` opens the same run.
        let second = if model.cfg.is_sampled() {
            self.walk(&unmonitored, Stage::Harm)
        } else {
            self.breadth_first(&unmonitored, self.most_states, Stage::Harm).judge(&unmonitored)
        };

        outcome.add_violations_of(&second);
        if second.run.is_some() {
            outcome.run = second.run;
        } else if let Some(run) = &mut outcome.run {
            let is_complete = second.is_complete() && unmonitored.cfg.steps == model.cfg.steps;
            run.search_for_harm = Some(SearchForHarm { states: second.states, is_complete });
        }
        outcome
    }
}
