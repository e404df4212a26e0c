//! Calls the model's own conditions on the states that are new.
//!
//! A *view* keeps only the levels that some conditions read. Billions of states then shrink to few
//! enough combinations to list them, and each combination is judged once. Some views also replace each
//! server by the first that has the same outline, which leaves far fewer combinations.

use foldhash::{HashMap, HashSet};

use crate::changes::NO_MESSAGES;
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
    /// Whether it keeps only the outline of each server.
    is_outlined: bool,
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
            let is_outlined = matches!(reads, Reads::Outlines | Reads::OutlinesAndOneLink);
            View { levels, is_outlined, questions, judged: EMPTY }
        };

        let mut views = vec![view(Reads::Outlines, Vec::new()), view(Reads::Servers, Vec::new())];
        for reads in [Reads::OutlinesAndOneLink, Reads::OneLink] {
            views.extend(layout.links().map(|link| view(reads, vec![link])));
            if layout.links().next().is_none() {
                views.push(view(reads, Vec::new()));
            }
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

            let all = view.project(space, states, 0, &mut HashMap::default());
            let old = std::mem::replace(&mut view.judged, all);

            space.actors.show_messages(&[]);
            let values = Vec::new();
            let mut listing =
                Listing { space, view, decided: &mut self.decided, values, goal: None };
            listing.list(all, old);

            let Listing { values, goal, .. } = listing;
            if let Some(property) = goal {
                let fixed = HashMap::from_iter(view.levels.iter().copied().zip(values));
                let fits = |level, value| {
                    fixed.get(&level).is_none_or(|it| *it == view.seen(space, level, value))
                };
                let mut state = Vec::new();
                let is_found =
                    complete(&space.diagrams, states, &fits, &mut state, &mut HashSet::default());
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

/// The number of different combinations of servers in these states. `None` beyond 128 bits.
pub(crate) fn count_combinations(space: &mut Space, states: Set) -> Option<u128> {
    let mut levels = Vec::from_iter(space.layout.servers());
    levels.sort_unstable();

    let view = View { levels, is_outlined: false, questions: Vec::new(), judged: EMPTY };
    let servers = view.project(space, states, 0, &mut HashMap::default());
    space.diagrams.count(servers)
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

impl View {
    /// What the view makes of a value at one of its levels.
    fn seen(&self, space: &Space, level: usize, value: u32) -> u32 {
        let is_server = space.layout.levels[level] != Level::Link;
        if self.is_outlined && is_server { space.actors.outline(value) } else { value }
    }

    /// What the view keeps of the set at `level`.
    fn project(
        &self,
        space: &mut Space,
        set: Set,
        level: usize,
        known: &mut HashMap<Set, Set>,
    ) -> Set {
        if self.levels.last().is_none_or(|last| level > *last) {
            return END;
        }

        let is_kept = self.levels.contains(&level);
        if !is_kept && space.changes.links.is_lossy {
            // The empty link has below it all that any other value has.
            return self.project(space, space.diagrams.child(set, NO_MESSAGES), level + 1, known);
        }
        if let Some(projection) = known.get(&set) {
            return *projection;
        }

        let mut projection = EMPTY;
        if is_kept {
            let draft = space.diagrams.begin();
            for position in space.diagrams.positions(set) {
                let Edge { value, child } = space.diagrams.edge(position);
                let child = self.project(space, child, level + 1, known);
                space.diagrams.add(self.seen(space, level, value), child);
            }
            space.diagrams.sort(&draft);
            projection = space.diagrams.finish(draft);
        } else {
            for position in space.diagrams.positions(set) {
                let child =
                    self.project(space, space.diagrams.edge(position).child, level + 1, known);
                projection = space.diagrams.union(projection, child);
            }
        }

        known.insert(set, projection);
        projection
    }
}

/// Extends `state` to a member of the set in which each value `fits` its level, if there is one.
/// Low values come first, so links stay empty where they can.
fn complete(
    diagrams: &Diagrams,
    set: Set,
    fits: &dyn Fn(usize, u32) -> bool,
    state: &mut Vec<u32>,
    tried: &mut HashSet<Set>,
) -> bool {
    if set == END {
        return true;
    }
    if !tried.insert(set) {
        return false;
    }

    let level = state.len();
    for edge in diagrams.edges(set).iter().filter(|it| fits(level, it.value)) {
        state.push(edge.value);
        if complete(diagrams, edge.child, fits, state, tried) {
            return true;
        }
        state.pop();
    }
    false
}
