//! Finds a run to a state. Saturation keeps no paths, so this walks backwards through the learned
//! steps, one state at a time, and only through states that the search has found.
//!
//! Each such state has a way back, so the walk cannot get lost. It prefers the states that look
//! nearest to the start. The run is therefore short, but not always the shortest.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use foldhash::HashMap;

use crate::changes::{Change, Effect};
use crate::diagrams::Set;
use crate::interner::{Interner, SharedInterner, narrow};
use crate::layout::Level;
use crate::saturation::Space;
use crate::{Error, Event, Start, Step, Turn};

/// A step forwards, to a state that the walk has met earlier.
#[derive(Clone, Copy)]
struct Onwards {
    step: u32,
    change: Option<u32>,
    state: u32,
}

pub(crate) struct Walk<'w, 'a> {
    space: &'w mut Space<'a>,
    start: &'w Start,
    costs: Costs,
    /// For each local state, the positions of the steps that lead to it.
    arrivals: HashMap<u32, Vec<u32>>,
    /// For an effect and a value after it, the values before it.
    sources: HashMap<(u32, u32), Vec<u32>>,
    states: Interner<Vec<u32>>,
    /// For each state but the goal.
    onwards: HashMap<u32, Onwards>,
}

impl<'w, 'a> Walk<'w, 'a> {
    pub(crate) fn new(space: &'w mut Space<'a>, start: &'w Start) -> Self {
        let mut arrivals = HashMap::<u32, Vec<u32>>::default();
        for (position, step) in space.actors.steps().iter().enumerate() {
            arrivals.entry(step.after).or_default().push(narrow(position));
        }

        Walk {
            costs: Costs::new(space.actors.steps(), start),
            space,
            start,
            arrivals,
            sources: HashMap::default(),
            states: Interner::new(),
            onwards: HashMap::default(),
        }
    }

    /// A run from one of the `first` states to the goal, through the `found` ones. `None` if the
    /// caller has ended the search, or if there is no such run.
    pub(crate) fn run(
        mut self,
        first: Set,
        found: Set,
        goal: Vec<u32>,
    ) -> Result<Option<Vec<Turn>>, Error> {
        let mut queue = BinaryHeap::from([Reverse((0, self.states.number(goal)))]);

        while let Some(Reverse((_, later))) = queue.pop() {
            if self.space.diagrams.contains(first, &self.states[later]) {
                return self.forwards(later).map(Some);
            }
            if self.space.is_stopped() {
                break;
            }

            for (state, onwards) in self.predecessors(later, found)? {
                let cost = self.cost(&state);
                let unused = self.states.len();
                if self.states.number(state) == unused {
                    self.onwards.insert(unused, onwards);
                    queue.push(Reverse((cost, unused)));
                }
            }
        }
        Ok(None)
    }

    fn predecessors(&mut self, later: u32, found: Set) -> Result<Vec<(Vec<u32>, Onwards)>, Error> {
        let state = self.states[later].clone();
        let in_flight = self.messages(&state);
        let mut all = Vec::new();

        for (level, &local) in state.iter().enumerate() {
            let Level::Server(_) = self.space.layout.levels[level] else { continue };

            for position in self.arrivals.get(&local).cloned().unwrap_or_default() {
                let Space { actors, layout, changes, .. } = self.space;
                let step = &actors.steps()[position];

                // Before such a step, a lossy network has all that it has afterwards.
                let is_vain =
                    step.before == local && !step.sent.iter().any(|it| in_flight.contains(it));
                if is_vain && changes.links.is_lossy {
                    continue;
                }

                let mut earlier = state.clone();
                earlier[level] = step.before;
                let change = changes.of_step(step, layout, *actors)?;

                let onwards = Onwards { step: position, change, state: later };
                let candidates = self.undo(earlier, change).into_iter();
                let real = candidates.filter(|it| self.space.diagrams.contains(found, it));
                all.extend(real.map(|it| (it, onwards)));
            }
        }
        Ok(all)
    }

    /// The states that these changes can turn into this one.
    fn undo(&mut self, state: Vec<u32>, first: Option<u32>) -> Vec<Vec<u32>> {
        let mut states = vec![state];
        for change in self.space.changes.chain(first) {
            let mut earlier = Vec::new();
            for mut state in states {
                for &value in self.sources(change, state[change.level]) {
                    state[change.level] = value;
                    earlier.push(state.clone());
                }
            }
            states = earlier;
        }
        states
    }

    fn sources(&mut self, Change { level, effect, .. }: Change, after: u32) -> &[u32] {
        let Space { actors, layout, changes, .. } = self.space;

        self.sources.entry((effect, after)).or_insert_with(|| {
            let mut values = Vec::from_iter(0..changes.contents[level].len());
            values.retain(|value| {
                changes.apply(effect, *value, *actors).any(|it| changes.result(it) == after)
            });

            // All other values only add messages to the shortest, which the link may as well lose earlier.
            if changes.links.is_lossy && layout.levels[level] == Level::Link {
                values.sort_by_key(|value| changes.contents[level][*value].len());
                values.truncate(1);
            }
            values
        })
    }

    fn messages(&self, state: &[u32]) -> Vec<u32> {
        let links = self.space.layout.links();
        links.flat_map(|it| &self.space.changes.contents[it][state[it]]).copied().collect()
    }

    fn cost(&self, state: &[u32]) -> u64 {
        let servers = self.space.layout.servers().map(|it| self.costs.of_local(state[it]));
        let messages = self.messages(state).into_iter().map(|it| self.costs.of_message(it));
        servers.chain(messages).fold(0, u64::saturating_add)
    }

    /// The run from this first state to the goal, with the losses that its steps imply.
    fn forwards(&self, mut state: u32) -> Result<Vec<Turn>, Error> {
        let changes = &self.space.changes;
        let content =
            |state: u32, level: usize| &changes.contents[level][self.states[state][level]];

        let mut turns = Vec::new();
        let at_first = self.space.by_level(&self.start.messages)?;
        for level in self.space.layout.links() {
            turns.extend(losses(at_first[level].clone(), content(state, level)));
        }

        while let Some(onwards) = self.onwards.get(&state) {
            turns.push(Turn::Step(onwards.step));

            for Change { level, effect, .. } in changes.chain(onwards.change) {
                let (_, Effect::Link(traffic)) = &changes.effects[effect] else { continue };
                let all = changes.links.after(content(state, level).clone(), traffic);
                let all = all.expect("the walk has undone this step");
                turns.extend(losses(all, content(onwards.state, level)));
            }
            state = onwards.state;
        }
        Ok(turns)
    }
}

fn losses(mut messages: Vec<u32>, kept: &[u32]) -> impl Iterator<Item = Turn> {
    for message in kept {
        let position = messages.iter().position(|it| it == message);
        messages.remove(position.expect("a loss adds no message"));
    }
    messages.into_iter().map(Turn::Loss)
}

/// Estimates how many steps it takes to reach a local state, or to send a message. A step costs one
/// more than its local state and its message together, as if they never stood in each other's way.
struct Costs {
    locals: HashMap<u32, u64>,
    messages: HashMap<u32, u64>,
}

impl Costs {
    fn new(steps: &SharedInterner<Step>, start: &Start) -> Costs {
        let mut costs = Costs {
            locals: start.locals.iter().map(|it| (*it, 0)).collect(),
            messages: start.messages.iter().map(|it| (*it, 0)).collect(),
        };

        let mut has_changed = true;
        while has_changed {
            has_changed = false;
            for step in steps.iter() {
                let of_event = match step.event {
                    Event::Message(message) => costs.of_message(message),
                    Event::Timer(_) => 0,
                };
                let cost = costs.of_local(step.before).saturating_add(of_event).saturating_add(1);

                has_changed |= lower(&mut costs.locals, step.after, cost);
                for &message in &step.sent {
                    has_changed |= lower(&mut costs.messages, message, cost);
                }
            }
        }
        costs
    }

    fn of_local(&self, local: u32) -> u64 {
        self.locals.get(&local).copied().unwrap_or(u64::MAX)
    }

    fn of_message(&self, message: u32) -> u64 {
        self.messages.get(&message).copied().unwrap_or(u64::MAX)
    }
}

/// Returns whether this cost is lower than the known one.
fn lower(costs: &mut HashMap<u32, u64>, item: u32, cost: u64) -> bool {
    let known = costs.entry(item).or_insert(u64::MAX);
    let is_lower = cost < *known;
    *known = cost.min(*known);
    is_lower
}
