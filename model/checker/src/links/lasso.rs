//! Finds cycles in which a leader is deposed again and again. It computes strongly connected
//! components (Tarjan), then the shortest path into a cycle, and replays the result in concrete
//! states.

use std::collections::HashMap;

use super::graph::{Edge, Graph};
use super::walk::{CutRun, Undecided, Walker};
use crate::search::shortest::Trace;

/// How many depositions to try, the nearest first, before taking the shortest lasso.
const TRIED: usize = 200;

/// A run that never ends: a path into a cycle, and the cycle.
pub struct Lasso {
    /// The path to the cycle.
    pub stem: CutRun,
    /// The steps of the cycle. Its last state equals the state before its first step, apart from
    /// numbers and names.
    pub cycle: Trace,
}

/// Searches for a cycle in which a leader is deposed. If the quotient has none, the protocol has none
/// either.
///
/// # Errors
/// If the quotient has such cycles, but none of those that were tried is a run of the protocol.
pub fn find(walker: &Walker<'_>) -> Result<Option<Lasso>, Undecided> {
    let graph = walker.graph;
    let components = components(graph);
    let deposes_in_cycle =
        |edge: &&Edge| edge.deposes && components[edge.from] == components[edge.to];

    // Each cycle, after the length of its whole lasso. The shortest comes first.
    let mut lassos: Vec<(usize, Vec<Edge>)> = Vec::new();
    for edge in graph.edges.iter().filter(deposes_in_cycle).take(TRIED) {
        let stem = graph.stem(edge.from).len();
        let best = lassos.first().map_or(usize::MAX, |(length, _)| *length);
        let limit = best.saturating_sub(stem);
        if let Some(back) = path(graph, &components, edge.to, edge.from, limit) {
            let cycle: Vec<Edge> = std::iter::once(*edge).chain(back).collect();
            lassos.push((stem + cycle.len(), cycle));
            lassos.sort_by_key(|(length, _)| *length);
        }
    }

    let replayed = lassos.into_iter().find_map(|(_, cycle)| replay(walker, &cycle));
    let has_cycles = graph.edges.iter().any(|edge| deposes_in_cycle(&edge));
    if replayed.is_none() && has_cycles { Err(Undecided) } else { Ok(replayed) }
}

/// The shortest path within a component, if it has fewer than `limit` steps.
fn path(
    graph: &Graph,
    components: &[usize],
    from: usize,
    to: usize,
    limit: usize,
) -> Option<Vec<Edge>> {
    let mut parents: HashMap<usize, Option<Edge>, foldhash::fast::RandomState> = HashMap::default();
    parents.insert(from, None);
    let mut level = vec![from];
    for _ in 0..limit.min(graph.states.len()) {
        if parents.contains_key(&to) {
            break;
        }

        let mut next = Vec::new();
        for at in level {
            for edge in graph.edges_from(at).iter().filter(|e| components[e.to] == components[to]) {
                parents.entry(edge.to).or_insert_with(|| {
                    next.push(edge.to);
                    Some(*edge)
                });
            }
        }
        if next.is_empty() {
            break;
        }
        level = next;
    }

    let mut at = to;
    let mut way = Vec::new();
    while let Some(edge) = parents.get(&at)? {
        way.push(*edge);
        at = edge.from;
    }
    way.reverse();
    Some(way)
}

/// Replays the path and the cycle in concrete states. `None` if they lead elsewhere. Replaying the
/// cycle twice shows that it can be repeated.
fn replay(walker: &Walker<'_>, cycle: &[Edge]) -> Option<Lasso> {
    let (stem, begins) = walker.to(cycle.first()?.from)?;
    let (round, ends) = walker.along(&begins, cycle)?;
    walker.along(&ends, cycle)?;
    Some(Lasso { stem, cycle: round })
}

/// The number of each state's strongly connected component (Tarjan, without recursion).
fn components(graph: &Graph) -> Vec<usize> {
    const NONE: usize = usize::MAX;
    let states = graph.states.len();
    let mut index = vec![NONE; states];
    let mut low = vec![NONE; states];
    let mut component = vec![NONE; states];
    let mut stack = Vec::new();
    let mut next = 0;
    let mut number = 0;

    for root in 0..states {
        if index[root] != NONE {
            continue;
        }
        // Each call is a state with the position of its next step.
        let mut calls = vec![(root, 0_usize)];
        while let Some((at, step)) = calls.pop() {
            if step == 0 {
                index[at] = next;
                low[at] = next;
                next += 1;
                stack.push(at);
            }

            let edges = graph.edges_from(at);
            // A visited state without a component is still on the stack.
            let last_child = step.checked_sub(1).map(|last| edges[last].to);
            if let Some(child) = last_child
                && component[child] == NONE
            {
                low[at] = low[at].min(low[child]);
            }

            if let Some(edge) = edges.get(step) {
                calls.push((at, step + 1));
                if index[edge.to] == NONE {
                    calls.push((edge.to, 0));
                }
            } else if low[at] == index[at] {
                while let Some(member) = stack.pop() {
                    component[member] = number;
                    if member == at {
                        break;
                    }
                }
                number += 1;
            }
        }
    }
    component
}
