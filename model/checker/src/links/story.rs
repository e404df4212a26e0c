//! Explains why a cell of the table is not live, or not stable.

use quorate_spec::property::Claim;
use quorate_testbed::rules::guards::Guards;

use super::run::PatternResult;
use super::walk::CutRun;
use crate::search::narrate::steps;
use crate::search::shortest::Trace;
use crate::state_space::model::SliceModel;
use crate::state_space::render::table;
use crate::state_space::state::State;

/// A run under cut links that breaks a claim.
pub struct Story {
    /// The claim.
    pub claim: Claim,
    /// The run from the moment of the cut. A cycle is there once.
    pub trace: Trace,
    /// The run in sentences.
    pub text: String,
}

/// The path to a stuck state and the cycle in which leaders are deposed, if the cell has them.
/// `guards` must be the rules of the check.
#[must_use]
pub fn stories(cell: &PatternResult, guards: Guards) -> Vec<Story> {
    let model = SliceModel::new(cell.pattern.slice(cell.election), guards);
    let joined = |run: &CutRun, more: &[_]| Trace {
        initial: run.trace.initial.clone(),
        steps: [&run.trace.steps, more].concat(),
    };

    let stuck = cell.stuck.iter().map(|stuck| {
        let text = beginning(&model, &stuck.run) + &ending(stuck.run.trace.end(), stuck.claim);
        Story { claim: stuck.claim, trace: joined(&stuck.run, &[]), text }
    });

    let lasso = cell.lasso.iter().map(|lasso| {
        let claim = Claim::StableLeader;
        let stem = beginning(&model, &lasso.stem);
        let cycle = steps(&model, &lasso.cycle, lasso.stem.trace.steps.len() + 1);
        let text =
            format!("{stem}   and then for ever:\n{cycle}{}", ending(lasso.cycle.end(), claim));
        Story { claim, trace: joined(&lasso.stem, &lasso.cycle.steps), text }
    });

    stuck.chain(lasso).collect()
}

fn beginning(model: &SliceModel, run: &CutRun) -> String {
    let before: String = run.history.iter().map(|event| format!("   before: {event}\n")).collect();
    let cuts = model.slice.about;
    let steps = steps(model, &run.trace, 1);
    format!("{before}   then the links are cut: {cuts}\n{steps}")
}

fn ending(state: &State, claim: Claim) -> String {
    format!("\n{}\n   {claim} is false: {}", table(state), claim.entry().sentence)
}
