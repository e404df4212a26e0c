//! The model that Stateright's Explorer browses: its states, and the actions that it offers.
//!
//! The Explorer's clicks ignore `within_boundary`, and its verdicts come only from its own search. So
//! `next_state` enforces the scenario's bounds, and the boundary leads that search along the run.

use std::collections::HashMap;
use std::fmt::{self, Debug, Formatter};
use std::hash::{Hash, Hasher};
use std::sync::{Arc, Mutex};

use stateright::{Expectation, Model, Path, Property};

use super::picture::picture;
use super::{Page, Position, Step};
use crate::Invariant;
use crate::results::labels::in_flight;

/// For how many states the page remembers the possible steps.
const REMEMBERED: usize = 10_000;

/// The Explorer shows this name.
pub(super) struct RaftActors {
    page: Page,
    /// The properties in Stateright's list.
    listed: Vec<(Expectation, &'static str)>,
    /// By fingerprint. For each offered action, the Explorer replays the whole path to it.
    possible: Mutex<HashMap<u64, Vec<Step>>>,
}

/// A state of the page.
#[derive(Clone)]
pub(super) struct Place {
    pub(super) position: Arc<dyn Position>,
    fingerprint: u64,
    /// How many steps of the served run lead here. `None` once the user has left that run.
    progress: Option<usize>,
    /// For the state's text, which cannot see the page.
    has_clocks: bool,
}

/// An action of the page.
#[derive(Clone, PartialEq, Debug)]
pub(super) enum Choice {
    Take(Step),
    /// Stays in the state, and offers all its steps.
    Unfold,
}

/// The conditions of the listed properties. A condition cannot capture its position in the list.
macro_rules! conditions {
    ($($index:literal)*) => {
        [$(|model: &RaftActors, place: &Place| model.condition($index, place)),*]
    };
}

impl RaftActors {
    pub(super) fn new(page: Page) -> RaftActors {
        let mut listed = page.start.properties();
        if let Some((property, _)) = &page.run {
            // After one run, the Explorer would say that all other properties hold.
            listed.retain(|(_, name)| name == property);
        }
        RaftActors { page, listed, possible: Mutex::default() }
    }

    /// The served run in the Explorer's notation: the number of each chosen action.
    pub(super) fn path_of_run(&self) -> String {
        let mut path = "0".to_owned();
        let mut place = self.init_states().remove(0);

        while let Some(step) = self.next_of_run(&place) {
            let choice = Choice::Take(step.clone());
            let mut offered = Vec::new();
            self.actions(&place, &mut offered);

            let number = offered.iter().position(|it| *it == choice);
            path += &format!("/{}", number.expect("the model has taken this step"));
            place = self.next_state(&place, choice).expect("the model has taken this step");
        }
        path
    }

    fn place(&self, position: Arc<dyn Position>, progress: Option<usize>) -> Place {
        let has_clocks = self.page.scenario.ticks > 0;
        Place { fingerprint: position.fingerprint(), position, progress, has_clocks }
    }

    fn next_of_run(&self, place: &Place) -> Option<&Step> {
        let (_, steps) = self.page.run.as_ref()?;
        steps.get(place.progress?)
    }

    fn possible_steps(&self, place: &Place) -> Vec<Step> {
        let mut known = self.possible.lock().expect("no step has panicked");
        if known.len() >= REMEMBERED {
            known.clear();
        }

        let steps = known.entry(place.fingerprint).or_insert_with(|| {
            let mut steps = place.position.steps();
            steps.retain(|step| place.position.after(step).is_some());
            steps
        });
        steps.clone()
    }

    #[inline(never)]
    fn condition(&self, index: usize, place: &Place) -> bool {
        place.position.satisfies(self.listed[index].1)
    }
}

impl Model for RaftActors {
    type State = Place;
    type Action = Choice;

    fn init_states(&self) -> Vec<Place> {
        vec![self.place(self.page.start.clone(), Some(0))]
    }

    fn actions(&self, place: &Place, actions: &mut Vec<Choice>) {
        match self.next_of_run(place) {
            // The link loads a diagram for every action that is offered on its way. A state of a
            // walk can have over a hundred.
            Some(step) if self.page.scenario.is_sampled() => {
                actions.extend([Choice::Take(step.clone()), Choice::Unfold]);
            }
            _ => actions.extend(self.possible_steps(place).into_iter().map(Choice::Take)),
        }
    }

    fn next_state(&self, place: &Place, choice: Choice) -> Option<Place> {
        let Choice::Take(step) = choice else {
            return Some(Place { progress: None, ..place.clone() });
        };

        let follows_run = self.next_of_run(place) == Some(&step);
        let progress = if follows_run { place.progress.map(|steps| steps + 1) } else { None };
        Some(self.place(place.position.after(&step)?, progress))
    }

    fn within_boundary(&self, place: &Place) -> bool {
        self.page.run.is_none() || place.progress.is_some()
    }

    fn properties(&self) -> Vec<Property<RaftActors>> {
        let conditions: [fn(&RaftActors, &Place) -> bool; 32] = conditions!(
            0 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 19 20 21 22 23 24 25 26 27 28 29 30 31
        );
        let listed = self.listed.iter().cloned().zip(conditions);
        listed
            .map(|((expectation, name), condition)| Property { expectation, name, condition })
            .collect()
    }

    fn format_action(&self, choice: &Choice) -> String {
        match choice {
            Choice::Take(step) => step.sentence(),
            Choice::Unfold => "show all possible actions".into(),
        }
    }

    /// Without this text, the Explorer shows the state's `Debug`, as it always does for the first.
    fn format_step(&self, _: &Place, _: Choice) -> Option<String> {
        None
    }

    fn as_svg(&self, path: Path<Place, Choice>) -> Option<String> {
        Some(picture(&self.page, &path.into_vec()))
    }
}

impl PartialEq for Place {
    fn eq(&self, other: &Place) -> bool {
        self.fingerprint == other.fingerprint && self.progress == other.progress
    }
}

impl Hash for Place {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.fingerprint.hash(hasher);
        self.progress.hash(hasher);
    }
}

/// The text below the diagram: the servers, the messages, and each property's value.
impl Debug for Place {
    fn fmt(&self, f: &mut Formatter) -> fmt::Result {
        let cluster = self.position.cluster();
        for server in &cluster.actor_states {
            writeln!(f, "{server:?}\n")?;
        }
        for line in in_flight(&cluster) {
            writeln!(f, "{line}\n")?;
        }

        for (expectation, name) in self.position.properties() {
            let value = self.position.satisfies(name);
            let needs_clocks = Invariant::named(name).is_some_and(|it| it.needs_clocks);

            if value && needs_clocks && !self.has_clocks {
                writeln!(f, "Always {name}: not checked without clocks")?;
            } else if expectation == Expectation::Always {
                writeln!(f, "Always {name}: {value} here")?;
            } else if value {
                writeln!(f, "This state shows the witness {name}")?;
            }
        }

        // The Explorer marks states with equal texts as equal.
        write!(f, "\nFingerprint {:016x}", self.fingerprint)
    }
}
