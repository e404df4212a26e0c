//! Calls the model's own conditions on each combination of servers once, and counts the combinations.
//!
//! Classes overlap. So a *view* unites what some conditions read of them in a decision diagram, and
//! judges only what the diagram has gained.

use foldhash::{HashMap, HashSet};

use super::explore::Explorer;
use super::settle::States;
use crate::diagrams::{Diagrams, EMPTY, END, Edge, Set};
use crate::interner::Interner;
use crate::{Error, Question, Reads};

/// In place of a message: the network is empty.
const NO_MESSAGE: u32 = u32::MAX;

/// Diagrams of fewer cells keep all their nodes.
const FEW_CELLS: usize = 1 << 22;

pub(super) struct Combinations {
    diagrams: Diagrams,
    /// The last view has all combinations of servers.
    views: Vec<View>,
    /// The values that a class allows at one level of a view, sorted.
    choices: Interner<Vec<u32>>,
    /// The numbers among the `choices` of these states, and of their outlines.
    known: HashMap<(States, bool), u32>,
    /// The cells that were left after the last collection.
    kept_cells: usize,
    /// The positions of the properties that some state has decided.
    pub(super) decided: Vec<usize>,
}

struct View {
    is_outlined: bool,
    /// Whether a last level has one message.
    has_message: bool,
    /// Those that no state has decided yet.
    questions: Vec<Question>,
    products: HashSet<Vec<u32>>,
    judged: Set,
}

/// A state that decides a goal.
pub(super) struct Discovery {
    pub(super) property: usize,
    pub(super) class: u32,
    pub(super) locals: Vec<u32>,
}

impl Combinations {
    pub(super) fn new(questions: &[Question]) -> Combinations {
        let view = |reads: Reads| View {
            is_outlined: matches!(reads, Reads::Outlines | Reads::OutlinesAndOneLink),
            has_message: matches!(reads, Reads::OneLink | Reads::OutlinesAndOneLink),
            questions: questions.iter().filter(|it| it.reads == reads).copied().collect(),
            products: HashSet::default(),
            judged: EMPTY,
        };

        let reads = [Reads::Outlines, Reads::OutlinesAndOneLink, Reads::OneLink, Reads::Servers];
        Combinations {
            diagrams: Diagrams::new(),
            views: reads.map(view).into(),
            choices: Interner::new(),
            known: HashMap::default(),
            kept_cells: 0,
            decided: Vec::new(),
        }
    }

    /// The number of combinations of servers in all classes so far.
    pub(super) fn count(&self) -> Result<u128, Error> {
        let servers = self.views.last().expect("there are four views");
        self.diagrams.count(servers.judged).ok_or(Error::TooManyStates)
    }

    /// Whether a question that reads a message is undecided.
    pub(super) fn misses_a_message(&self) -> bool {
        self.views.iter().any(|it| it.has_message && !it.questions.is_empty())
    }

    /// Judges these classes. It stops at a goal, or if the caller asks.
    pub(super) fn judge(&mut self, explorer: &mut Explorer, classes: &[u32]) -> Option<Discovery> {
        for position in 0..self.views.len() {
            let is_counted = position + 1 == self.views.len();
            if self.views[position].questions.is_empty() && !is_counted {
                continue;
            }

            let old = self.views[position].judged;
            self.add(position, explorer, classes);

            let Combinations { diagrams, views, decided, .. } = self;
            let view = &mut views[position];
            let all = view.judged;
            let mut listing =
                Listing { explorer, diagrams, view, decided, values: Vec::new(), goal: None };
            listing.explorer.settler.moves.actors.show_messages(&[]);
            listing.list(all, old);

            if let Listing { goal: Some(property), values, .. } = listing {
                return Some(self.locate(position, explorer, classes, property, &values));
            }
        }

        if self.diagrams.cells() > FEW_CELLS.max(4 * self.kept_cells) {
            self.diagrams.collect(self.views.iter_mut().map(|it| &mut it.judged));
            self.kept_cells = self.diagrams.cells();
        }
        None
    }

    fn add(&mut self, view: usize, explorer: &Explorer, classes: &[u32]) {
        let mut products = Vec::new();
        for &class in classes {
            let product = self.product(view, explorer, class);
            if self.views[view].products.insert(product.clone()) {
                products.push(product);
            }
        }

        products.sort_unstable();
        let gained = self.unite(&products, 0);
        self.views[view].judged = self.diagrams.union(self.views[view].judged, gained);
    }

    /// The diagram of these sorted products, from this level on.
    fn unite(&mut self, products: &[Vec<u32>], level: usize) -> Set {
        if products.first().is_some_and(|it| it.len() == level) {
            return END;
        }

        let draft = self.diagrams.begin();
        for alike in products.chunk_by(|a, b| a[level] == b[level]) {
            let rest = self.unite(alike, level + 1);
            for &value in &self.choices[alike[0][level]] {
                self.diagrams.add(value, rest);
            }
        }
        self.diagrams.sort(&draft);
        self.diagrams.finish(draft)
    }

    /// The number of the class's choices at each level of this view.
    fn product(&mut self, view: usize, explorer: &Explorer, class: u32) -> Vec<u32> {
        let View { is_outlined, has_message, .. } = self.views[view];
        let moves = &explorer.settler.moves;
        let class = explorer.class(class);
        let mut number = |mut values: Vec<u32>| {
            values.sort_unstable();
            values.dedup();
            self.choices.number(values)
        };

        let mut product = Vec::new();
        for states in class.servers.iter().map(|it| it.states) {
            let locals = explorer.settler.lists[states].iter();
            let values = locals.map(|it| if is_outlined { moves.actors.outline(*it) } else { *it });
            let known = self.known.entry((states, is_outlined));
            product.push(*known.or_insert_with(|| number(values.collect())));
        }

        if has_message {
            let all = class.network.iter().map(|it| &moves.messages[*it]);
            let real = all.filter(|it| !it.is_stand_in);
            product.push(number(real.map(|it| it.in_table).chain([NO_MESSAGE]).collect()));
        }
        product
    }

    /// Finds a class and a state that have these values of this view.
    fn locate(
        &mut self,
        view: usize,
        explorer: &Explorer,
        classes: &[u32],
        property: usize,
        values: &[u32],
    ) -> Discovery {
        let class = classes.iter().copied().find(|class| {
            let product = self.product(view, explorer, *class);
            product.iter().zip(values).all(|(choices, it)| self.choices[*choices].contains(it))
        });
        let class = class.expect("each combination of a view comes from some class");

        let actors = &explorer.settler.moves.actors;
        let seen = |local| if self.views[view].is_outlined { actors.outline(local) } else { local };
        let locals = explorer.class(class).servers.iter().zip(values).map(|(options, value)| {
            let mut states = explorer.settler.lists[options.states].iter().copied();
            states.find(|it| seen(*it) == *value).expect("the class has this value")
        });
        Discovery { property, class, locals: locals.collect() }
    }
}

/// Goes through the new combinations of one view.
struct Listing<'l, 'a> {
    explorer: &'l mut Explorer<'a>,
    diagrams: &'l Diagrams,
    view: &'l mut View,
    decided: &'l mut Vec<usize>,
    /// The present combination, as far as it is chosen. It stays if it decides a goal.
    values: Vec<u32>,
    goal: Option<usize>,
}

impl Listing<'_, '_> {
    /// Judges what `all` has beyond its subset `old`. Returns whether to go on.
    fn list(&mut self, all: Set, old: Set) -> bool {
        if all == old || self.view.questions.is_empty() {
            return true;
        }
        if all == END {
            return self.judge_combination();
        }

        let is_server = self.values.len() < self.explorer.settler.moves.servers;
        for &Edge { value, child } in self.diagrams.edges(all) {
            let old_child = self.diagrams.child(old, value);
            if child == old_child {
                continue;
            }

            let actors = &mut self.explorer.settler.moves.actors;
            match value {
                _ if is_server => actors.show_server(value),
                NO_MESSAGE => actors.show_messages(&[]),
                _ => actors.show_messages(&[value]),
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
        let actors = &self.explorer.settler.moves.actors;
        self.view.questions.retain(|question| {
            let is_decided = actors.decides(question.property);
            if is_decided {
                self.decided.push(question.property);
                self.goal = self.goal.or(question.is_goal.then_some(question.property));
            }
            !is_decided
        });
        self.goal.is_none() && !self.explorer.settler.moves.watch.is_stopped_now()
    }
}
