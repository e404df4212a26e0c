//! Explains in sentences why a cell of the table is not live, or not stable.

use quorate_spec::property::Claim;

use super::run::PatternResult;
use super::walk::CutRun;
use crate::rules::guards::Guards;
use crate::search::narrate::steps;
use crate::state_space::model::SliceModel;
use crate::state_space::render::table;
use crate::state_space::state::State;

/// Describes the path to a stuck state and the cycle in which leaders are deposed, if the cell has
/// them. `guards` must be the rules of the check.
#[must_use]
pub fn stories(cell: &PatternResult, guards: Guards) -> Vec<String> {
    let model = SliceModel::new(cell.pattern.slice(cell.election), guards);
    let stuck = cell
        .stuck
        .iter()
        .map(|stuck| beginning(&model, &stuck.run) + &ending(stuck.run.trace.end(), stuck.claim));
    let lasso = cell.lasso.iter().map(|lasso| {
        let stem = beginning(&model, &lasso.stem);
        let cycle = steps(&model, &lasso.cycle, lasso.stem.trace.steps.len() + 1);
        let end = ending(lasso.cycle.end(), Claim::StableLeader);
        format!("{stem}   and then for ever:\n{cycle}{end}")
    });
    stuck.chain(lasso).collect()
}

fn beginning(model: &SliceModel, run: &CutRun) -> String {
    let before: String = run.history.iter().map(|event| format!("   before: {event}\n")).collect();
    let (cuts, steps) = (model.slice.about, steps(model, &run.trace, 1));
    format!("{before}   then the links are cut: {cuts}\n{steps}")
}

fn ending(state: &State, claim: Claim) -> String {
    format!("\n{}\n   {claim} is false: {}", table(state), claim.entry().sentence)
}
