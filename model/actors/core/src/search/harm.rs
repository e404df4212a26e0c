//! Looks for harm after only Refines has failed. The monitor stops a search at the first wrong step,
//! which comes before its harm.

use super::{Outcome, Searcher, Stage};
use crate::{RaftModel, without_monitor};

/// How far a search without the monitor went, if it found no harm.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct SearchForHarm {
    /// The number of different states, or of steps.
    pub states: usize,
    /// Whether those are all states of the scenario, or all steps of its walks.
    pub is_complete: bool,
}

impl Searcher<'_> {
    /// Adds only violations and their run. All other verdicts stay, so Refines stays violated.
    pub(super) fn add_harm(&self, model: &RaftModel, mut outcome: Outcome) -> Outcome {
        let most = self.search.most_states;
        let unmonitored = without_monitor(model, model.cfg.steps.min(most));

        // A search for the broken property ends in the same way, so `explore` opens the same run.
        let (second, is_complete) = if model.cfg.is_sampled() {
            let second = self.walk(&unmonitored, Stage::Harm);
            let is_complete = second.is_complete() && model.cfg.steps <= most;
            (second, is_complete)
        } else if model.cfg.is_symbolic() {
            let second = self.symbolic(&unmonitored, Stage::Harm);
            let is_complete = second.combinations.is_some();
            (second, is_complete)
        } else {
            let findings = self.breadth_first(&unmonitored, most, Stage::Harm);
            let is_complete = findings.is_complete;
            (self.judge(findings, &unmonitored), is_complete)
        };

        outcome.add_violations_of(&second);
        if second.run.is_some() {
            outcome.run = second.run;
        } else if let Some(run) = &mut outcome.run {
            run.search_for_harm = Some(SearchForHarm { states: second.states, is_complete });
        }
        outcome
    }
}
