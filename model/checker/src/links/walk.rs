//! Replays paths of the quotient in concrete states. Only paths that can be replayed are reported.

use super::clock::Timed;
use super::graph::{Edge, Graph, Steps};
use super::history::Event;
use super::quotient::Quotient;
use crate::state_space::action::Action;
use crate::state_space::model::SliceModel;
use crate::state_space::state::State;

/// A path: steps, each with the state after it.
pub type Way = Vec<(Action, State)>;

/// A path, with the state and clock at its end.
pub(super) struct Walked {
    pub(super) way: Way,
    pub(super) last: Timed,
}

/// A run that begins when the links are cut.
pub struct Run {
    /// The events before the links were cut.
    pub history: Vec<Event>,
    /// The state in which the links are cut.
    pub initial: State,
    /// The steps.
    pub steps: Way,
}

impl Run {
    /// The state after the last step.
    #[must_use]
    pub fn last(&self) -> &State {
        self.steps.last().map_or(&self.initial, |(_, state)| state)
    }
}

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
    pub(super) fn to(&self, at: usize) -> Option<(Run, Timed)> {
        let stem = self.graph.stem(at);
        let root = stem.first().map_or(at, |edge| edge.from);
        let (initial, history) = self.graph.initial.get(root)?.clone();
        let Walked { way, last } = self.along(&initial, &stem)?;
        Some((Run { history, initial: initial.state, steps: way }, last))
    }

    /// Replays these steps. The concrete states have the servers' own names, so each step is
    /// identified by the state that it leads to.
    pub(super) fn along(&self, from: &Timed, edges: &[Edge]) -> Option<Walked> {
        let mut last = from.clone();
        let mut way = Way::new();
        for edge in edges {
            let mut steps = Steps::of(self.model, &last).after.into_iter();
            let leads =
                |next: &Timed| self.quotient.of(self.model, next) == self.graph.states[edge.to];
            let (action, next) = steps.find(|(_, next)| leads(next))?;
            way.push((action, next.state.clone()));
            last = next;
        }
        Some(Walked { way, last })
    }
}
