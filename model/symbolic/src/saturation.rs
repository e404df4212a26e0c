//! Finds the reachable states by saturation, and learns the steps on the way.
//!
//! The *closure* of a set at some level adds all that the servers from that level down can reach by
//! themselves. The closure at the top is the result.
//!
//! A closure can *pause*: each level then returns the states that it has so far, which are all
//! reachable. So the search can judge and free memory even if some closure would never end.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};

use foldhash::HashMap;

use crate::actors::Actors;
use crate::cache::Cache;
use crate::changes::{Changes, Links};
use crate::diagrams::{Diagrams, EMPTY, END, Edge, Set};
use crate::inboxes::Inboxes;
use crate::interner::Interner;
use crate::layout::{Layout, Level};
use crate::relations::{Choice, Relation, any_of};
use crate::watch::Watch;
use crate::{Error, Start, Step};

/// A link with so many results of one step is more than a small piece of work, and so gets a report.
const MANY_RESULTS: usize = 256;

/// Steps as saturation needs them: the server's next state, and what they do further down.
#[derive(Clone, Copy)]
struct Move {
    after: u32,
    relation: Relation,
}

/// An amount of work. A bug in an actor can add steps for ever without adding a node.
#[derive(Clone, Copy)]
pub(crate) struct Size {
    pub(crate) cells: usize,
    pub(crate) steps: usize,
}

pub(crate) struct Space<'a> {
    pub(crate) actors: &'a mut dyn Actors,
    pub(crate) layout: Layout,
    pub(crate) diagrams: Diagrams,
    pub(crate) changes: Changes,
    pub(crate) watch: Watch<'a>,
    /// Whether some state has a step that only a full link prevents.
    pub(crate) has_cut_steps: bool,
    choices: Interner<Choice>,
    images: Cache,
    inboxes: Inboxes,
    /// The moves of a local state for the messages of an inbox, or else for its timers.
    moves: HashMap<(u32, Option<u32>), Box<[Move]>>,
    pause_at: Size,
    is_paused: bool,
    error: Option<Error>,
}

/// A node at a server's level, while it grows.
pub(crate) struct Frontier {
    level: usize,
    server: usize,
    /// In the order of their local states.
    entries: Vec<Entry>,
    /// The local states whose steps have not met all of their set yet, each with its rank.
    waiting: BinaryHeap<Reverse<(u128, u32)>>,
}

struct Entry {
    local: u32,
    set: Set,
    /// A subset of `set` that is its own closure.
    closed: Set,
    is_waiting: bool,
}

impl<'a> Space<'a> {
    pub(crate) fn new(
        actors: &'a mut dyn Actors,
        layout: Layout,
        links: Links,
        watch: Watch<'a>,
    ) -> Self {
        Space {
            actors,
            changes: Changes::new(links, &layout),
            layout,
            diagrams: Diagrams::new(),
            watch,
            has_cut_steps: false,
            choices: Interner::new(),
            images: Cache::new(),
            inboxes: Inboxes::new(),
            moves: HashMap::default(),
            pause_at: Size { cells: 0, steps: 0 },
            is_paused: false,
            error: None,
        }
    }

    /// The first state, and what losses make of it.
    pub(crate) fn first_states(&mut self, start: &Start) -> Result<Set, Error> {
        let summaries = start.locals.iter().map(|it| self.actors.summary(*it));
        let summaries = summaries.collect::<Option<Vec<u32>>>();
        let summaries = summaries.filter(|it| self.actors.allows(it)).ok_or(Error::BadStart)?;
        let messages = self.by_level(&start.messages)?;
        messages.iter().try_for_each(|it| self.changes.links.admit_burst(it))?;

        let mut set = END;
        for level in (0..self.layout.levels.len()).rev() {
            let contents = &mut self.changes.contents[level];
            let values = match self.layout.levels[level] {
                Level::Server(server) => vec![start.locals[server]],
                Level::Totals => vec![contents.number(summaries.clone())],
                Level::Link => {
                    let remains = self.changes.links.with_losses(&messages[level]);
                    remains.into_iter().map(|it| contents.number(it)).collect()
                }
            };

            let draft = self.diagrams.begin();
            for value in values {
                self.diagrams.add(value, set);
            }
            self.diagrams.sort(&draft);
            set = self.diagrams.finish(draft);
        }
        Ok(set)
    }

    /// Tests that the model's boundary agrees with the guide, on all that the search has met.
    pub(crate) fn confirm_guide(&self, start: &Start) -> Result<(), Error> {
        let contents = &self.changes.contents;
        let links = self.layout.links().map(|level| &contents[level]);
        let held = links.flat_map(|link| (0..link.len()).flat_map(|value| &link[value]));

        let messages = Vec::from_iter(held.copied());
        self.actors.confirm_guide(start, &contents[self.layout.totals()], &messages)
    }

    /// For each level, the messages that are on its link, sorted.
    pub(crate) fn by_level(&self, messages: &[u32]) -> Result<Vec<Vec<u32>>, Error> {
        let mut levels = vec![Vec::new(); self.layout.levels.len()];
        for &message in messages {
            let link = &mut levels[self.layout.link(self.actors.ends(message))?];
            link.push(message);
            link.sort_unstable();
        }
        Ok(levels)
    }

    /// A set at a server's level. A local state waits if it has more states than in the subset `closed`.
    pub(crate) fn frontier(&self, set: Set, closed: Set, level: usize) -> Frontier {
        let Level::Server(server) = self.layout.levels[level] else {
            unreachable!("only a server's level takes steps");
        };

        let entries = Vec::from_iter(self.diagrams.edges(set).iter().map(|edge| {
            let closed = self.diagrams.child(closed, edge.value);
            Entry { local: edge.value, set: edge.child, closed, is_waiting: edge.child != closed }
        }));
        let waiting = entries.iter().filter(|it| it.is_waiting);
        let waiting = waiting.map(|it| Reverse((self.actors.rank(it.local), it.local))).collect();
        Frontier { level, server, entries, waiting }
    }

    /// All states of the frontier.
    pub(crate) fn states(&mut self, frontier: &Frontier) -> Set {
        let draft = self.diagrams.begin();
        for entry in &frontier.entries {
            self.diagrams.add(entry.local, entry.set);
        }
        self.diagrams.finish(draft)
    }

    /// Works on the top level until it has this size. A pause costs repeated work, so the lower levels
    /// pause only at twice that size. Returns whether they had to.
    pub(crate) fn advance(&mut self, top: &mut Frontier, size: Size) -> Result<bool, Error> {
        self.pause_at = Size { cells: 2 * size.cells, steps: 2 * size.steps };
        self.is_paused = false;

        while self.take_up(top) && !self.has_reached(size) {}
        self.error.take().map_or(Ok(self.is_paused), Err)
    }

    pub(crate) fn size(&self) -> Size {
        Size { cells: self.diagrams.cells(), steps: self.actors.steps().len() as usize }
    }

    fn has_reached(&self, limit: Size) -> bool {
        let Size { cells, steps } = self.size();
        cells >= limit.cells || steps >= limit.steps
    }

    /// Counts a small piece of work. Returns whether the caller has ended the search.
    pub(crate) fn is_stopped(&mut self) -> bool {
        if self.watch.tick() {
            self.report();
        }
        self.watch.is_stopped
    }

    pub(crate) fn report(&mut self) {
        self.watch.report(self.diagrams.bytes() + self.images.bytes() + self.inboxes.known.bytes());
    }

    /// Keeps only the nodes of the frontier and of these sets, and gives them new numbers.
    pub(crate) fn collect<'s>(
        &mut self,
        top: &'s mut Frontier,
        others: impl Iterator<Item = &'s mut Set>,
    ) {
        let roots =
            top.entries.iter_mut().flat_map(|it| [&mut it.set, &mut it.closed]).chain(others);
        let moved = self.diagrams.collect(roots);

        self.images.renumber(|[set, change, image]| {
            Some([moved.new_number(set)?, change, moved.new_number(image)?])
        });
        self.inboxes
            .known
            .renumber(|[set, link, inbox]| Some([moved.new_number(set)?, link, inbox]));
        self.diagrams.recycle(moved);
    }

    /// No step leaves the subset `closed`, so only the other states need work.
    fn closure(&mut self, set: Set, closed: Set, level: usize) -> Set {
        if level > self.layout.last_server || set == closed || self.is_paused {
            return set;
        }
        if let Some(known) = self.diagrams.closure(set) {
            return known;
        }

        let closure = if self.layout.levels[level] == Level::Link {
            let draft = self.diagrams.begin();
            for position in self.diagrams.positions(set) {
                let Edge { value, child } = self.diagrams.edge(position);
                let child = self.closure(child, self.diagrams.child(closed, value), level + 1);
                self.diagrams.add(value, child);
            }
            self.diagrams.finish_like(draft, &[set])
        } else {
            let mut frontier = self.frontier(set, closed, level);
            while self.take_up(&mut frontier) {}
            self.states(&frontier)
        };

        if !self.is_paused {
            self.diagrams.note_closure(set, closure);
            self.diagrams.note_closure(closure, closure);
        }
        closure
    }

    /// Takes all steps of the waiting local state with the lowest rank. Returns whether to go on.
    fn take_up(&mut self, frontier: &mut Frontier) -> bool {
        let Some(&Reverse((_, local))) = frontier.waiting.peek() else { return false };
        let position = frontier.position(local).expect("a waiting state has an entry");
        let below = frontier.level + 1;

        // The steps that leave this server as it is come first, so that the others start from more states.
        let mut moves = Vec::new();
        let mut set = frontier.entries[position].set;
        loop {
            let closed = self.closure(set, frontier.entries[position].closed, below);
            self.list_moves(local, closed, frontier, &mut moves);

            set = closed;
            for step in moves.iter().filter(|it| it.after == local) {
                set = self.image(set, below, step.relation);
            }

            frontier.entries[position].set = set;
            if self.must_pause() {
                return false;
            }
            frontier.entries[position].closed = closed;
            if set == closed {
                break;
            }
        }

        frontier.waiting.pop();
        frontier.entries[position].is_waiting = false;
        for step in moves.iter().filter(|it| it.after != local) {
            let image = self.image(set, below, step.relation);
            self.extend(frontier, step.after, image);
        }
        true
    }

    fn must_pause(&mut self) -> bool {
        self.images.reserve(self.diagrams.nodes());
        self.inboxes.known.reserve(self.diagrams.nodes());

        self.is_paused |=
            self.is_stopped() || self.error.is_some() || self.has_reached(self.pause_at);
        self.is_paused
    }

    /// Adds these states below a local state, which then waits if any of them is new.
    fn extend(&mut self, frontier: &mut Frontier, local: u32, states: Set) {
        if states == EMPTY {
            return;
        }

        let position = frontier.position(local).unwrap_or_else(|position| {
            frontier
                .entries
                .insert(position, Entry { local, set: EMPTY, closed: EMPTY, is_waiting: false });
            position
        });
        let entry = &mut frontier.entries[position];

        let union = self.diagrams.union(entry.set, states);
        if union != entry.set && !entry.is_waiting {
            entry.is_waiting = true;
            frontier.waiting.push(Reverse((self.actors.rank(local), local)));
        }
        entry.set = union;
    }

    /// The states that the relation makes of this set.
    fn image(&mut self, set: Set, level: usize, relation: Relation) -> Set {
        let number = match relation {
            Relation::Nothing => return EMPTY,
            Relation::Same => return set,
            Relation::Choice(number) => number,
        };
        if let Some(known) = self.images.get(set.0, number) {
            return Set(known);
        }

        let draft = self.diagrams.begin();
        let mut lower = relation;
        while let Relation::Choice(number) = lower
            && self.choices[number].level == level
        {
            self.add_effect(set, self.choices[number]);
            lower = self.choices[number].other;
        }

        if lower != Relation::Nothing {
            for position in self.diagrams.positions(set) {
                let Edge { value, child } = self.diagrams.edge(position);
                let child = self.image(child, level + 1, lower);
                self.diagrams.add(value, child);
            }
        }
        if lower != relation {
            self.diagrams.sort(&draft);
        }

        let image = self.diagrams.finish_like(draft, &[set]);
        self.images.put(set.0, number, image.0);
        image
    }

    /// Adds to the innermost draft what this choice's effect makes of the set at its level.
    fn add_effect(&mut self, set: Set, Choice { level, effect, rest, .. }: Choice) {
        // One image can take long. A search that has ended uses no set again, so it may be wrong.
        if self.is_stopped() {
            return;
        }

        for position in self.diagrams.positions(set) {
            let Edge { value, child } = self.diagrams.edge(position);
            let results = self.changes.apply(effect, value, self.actors);
            if results.len() >= MANY_RESULTS {
                self.report();
                if self.watch.is_stopped {
                    return;
                }
            }

            if !results.is_empty() {
                let child = self.image(child, level + 1, rest);
                results.for_each(|it| self.diagrams.add(self.changes.result(it), child));
            } else if !self.has_cut_steps && self.changes.overflows.contains(&(effect, value)) {
                // The lower levels may forbid the step anyway, or note a cut of their own.
                let is_possible = self.image(child, level + 1, rest) != EMPTY;
                self.has_cut_steps |= is_possible;
            }
        }
    }

    /// The moves of a local state for its timers, and for each message that the set has for it.
    fn list_moves(&mut self, local: u32, set: Set, frontier: &Frontier, moves: &mut Vec<Move>) {
        moves.clear();
        self.add_moves(local, None, moves);

        for position in 0..self.layout.incoming[frontier.server].len() {
            let link = self.layout.incoming[frontier.server][position];
            let parts = (&self.layout, &self.diagrams, &self.changes);
            let inbox = self.inboxes.of(set, frontier.level + 1, link, parts);
            self.add_moves(local, Some(inbox), moves);
        }
    }

    fn add_moves(&mut self, local: u32, inbox: Option<u32>, moves: &mut Vec<Move>) {
        if let Some(known) = self.moves.get(&(local, inbox)) {
            return moves.extend_from_slice(known);
        }

        match self.learn(local, inbox) {
            Ok(learned) => {
                moves.extend_from_slice(&learned);
                self.moves.insert((local, inbox), learned.into());
            }
            Err(error) => self.error = Some(error),
        }
    }

    fn learn(&mut self, local: u32, inbox: Option<u32>) -> Result<Vec<Move>, Error> {
        let mut steps = Vec::new();
        match inbox {
            None => steps = self.actors.timeouts(local)?,
            Some(inbox) => {
                for &message in &self.inboxes.all[inbox] {
                    steps.extend(self.actors.delivery(local, message)?);
                }
            }
        }

        let mut chains = BTreeMap::<u32, Vec<Option<u32>>>::new();
        for number in steps {
            let step = &self.actors.steps()[number];
            if self.adds_states(step) {
                // A move that leaves its server as it is also keeps the states from which it starts.
                let kept = || Vec::from_iter((step.after == local).then_some(None));
                let chain = self.changes.of_step(step, &self.layout, self.actors)?;
                chains.entry(step.after).or_insert_with(kept).push(chain);
            }
        }

        let moves = chains.into_iter().map(|(after, chains)| Move {
            after,
            relation: any_of(&chains, &self.changes, &mut self.choices),
        });
        Ok(moves.collect())
    }

    /// False also if the step takes its server outside the bounds.
    fn adds_states(&self, step: &Step) -> bool {
        // An ignored message stays in flight if it may repeat. Otherwise it is as good as lost.
        let Links { is_lossy, duplicates, .. } = self.changes.links;
        let is_ignored = step.after == step.before && step.sent.is_empty();
        !(is_ignored && (is_lossy || duplicates)) && self.actors.summary(step.after).is_some()
    }
}

impl Frontier {
    /// Whether no step leaves its states.
    pub(crate) fn is_closed(&self) -> bool {
        self.waiting.is_empty()
    }

    fn position(&self, local: u32) -> Result<usize, usize> {
        self.entries.binary_search_by_key(&local, |it| it.local)
    }
}
