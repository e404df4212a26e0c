//! Remembers a run to each situation, so that later walks can go on from the rare ones.

use std::iter::successors;
use std::rc::Rc;

use foldhash::HashMap;

use super::dice::Dice;
use crate::{Action, State};

/// Up to this many steps, a later run to a situation sometimes replaces a shorter one.
const DEPTH: usize = 150;

/// A state, with the run that reaches it.
#[derive(Clone)]
pub(super) struct Place {
    pub(super) state: State,
    /// The length of that run.
    pub(super) depth: usize,
    trail: Option<Rc<Trail>>,
}

/// A run. Runs share their beginnings.
struct Trail {
    last: Action,
    before: Option<Rc<Trail>>,
}

impl Place {
    pub(super) fn first(state: State) -> Place {
        Place { state, depth: 0, trail: None }
    }

    /// Goes on to the state in `other`, which gets the present one.
    pub(super) fn advance(&mut self, action: Action, other: &mut State) {
        std::mem::swap(&mut self.state, other);
        self.depth += 1;
        self.trail = Some(Rc::new(Trail { last: action, before: self.trail.take() }));
    }

    pub(super) fn run(&self) -> Vec<Action> {
        let backwards = successors(self.trail.as_deref(), |trail| trail.before.as_deref());
        let mut actions = Vec::from_iter(backwards.map(|trail| trail.last.clone()));
        actions.reverse();
        actions
    }
}

/// The places from which a walk may go on.
pub(super) struct Starts {
    first: Place,
    all: Vec<Start>,
    /// The position of each situation in `all`.
    positions: HashMap<u64, usize>,
}

struct Start {
    /// How often the situation has occurred.
    visits: usize,
    place: Place,
}

impl Starts {
    pub(super) fn new(first: Place) -> Starts {
        let all = vec![Start { visits: 0, place: first.clone() }];
        Starts { first, all, positions: HashMap::default() }
    }

    /// Mostly the rarest of three situations, and sometimes the scenario's first state.
    pub(super) fn draw(&self, dice: &mut Dice) -> Place {
        let drawn = [(); 3].map(|()| &self.all[dice.below(self.all.len())]);
        let rarest = drawn.into_iter().min_by_key(|start| start.visits).expect("there are three");

        if dice.one_in(20) { self.first.clone() } else { rarest.place.clone() }
    }

    /// Notes that this place shows this situation.
    pub(super) fn visit(&mut self, situation: u64, place: &Place) {
        let position = *self.positions.entry(situation).or_insert(self.all.len());
        if position == self.all.len() {
            self.all.push(Start { visits: 0, place: place.clone() });
        }

        let start = &mut self.all[position];
        start.visits += 1;

        let is_shorter = place.depth < start.place.depth;
        let is_due_for_a_change = start.visits.is_power_of_two() && place.depth < DEPTH;
        if is_shorter || is_due_for_a_change {
            start.place = place.clone();
        }
    }
}
