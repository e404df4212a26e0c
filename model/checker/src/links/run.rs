//! Checks every pattern of cut links under every combination of election protections.

use std::time::Instant;

use quorate_testbed::rules::guards::Guards;

use super::graph::Graph;
use super::lasso::{self, Lasso};
use super::live::{self, Stuck};
use super::pattern::{COMBINATIONS, Pattern, PatternVerdict};
use super::quotient::Quotient;
use super::walk::Walker;
use crate::search::parallel::in_parallel;
use crate::state_space::model::SliceModel;
use crate::state_space::slice::Protections;

/// The maximum number of states of a graph. A larger graph makes its cell INCOMPLETE.
pub(crate) const LIMIT: usize = 1_000_000;

/// The result for one pattern and one combination of election protections: a cell of the table.
pub struct PatternResult {
    /// The pattern.
    pub pattern: &'static Pattern,
    /// The election protections.
    pub election: Protections,
    /// The expected verdict.
    pub declared: PatternVerdict,
    /// A state from which no progress is possible, if the pattern is not live.
    pub stuck: Option<Stuck>,
    /// A cycle in which leaders are deposed, if the pattern is not stable.
    pub lasso: Option<Lasso>,
    /// Whether the whole graph was explored and every cycle was confirmed or excluded.
    pub whole: bool,
    /// The number of states in the graph.
    pub unique: usize,
    /// The duration in seconds.
    pub seconds: f64,
}

impl PatternResult {
    /// The verdict. `None` if the check was not complete.
    #[must_use]
    pub fn shown(&self) -> Option<PatternVerdict> {
        let shown = PatternVerdict { live: self.stuck.is_none(), stable: self.lasso.is_none() };
        self.whole.then_some(shown)
    }

    /// Whether the verdict is the expected one.
    #[must_use]
    pub fn is_as_declared(&self) -> bool {
        self.shown() == Some(self.declared)
    }
}

/// Checks one pattern under one of the [`COMBINATIONS`].
///
/// # Panics
/// If there is no such combination.
#[must_use]
pub fn check(pattern: &'static Pattern, combination: usize, guards: Guards) -> PatternResult {
    let start = Instant::now();
    let election = COMBINATIONS[combination];
    let declared = pattern.declared[combination];
    let model = SliceModel::new(pattern.slice(election), guards);
    let quotient = Quotient::new(pattern.servers, model.cuts());
    let initial = pattern.histories.states(&model, &quotient, pattern.led_by);

    let graph = Graph::explore(&model, &quotient, initial, LIMIT);
    let walker = Walker { model: &model, quotient: &quotient, graph: &graph };
    let lasso = lasso::find(&walker);
    let stuck = live::find(&walker);
    let is_decided = lasso.is_ok() && stuck.is_ok();

    PatternResult {
        pattern,
        election,
        declared,
        stuck: stuck.unwrap_or(None),
        lasso: lasso.unwrap_or(None),
        whole: graph.whole && is_decided,
        unique: graph.states.len(),
        seconds: start.elapsed().as_secs_f64(),
    }
}

/// Checks these patterns under every combination of election protections, and returns the results
/// in this order. `finished` gets the number of finished cells, and of all.
///
/// # Panics
/// If the check of a cell panics. The model is then wrong, and there is no verdict.
#[must_use]
pub fn check_all(
    patterns: &[&'static Pattern],
    threads: usize,
    finished: &dyn Fn(usize, usize),
) -> Vec<PatternResult> {
    let combinations = |pattern| (0..COMBINATIONS.len()).map(move |at| (pattern, at));
    let cells: Vec<(&'static Pattern, usize)> =
        patterns.iter().copied().flat_map(combinations).collect();

    let mut done = 0;
    let check = |(pattern, combination): &(&'static Pattern, usize)| {
        check(pattern, *combination, Guards::sound())
    };
    in_parallel(threads, &cells, check, |_| {
        done += 1;
        finished(done, cells.len());
    })
}
