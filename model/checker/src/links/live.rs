//! Checks whether progress is possible from every state of a graph.
//!
//! The outcome of a step can depend on the gap between two terms. Such a step counts as progress
//! only if each of its outcomes does. Progress is then possible whatever the gap is. A state is
//! stuck if no path leads to progress, whatever the gaps are.

use quorate_spec::NodeId;
use quorate_spec::property::Claim;

use super::graph::{Edge, Graph, has_quorum};
use super::walk::{CutRun, Undecided, Walker};
use crate::state_space::model::SliceModel;
use crate::state_space::state::State;

/// How many stuck states to try, the nearest first, until the path to one can be replayed.
const TRIED: usize = 200;

/// A run into a state from which no progress is possible.
pub struct Stuck {
    /// The claim that fails there.
    pub claim: Claim,
    /// The run to that state.
    pub run: CutRun,
}

/// Searches for a state from which no path leads to a leader, or to a leader that commits.
///
/// # Errors
/// If the search could show neither that there is such a state, nor that there is none.
pub fn find(walker: &Walker<'_>) -> Result<Option<Stuck>, Undecided> {
    if !walker.graph.whole {
        return Err(Undecided);
    }

    let mut found = Ok(None);
    for claim in [Claim::ElectionProgress, Claim::NoDeadlock] {
        let is_goal = |at: usize| !walker.graph.is_busy[at] && is_goal(walker, at, claim);
        let goals: Vec<usize> = (0..walker.graph.is_busy.len()).filter(|at| is_goal(*at)).collect();
        if reaches_goal(walker.graph, &goals, Outcomes::All).iter().all(|leads| *leads) {
            continue;
        }

        let may_progress = reaches_goal(walker.graph, &goals, Outcomes::Some);
        let mut stuck = (0..may_progress.len()).filter(|at| !may_progress[*at]).take(TRIED);
        match stuck.find_map(|at| walker.to(at)) {
            Some((run, _)) => return Ok(Some(Stuck { claim, run })),
            None => found = Err(Undecided),
        }
    }
    found
}

/// How many outcomes of a step must lead to a goal.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Outcomes {
    All,
    Some,
}

/// For each state, whether steps lead from it to one of the goals.
fn reaches_goal(graph: &Graph, goals: &[usize], outcomes: Outcomes) -> Vec<bool> {
    // Each step has the state in which it begins, and the number of outcomes that do not lead to a
    // goal yet.
    let mut steps: Vec<(usize, usize)> = Vec::new();
    let mut to_steps: Vec<Vec<usize>> = vec![Vec::new(); graph.states.len()];
    for at in 0..graph.states.len() {
        let edges = graph.edges_from(at);
        for (i, edge) in edges.iter().enumerate() {
            let is_same = |other: &&Edge| other.action == edge.action;
            let needed: Vec<&Edge> = match outcomes {
                Outcomes::Some => vec![edge],
                Outcomes::All if edges[..i].iter().any(|other| is_same(&other)) => continue,
                Outcomes::All => edges.iter().filter(is_same).collect(),
            };
            for edge in &needed {
                to_steps[edge.to].push(steps.len());
            }
            steps.push((at, needed.len()));
        }
    }

    // Backwards from the goals: a state leads to one once a step of it has no open outcome left.
    let mut leads = vec![false; graph.states.len()];
    let mut queue = goals.to_vec();
    while let Some(at) = queue.pop() {
        if std::mem::replace(&mut leads[at], true) {
            continue;
        }
        for step in &to_steps[at] {
            let (from, open) = &mut steps[*step];
            *open -= 1;
            if *open == 0 {
                queue.push(*from);
            }
        }
    }
    leads
}

/// Whether a leader has open links to and from a quorum, and every server that it reaches follows
/// it. For NoDeadlock, the leader must also have committed an entry of its term.
fn is_goal(walker: &Walker<'_>, at: usize, claim: Claim) -> bool {
    let state = &walker.graph.states[at].state;
    walker.model.ids().any(|id| {
        let node = &state.server(id).node;
        let own = node.log().term_at(node.commit_index()) == Some(node.current_term());
        let commits = claim == Claim::ElectionProgress || own;
        node.is_leader() && commits && is_followed(walker.model, state, id)
    })
}

fn is_followed(model: &SliceModel, state: &State, leader: NodeId) -> bool {
    let term = state.server(leader).node.current_term();
    let reached = |id: &NodeId| {
        *id != leader && state.budget.is_open(leader, *id) && state.budget.is_open(*id, leader)
    };
    let follows = |id: NodeId| {
        let node = &state.server(id).node;
        node.leader() == Some(leader) && node.current_term() == term
    };
    has_quorum(state, leader) && model.ids().filter(reached).all(follows)
}
