//! Finds the reachable states by saturation, and learns the steps on the way.
//!
//! The *closure* of a set at some level adds all that the servers from that level down can reach by
//! themselves. The closure at the top is the result.
//!
//! A closure can *pause*: each level then returns the states that it has so far, which are all
//! reachable. So the search can judge and free memory even if some closure would never end.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::rc::Rc;

use foldhash::HashMap;

use crate::Error;
use crate::actors::{Actors, Start};
use crate::cache::Cache;
use crate::changes::{Change, Changes, Links};
use crate::diagrams::{Diagrams, EMPTY, END, Edge, Set};
use crate::inboxes::Inboxes;
use crate::layout::{Layout, Level};
use crate::table::Event;
use crate::watch::Watch;

/// A step as saturation needs it: the server's next state, and the first change further down.
#[derive(Clone, Copy)]
struct Move {
    after: u32,
    change: Option<u32>,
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
    images: Cache,
    inboxes: Inboxes,
    /// The moves of a local state for the messages of an inbox, or else for its timers.
    moves: HashMap<(u32, Option<u32>), Rc<[Move]>>,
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
            set = self.diagrams.finish_unsorted(draft);
        }
        Ok(set)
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

    /// A set at a server's level, in which all local states wait.
    pub(crate) fn frontier(&self, set: Set, level: usize) -> Frontier {
        let Level::Server(server) = self.layout.levels[level] else {
            unreachable!("only a server's level takes steps");
        };

        let edges = self.diagrams.edges(set).iter();
        let entry = |it: &Edge| Entry { local: it.value, set: it.child, is_waiting: true };
        let waiting = edges.clone().map(|it| Reverse((self.actors.rank(it.value), it.value)));
        Frontier { level, server, entries: edges.map(entry).collect(), waiting: waiting.collect() }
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
        Size { cells: self.diagrams.cells(), steps: self.actors.steps().len() }
    }

    fn has_reached(&self, limit: Size) -> bool {
        self.diagrams.cells() >= limit.cells || self.actors.steps().len() >= limit.steps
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
        let roots = top.entries.iter_mut().map(|it| &mut it.set).chain(others);
        let moved = self.diagrams.collect(roots);

        self.images.renumber(|[set, change, image]| {
            Some([moved.new_number(set)?, change, moved.new_number(image)?])
        });
        self.inboxes
            .known
            .renumber(|[set, link, inbox]| Some([moved.new_number(set)?, link, inbox]));
    }

    fn closure(&mut self, set: Set, level: usize) -> Set {
        if level > self.layout.last_server || self.is_paused {
            return set;
        }
        if let Some(known) = self.diagrams.closure(set) {
            return known;
        }

        let closure = if self.layout.levels[level] == Level::Link {
            let draft = self.diagrams.begin();
            for position in self.diagrams.positions(set) {
                let Edge { value, child } = self.diagrams.edge(position);
                let child = self.closure(child, level + 1);
                self.diagrams.add(value, child);
            }
            self.diagrams.finish(draft)
        } else {
            let mut frontier = self.frontier(set, level);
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
            let closed = self.closure(set, below);
            self.list_moves(local, closed, frontier, &mut moves);

            set = closed;
            for step in moves.iter().filter(|it| it.after == local) {
                let image = self.image(set, below, step.change);
                set = self.diagrams.union(set, image);
            }

            frontier.entries[position].set = set;
            if self.must_pause() {
                return false;
            }
            if set == closed {
                break;
            }
        }

        frontier.waiting.pop();
        frontier.entries[position].is_waiting = false;
        for step in moves.iter().filter(|it| it.after != local) {
            let image = self.image(set, below, step.change);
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
            frontier.entries.insert(position, Entry { local, set: EMPTY, is_waiting: false });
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

    /// The states of the set after this change and those that follow it.
    fn image(&mut self, set: Set, level: usize, change: Option<u32>) -> Set {
        let Some(number) = change else { return set };
        if let Some(known) = self.images.get(set.0, number) {
            return Set(known);
        }

        let Change { level: changed, effect, rest } = self.changes.all[number];
        let draft = self.diagrams.begin();
        let image = if level < changed {
            for position in self.diagrams.positions(set) {
                let Edge { value, child } = self.diagrams.edge(position);
                let child = self.image(child, level + 1, change);
                self.diagrams.add(value, child);
            }
            self.diagrams.finish(draft)
        } else {
            for position in self.diagrams.positions(set) {
                // One image can take long. A search that has ended uses no set again, so it may be wrong.
                if self.is_stopped() {
                    break;
                }

                let Edge { value, child } = self.diagrams.edge(position);
                let results = self.changes.apply(effect, value, self.actors);
                if !results.is_empty() {
                    let child = self.image(child, level + 1, rest);
                    results.for_each(|it| self.diagrams.add(self.changes.result(it), child));
                }
            }
            self.diagrams.finish_unsorted(draft)
        };

        self.images.put(set.0, number, image.0);
        image
    }

    /// The moves of a local state for its timers, and for each message that the set has for it.
    fn list_moves(&mut self, local: u32, set: Set, frontier: &Frontier, moves: &mut Vec<Move>) {
        moves.clear();
        self.add_moves(local, frontier.server, None, moves);

        for position in 0..self.layout.incoming[frontier.server].len() {
            let link = self.layout.incoming[frontier.server][position];
            let inbox =
                self.inboxes.of(set, frontier.level + 1, link, &self.diagrams, &self.changes);
            self.add_moves(local, frontier.server, Some(inbox), moves);
        }
    }

    fn add_moves(&mut self, local: u32, server: usize, inbox: Option<u32>, moves: &mut Vec<Move>) {
        if let Some(known) = self.moves.get(&(local, inbox)) {
            return moves.extend_from_slice(known);
        }

        let events: Vec<Event> = match inbox {
            Some(inbox) => self.inboxes.all[inbox].iter().copied().map(Event::Message).collect(),
            None => (0..self.actors.timer_count(local)).map(Event::Timer).collect(),
        };

        let start = moves.len();
        for event in events {
            match self.learn(local, server, event) {
                Ok(learned) => moves.extend(learned),
                Err(error) => self.error = Some(error),
            }
        }
        self.moves.insert((local, inbox), moves[start..].into());
    }

    /// `None` if the event adds no state, or takes the server outside the bounds.
    fn learn(&mut self, local: u32, server: usize, event: Event) -> Result<Option<Move>, Error> {
        let Some(position) = self.actors.step(local, event)? else { return Ok(None) };
        let step = &self.actors.steps()[position as usize];

        // An ignored message stays in flight if it may repeat. Otherwise it is as good as lost.
        let Links { is_lossy, duplicates, .. } = self.changes.links;
        let is_ignored = step.after == local && step.sent.is_empty();
        if (is_ignored && (is_lossy || duplicates)) || self.actors.summary(step.after).is_none() {
            return Ok(None);
        }

        let change = self.changes.of_step(step, server, &self.layout, self.actors)?;
        Ok(Some(Move { after: step.after, change }))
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
