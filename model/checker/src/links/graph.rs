//! Explores the graph of a pattern: all reachable states of the quotient, and the steps between
//! them.
//!
//! These assumptions about time make the order of events sufficient, without real clocks:
//!
//! - A message over an open link arrives at once. No time passes while an exchange could still
//!   change something. The exchanges may happen in any order.
//! - A cut link loses every message, and an open link loses none.
//! - A server that hears its leader does not time out, and renews its promise. The promise ends
//!   only once no such leader reaches the server. `clock` defines the order in which promises end
//!   and timers fire. Election timeouts have no upper bound.
//! - A leader with check-quorum checks whether a quorum has answered within an election timeout. By
//!   then, every server that can answer has done so.
//! - Clients may propose to any leader at any moment, and each new leader adds an entry of its own.
//! - No server crashes and no members change after the links were cut.

use std::collections::HashMap;

use quorate_spec::NodeId;

use super::clock::Timed;
use super::history::PastEvent;
use super::quotient::{Quotient, widened_logs, widened_terms};
use crate::state_space::action::{Action, Fates, RequestContent};
use crate::state_space::model::SliceModel;
use crate::state_space::state::{Budget, State};

/// The position of each state in a graph.
type Positions = HashMap<Timed, usize, foldhash::fast::RandomState>;

/// A step of the graph.
#[derive(Clone, Copy, Debug)]
pub(super) struct Edge {
    pub(super) from: usize,
    pub(super) to: usize,
    pub(super) action: Action,
    /// Whether the step deposes a leader that has open links to and from a quorum.
    pub(super) deposes: bool,
}

/// The states of a pattern, and the steps between them.
#[derive(Default)]
pub struct Graph {
    /// The states, the nearest first.
    pub states: Vec<Timed>,
    /// The step that first reached each state. `None` for the states in which the links are cut.
    pub(super) parents: Vec<Option<usize>>,
    /// The steps, sorted by the state in which they begin.
    pub(super) edges: Vec<Edge>,
    /// The position of each state's first step.
    pub(super) first_edge: Vec<usize>,
    /// The initial states outside the quotient, each with the events that led to it.
    pub initial: Vec<(Timed, Vec<PastEvent>)>,
    /// Whether an exchange must happen in the state before time can pass.
    pub is_busy: Vec<bool>,
    /// Whether the graph is complete.
    pub(super) whole: bool,
}

impl Graph {
    /// Explores everything that is reachable from these states, up to `limit` states.
    pub fn explore(
        model: &SliceModel,
        quotient: &Quotient,
        initial: Vec<(Timed, Vec<PastEvent>)>,
        limit: usize,
    ) -> Graph {
        let mut graph = Graph { whole: true, ..Graph::default() };
        let mut known = Positions::default();
        for (state, _) in &initial {
            graph.insert(quotient.of(model, state), None, &mut known);
        }
        graph.initial = initial;

        let mut at = 0;
        while at < graph.states.len() {
            if graph.states.len() > limit {
                graph.whole = false;
                break;
            }

            graph.first_edge.push(graph.edges.len());
            let state = graph.states[at].clone();
            let steps = PossibleSteps::in_quotient(model, &state);
            graph.is_busy.push(steps.busy);
            for (action, after) in steps.after {
                let deposes = deposes(&state.state, &after.state);
                let to =
                    graph.insert(quotient.of(model, &after), Some(graph.edges.len()), &mut known);
                graph.edges.push(Edge { from: at, to, action, deposes });
            }
            at += 1;
        }

        graph.first_edge.push(graph.edges.len());
        graph
    }

    /// The position of this state. A new state is added, with the step that has reached it.
    fn insert(&mut self, state: Timed, parent: Option<usize>, known: &mut Positions) -> usize {
        let next = self.states.len();
        let at = *known.entry(state.clone()).or_insert(next);
        if at == next {
            self.states.push(state);
            self.parents.push(parent);
        }
        at
    }

    /// The steps that begin in a state.
    pub(super) fn edges_from(&self, at: usize) -> &[Edge] {
        let next = self.first_edge.get(at..at + 2);
        next.map_or(&[], |bounds| &self.edges[bounds[0]..bounds[1]])
    }

    /// The steps that first reached a state, from the state in which the links are cut.
    pub(super) fn stem(&self, mut at: usize) -> Vec<Edge> {
        let mut stem = Vec::new();
        while let Some(edge) = self.parents[at] {
            stem.push(self.edges[edge]);
            at = self.edges[edge].from;
        }
        stem.reverse();
        stem
    }
}

/// The possible steps in a state.
pub struct PossibleSteps {
    /// Whether an exchange must happen before time can pass.
    pub(super) busy: bool,
    /// The steps, each with the state after it.
    pub after: Vec<(Action, Timed)>,
}

impl PossibleSteps {
    /// The possible steps in this state.
    pub fn of(model: &SliceModel, timed: &Timed) -> PossibleSteps {
        let mut steps = exchanges(model, &timed.state);
        let busy = !steps.is_empty();
        if !busy {
            steps = timed_steps(model, timed);
        }
        let after = |(action, state)| (action, timed.after(action, state));
        PossibleSteps { busy, after: steps.into_iter().map(after).collect() }
    }

    /// The possible steps in this state, and in the states with wider gaps between terms or logs
    /// that it represents.
    fn in_quotient(model: &SliceModel, timed: &Timed) -> PossibleSteps {
        let PossibleSteps { busy, mut after } = PossibleSteps::of(model, timed);
        let mut wider = Vec::new();
        for (action, next) in &after {
            for before in widened_for(timed, next, actor(*action)) {
                if let Some(state) = model.after(&with_a_command(&before.state), *action) {
                    wider.push((*action, before.after(*action, state)));
                }
            }
        }

        after.extend(wider);
        PossibleSteps { busy, after }
    }
}

/// `before` with a wider gap above the server's term if the step to `after` raises that term, and with a
/// wider gap after its log if the step appends.
fn widened_for(before: &Timed, after: &Timed, id: NodeId) -> impl Iterator<Item = Timed> {
    let was = &before.state.server(id).node;
    let is = &after.state.server(id).node;
    let raises_term = is.current_term() > was.current_term();
    let appends = is.log().last().index > was.log().last().index;

    let terms = if raises_term { widened_terms(before, id) } else { None };
    let logs = if appends { widened_logs(before, id) } else { None };
    terms.into_iter().chain(logs)
}

/// The server whose term may rise in this action.
fn actor(action: Action) -> NodeId {
    match action {
        Action::Timeout(id, _)
        | Action::Lapse(id)
        | Action::Tick(id, _)
        | Action::Propose(id, _) => id,
        Action::Exchange(from, ..) => from,
        other => unreachable!("{other} is no step of these graphs"),
    }
}

/// The exchanges over open links that change something.
pub(super) fn exchanges(model: &SliceModel, state: &State) -> Vec<(Action, State)> {
    let pairs = model.ids().flat_map(|from| model.ids().map(move |to| (from, to)));
    let open = pairs.filter(|(from, to)| from != to && state.budget.is_open(*from, *to));
    open.filter_map(|(from, to)| effective_step(model, state, exchange(state, from, to))).collect()
}

/// A request with its reply, which is lost if the link back is cut.
fn exchange(state: &State, from: NodeId, to: NodeId) -> Action {
    let fates = if state.budget.is_open(to, from) { Fates::ON_THEIR_WAY } else { Fates::ALL_LOST };
    Action::Exchange(from, to, RequestContent::Entries, fates)
}

/// Takes the action, if it changes something.
pub(super) fn act(model: &SliceModel, state: &mut State, action: Action) {
    if let Some(after) = model.after(state, action) {
        *state = after;
    }
}

/// The action with the state after it. `None` if the action changes nothing.
fn effective_step(model: &SliceModel, state: &State, action: Action) -> Option<(Action, State)> {
    let after = model.after(&with_a_command(state), action)?;
    differ(state, &after).then_some((action, after))
}

/// The state with another command for clients to propose. Their number is unlimited.
fn with_a_command(state: &State) -> State {
    State { budget: Budget { commands: 1, ..state.budget }, ..state.clone() }
}

/// Whether the servers differ in more than what only the checker sees.
fn differ(a: &State, b: &State) -> bool {
    let mut pairs = a.servers.iter().zip(&b.servers);
    pairs.any(|(a, b)| a != b && (a.node != b.node || a.disk != b.disk))
}

/// The steps in which time passes, for a state in which no exchange would change anything.
fn timed_steps(model: &SliceModel, timed: &Timed) -> Vec<(Action, State)> {
    let state = &timed.state;

    let mut actions = Vec::new();
    for id in model.ids() {
        let node = &state.server(id).node;
        if node.is_leader() {
            actions.push(Action::Propose(id, Fates::ON_THEIR_WAY));
            actions.push(Action::Tick(id, Fates::ON_THEIR_WAY));
            if loses_quorum(model, state, id) {
                actions.push(Action::Lapse(id));
            }
        } else if timed.promise_may_end(id) {
            actions.push(Action::Lapse(id));
        } else if timed.may_time_out(id) {
            actions.push(Action::Timeout(id, Fates::ON_THEIR_WAY));
        }
    }

    actions.into_iter().filter_map(|action| effective_step(model, state, action)).collect()
}

/// Whether a leader steps down after it has waited for replies for an election timeout.
fn loses_quorum(model: &SliceModel, state: &State, leader: NodeId) -> bool {
    let mut waits = state.clone();
    act(model, &mut waits, Action::Lapse(leader));
    for to in model.ids().filter(|to| *to != leader && state.budget.is_open(leader, *to)) {
        act(model, &mut waits, exchange(state, leader, to));
    }

    act(model, &mut waits, Action::Tick(leader, Fates::ON_THEIR_WAY));
    !waits.server(leader).node.is_leader()
}

/// Whether a leader with open links to and from a quorum has stopped leading.
fn deposes(before: &State, after: &State) -> bool {
    before.servers.iter().any(|server| {
        let id = server.node.id();
        let lost = server.node.is_leader() && !after.server(id).node.is_leader();
        lost && has_quorum(before, id)
    })
}

/// Whether a server has open links to and from a quorum.
pub(super) fn has_quorum(state: &State, id: NodeId) -> bool {
    let budget = state.budget;
    let both = |other| id == other || budget.is_open(id, other) && budget.is_open(other, id);
    state.server(id).node.log().configuration().is_quorum(both)
}
