//! The model that Stateright's Explorer browses: its states, and the actions that it offers.
//!
//! The Explorer's clicks ignore `within_boundary`, and its verdicts come only from its own search. So
//! `next_state` enforces the scenario's bounds, and the boundary leads that search along the run.
//!
//! The page's own run has the first state 0. The run of each goal has a first state of its own after it.

use std::collections::HashMap;
use std::fmt::{self, Debug, Formatter};
use std::hash::{Hash, Hasher};
use std::sync::{Arc, Mutex, OnceLock};

use stateright::{Expectation, Model, Path, Property};

use super::picture::picture;
use super::{Page, Position, Step};
use crate::Invariant;
use crate::results::labels::in_flight;

/// For how many states the page remembers the possible steps.
const REMEMBERED: usize = 10_000;

/// The possible steps, by first state and fingerprint.
type PossibleSteps = HashMap<(usize, u64), Vec<Step>>;

/// The Explorer shows this name.
#[derive(Clone)]
pub(super) struct RaftActors {
    pub(super) page: Arc<Page>,
    /// The result of each goal's search.
    found: Arc<[OnceLock<Option<Vec<Step>>>]>,
    /// For each offered action, the Explorer replays the whole path to it.
    possible: Arc<Mutex<PossibleSteps>>,
}

/// A state of the page.
#[derive(Clone)]
pub(super) struct Place {
    pub(super) position: Arc<dyn Position>,
    fingerprint: u64,
    /// The number of the first state.
    pub(super) start: usize,
    /// How many steps of that first state's run lead here. `None` once the user has left that run.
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

impl RaftActors {
    pub(super) fn new(page: Page) -> RaftActors {
        let found = page.goals.iter().map(|_| OnceLock::new()).collect();
        RaftActors { page: Arc::new(page), found, possible: Arc::default() }
    }

    /// The run from this first state: the property or witness that it decides, and its steps.
    pub(super) fn run_from(&self, start: usize) -> Option<(&'static str, &[Step])> {
        let Some(number) = start.checked_sub(1) else {
            return self.page.run.as_ref().map(|(name, steps)| (*name, &steps[..]));
        };
        let goal = &self.page.goals[number];
        Some((goal.name, self.found[number].get_or_init(&goal.search).as_deref()?))
    }

    /// The path to the goal with this number, if the search finds a run.
    pub(super) fn path_to(&self, goal: usize) -> Option<String> {
        let is_served =
            self.run_from(0).is_some_and(|(name, _)| name == self.page.goals[goal].name);
        let start = if is_served { 0 } else { goal + 1 };
        self.run_from(start).map(|_| self.path_from(start))
    }

    /// The run from this first state in the Explorer's notation: the number of each chosen action.
    pub(super) fn path_from(&self, start: usize) -> String {
        let mut path = start.to_string();
        let mut place = self.init_states().remove(start);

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

    fn place(&self, position: Arc<dyn Position>, start: usize, progress: Option<usize>) -> Place {
        let has_clocks = self.page.scenario.ticks > 0;
        Place { fingerprint: position.fingerprint(), position, start, progress, has_clocks }
    }

    fn next_of_run(&self, place: &Place) -> Option<&Step> {
        let (_, steps) = self.run_from(place.start)?;
        steps.get(place.progress?)
    }

    fn possible_steps(&self, place: &Place) -> Vec<Step> {
        let mut known = self.possible.lock().expect("no step has panicked");
        if known.len() >= REMEMBERED {
            known.clear();
        }

        let steps = known.entry((place.start, place.fingerprint)).or_insert_with(|| {
            let mut steps = place.position.steps();
            steps.retain(|step| place.position.after(step).is_some());
            steps
        });
        steps.clone()
    }
}

impl Model for RaftActors {
    type State = Place;
    type Action = Choice;

    fn init_states(&self) -> Vec<Place> {
        let of_goals = self.page.goals.iter().map(|goal| &goal.start);
        let all = [&self.page.start].into_iter().chain(of_goals).enumerate();
        all.map(|(start, position)| self.place(position.clone(), start, Some(0))).collect()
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
        Some(self.place(place.position.after(&step)?, place.start, progress))
    }

    fn within_boundary(&self, place: &Place) -> bool {
        place.start == 0 && place.progress.is_some()
    }

    /// Only the property of the page's run. After one run, the Explorer would say that all others hold.
    fn properties(&self) -> Vec<Property<RaftActors>> {
        let condition: fn(&RaftActors, &Place) -> bool = |model, place| {
            model.run_from(0).is_some_and(|(name, _)| place.position.satisfies(name))
        };

        let served = self.run_from(0).map(|(name, _)| name);
        let all = self.page.start.properties().into_iter();
        let listed = all.filter(|(_, name)| Some(*name) == served);
        listed.map(|(expectation, name)| Property { expectation, name, condition }).collect()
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
        Some(picture(self, &path.into_vec()))
    }
}

impl Place {
    fn key(&self) -> (u64, usize, Option<usize>) {
        (self.fingerprint, self.start, self.progress)
    }
}

impl PartialEq for Place {
    fn eq(&self, other: &Place) -> bool {
        self.key() == other.key()
    }
}

impl Hash for Place {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.key().hash(hasher);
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
