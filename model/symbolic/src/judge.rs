//! Calls the model's own conditions on the states that are new.
//!
//! A *view* keeps only the levels that some conditions read. Billions of states then shrink to few
//! enough combinations to list them, and each combination is judged once.

use foldhash::{HashMap, HashSet};

use crate::diagrams::{Diagrams, EMPTY, END, Edge, Set};
use crate::layout::{Layout, Level};
use crate::saturation::Space;
use crate::{Question, Reads};

pub(crate) struct Judge {
    views: Vec<View>,
    /// The positions of the properties that some state has decided.
    pub(crate) decided: Vec<usize>,
}

struct View {
    /// The levels that it keeps, from the top down.
    levels: Vec<usize>,
    /// Those that no state has decided yet.
    questions: Vec<Question>,
    judged: Set,
}

/// A state that decides a goal.
pub(crate) struct Discovery {
    pub(crate) property: usize,
    /// A value for each level.
    pub(crate) state: Vec<u32>,
}

impl Judge {
    pub(crate) fn new(questions: &[Question], layout: &Layout) -> Judge {
        let view = |reads: Reads, links: Vec<usize>| {
            let mut levels = Vec::from_iter(layout.servers().chain(links));
            levels.sort_unstable();
            let questions = questions.iter().filter(|it| it.reads == reads).copied().collect();
            View { levels, questions, judged: EMPTY }
        };

        let mut views = vec![view(Reads::Servers, Vec::new())];
        views.extend(layout.links().map(|link| view(Reads::OneLink, vec![link])));
        if layout.links().next().is_none() {
            views.push(view(Reads::OneLink, Vec::new()));
        }
        views.push(view(Reads::Everything, layout.links().collect()));
        Judge { views, decided: Vec::new() }
    }

    /// Judges these states, which include the states of earlier calls. It stops at a goal, or if the caller asks.
    pub(crate) fn judge(&mut self, space: &mut Space, states: Set) -> Option<Discovery> {
        for view in &mut self.views {
            view.questions.retain(|it| !self.decided.contains(&it.property));
            if view.questions.is_empty() {
                view.judged = EMPTY;
                continue;
            }

            let mut known = HashMap::default();
            let all = project(&mut space.diagrams, states, 0, &view.levels, &mut known);
            let old = std::mem::replace(&mut view.judged, all);

            space.actors.show_messages(&[]);
            let values = Vec::new();
            let mut listing =
                Listing { space, view, decided: &mut self.decided, values, goal: None };
            listing.list(all, old);

            let Listing { values, goal, .. } = listing;
            if let Some(property) = goal {
                let fixed = HashMap::from_iter(view.levels.iter().copied().zip(values));
                let mut state = Vec::new();
                let is_found =
                    complete(&space.diagrams, states, &fixed, &mut state, &mut HashSet::default());
                assert!(is_found, "each combination of a view comes from some state");
                return Some(Discovery { property, state });
            }
        }
        None
    }

    /// The sets that a collection must keep.
    pub(crate) fn roots(&mut self) -> impl Iterator<Item = &mut Set> {
        self.views.iter_mut().map(|view| &mut view.judged)
    }
}

/// Goes through the new combinations of one view.
struct Listing<'l, 'a> {
    space: &'l mut Space<'a>,
    view: &'l mut View,
    decided: &'l mut Vec<usize>,
    /// The present combination, as far as it is chosen. It stays if it decides a goal.
    values: Vec<u32>,
    goal: Option<usize>,
}

impl Listing<'_, '_> {
    /// Judges what `all` has beyond its subset `old`. Returns whether to go on.
    fn list(&mut self, all: Set, old: Set) -> bool {
        if all == old {
            return true;
        }
        if all == END {
            return self.judge_combination();
        }

        let level = self.view.levels[self.values.len()];
        for position in self.space.diagrams.positions(all) {
            let Edge { value, child } = self.space.diagrams.edge(position);
            let old_child = self.space.diagrams.child(old, value);
            if child == old_child {
                continue;
            }

            if self.space.layout.levels[level] != Level::Link {
                self.space.actors.show_server(value);
            }
            self.values.push(value);
            if !self.list(child, old_child) {
                return false;
            }
            self.values.pop();
        }
        true
    }

    fn judge_combination(&mut self) -> bool {
        let Space { actors, layout, changes, .. } = self.space;

        let has_links = self.view.levels.len() > layout.incoming.len();
        if has_links {
            let chosen = self.view.levels.iter().zip(&self.values);
            let links = chosen.filter(|(level, _)| layout.levels[**level] == Level::Link);
            let messages = links.flat_map(|(level, value)| &changes.contents[*level][*value]);
            actors.show_messages(&Vec::from_iter(messages.copied()));
        }

        self.view.questions.retain(|question| {
            let is_decided = actors.decides(question.property);
            if is_decided {
                self.decided.push(question.property);
                self.goal = self.goal.or(question.is_goal.then_some(question.property));
            }
            !is_decided
        });
        self.goal.is_none() && !self.view.questions.is_empty() && !self.space.is_stopped()
    }
}

/// The set at `level`, with only the `kept` levels.
fn project(
    diagrams: &mut Diagrams,
    set: Set,
    level: usize,
    kept: &[usize],
    known: &mut HashMap<Set, Set>,
) -> Set {
    let Some((&next_kept, later)) = kept.split_first() else { return END };
    if let Some(projection) = known.get(&set) {
        return *projection;
    }

    let mut projection = EMPTY;
    if level == next_kept {
        let draft = diagrams.begin();
        for position in diagrams.positions(set) {
            let Edge { value, child } = diagrams.edge(position);
            let child = project(diagrams, child, level + 1, later, known);
            diagrams.add(value, child);
        }
        projection = diagrams.finish(draft);
    } else {
        for position in diagrams.positions(set) {
            let child = project(diagrams, diagrams.edge(position).child, level + 1, kept, known);
            projection = diagrams.union(projection, child);
        }
    }

    known.insert(set, projection);
    projection
}

/// Extends `state` to a member of the set that has the `fixed` values at their levels, if there is one.
/// Low values come first, so links stay empty where they can.
fn complete(
    diagrams: &Diagrams,
    set: Set,
    fixed: &HashMap<usize, u32>,
    state: &mut Vec<u32>,
    tried: &mut HashSet<Set>,
) -> bool {
    if set == END {
        return true;
    }
    if !tried.insert(set) {
        return false;
    }

    let wanted = fixed.get(&state.len());
    for edge in
        diagrams.edges(set).iter().filter(|it| wanted.is_none_or(|value| *value == it.value))
    {
        state.push(edge.value);
        if complete(diagrams, edge.child, fixed, state, tried) {
            return true;
        }
        state.pop();
    }
    false
}
