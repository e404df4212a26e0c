//! Replays paths of the quotient in concrete states. Only paths that can be replayed are reported.

use super::clock::Timed;
use super::graph::{Edge, Graph, PossibleSteps};
use super::history::PastEvent;
use super::quotient::Quotient;
use crate::search::shortest::Trace;
use crate::state_space::model::SliceModel;

/// A run that begins when the links are cut.
pub struct CutRun {
    /// The events before the links were cut.
    pub history: Vec<PastEvent>,
    /// The steps, from the state in which the links are cut.
    pub trace: Trace,
}

/// The graph is incomplete, or none of the counterexamples in it could be replayed.
pub struct Undecided;

/// A graph, with the model and the quotient that created it.
pub struct Walker<'a> {
    /// The rules and the cut links.
    pub model: &'a SliceModel,
    /// Which states count as equal.
    pub quotient: &'a Quotient,
    /// The explored states and steps.
    pub graph: &'a Graph,
}

impl Walker<'_> {
    /// Replays the path that first reached a state of the quotient. `None` if the gaps between
    /// terms do not allow it.
    pub(super) fn to(&self, at: usize) -> Option<(CutRun, Timed)> {
        let stem = self.graph.stem(at);
        let root = stem.first().map_or(at, |edge| edge.from);
        // `Histories::states` lists no two equivalent states, so a root has its position in `initial` too.
        let (initial, history) = self.graph.initial.get(root)?.clone();
        let (trace, last) = self.along(&initial, &stem)?;
        Some((CutRun { history, trace }, last))
    }

    /// Replays these steps. The concrete states have the servers' own names, so each step is
    /// identified by the state that it leads to.
    pub(super) fn along(&self, from: &Timed, edges: &[Edge]) -> Option<(Trace, Timed)> {
        let mut last = from.clone();
        let mut trace = Trace::new(from.state.clone());
        for edge in edges {
            let mut steps = PossibleSteps::of(self.model, &last).after.into_iter();
            let leads =
                |next: &Timed| self.quotient.of(self.model, next) == self.graph.states[edge.to];
            let (action, next) = steps.find(|(_, next)| leads(next))?;
            trace.steps.push((action, next.state.clone()));
            last = next;
        }
        Some((trace, last))
    }
}
