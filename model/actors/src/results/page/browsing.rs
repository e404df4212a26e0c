//! The model that Stateright's Explorer browses: its states, and the actions that it offers.
//!
//! The Explorer's clicks ignore `within_boundary`, and its verdicts come only from its own search. So
//! `next_state` enforces the scenario's bounds, and the boundary leads that search along the run.
//!
//! The first state 0 is the page's own. Each goal has another one, whose model has that goal's properties.

use std::collections::HashMap;
use std::fmt::{self, Debug, Formatter};
use std::hash::{Hash, Hasher};
use std::sync::{Arc, Mutex, OnceLock};

use stateright::{Expectation, Model, Property};

use super::address::Subject;
use super::{Finding, Page, Position, Step};
use crate::Invariant;
use crate::results::labels::in_flight;

/// For how many states the page remembers the possible steps.
const REMEMBERED: usize = 10_000;

/// The possible steps, by first state and fingerprint.
type PossibleSteps = HashMap<(usize, u64), Arc<[Step]>>;

/// The page's model.
#[derive(Clone)]
pub(super) struct RaftActors {
    pub(super) page: Arc<Page>,
    pub(super) subject: Subject,
    pub(super) starts: Vec<Place>,
    /// The result of each goal's search.
    found: Arc<[OnceLock<Finding>]>,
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
    /// How many steps of the page's own run lead here. `None` away from that run.
    progress: Option<usize>,
    /// For the state's text, which cannot see the page.
    has_clocks: bool,
}

impl RaftActors {
    pub(super) fn new(page: Page) -> RaftActors {
        let positions = [&page.start].into_iter().chain(page.goals.iter().map(|goal| &goal.start));
        let starts = positions.enumerate().map(|(start, position)| Place {
            position: position.clone(),
            fingerprint: position.fingerprint(),
            start,
            progress: (start == 0).then_some(0),
            has_clocks: page.scenario.ticks > 0,
        });
        let found = page.goals.iter().map(|goal| match &page.run {
            Some((name, steps)) if *name == goal.name => Finding::Run(steps.clone()).into(),
            _ => OnceLock::new(),
        });

        RaftActors {
            subject: Subject::of(&page.scenario, page.bug),
            starts: starts.collect(),
            found: found.collect(),
            possible: Arc::default(),
            page: Arc::new(page),
        }
    }

    /// The number of the goal of the page's own run.
    pub(super) fn own_goal(&self) -> Option<usize> {
        let (name, _) = self.page.run.as_ref()?;
        self.page.goals.iter().position(|goal| goal.name == *name)
    }

    /// Searches for the goal with this number, unless an earlier call has done so.
    pub(super) fn finding(&self, goal: usize) -> &Finding {
        self.found[goal].get_or_init(&self.page.goals[goal].search)
    }

    /// The possible steps. Addresses count them, so their order does not depend on a hash table.
    pub(super) fn offers(&self, place: &Place) -> Arc<[Step]> {
        let mut known = self.possible.lock().expect("no step has panicked");
        if known.len() >= REMEMBERED {
            known.clear();
        }

        let steps = known.entry((place.start, place.fingerprint)).or_insert_with(|| {
            let mut steps = Vec::from_iter(place.possible_steps());
            steps.sort_by_cached_key(Step::key);
            steps.into()
        });
        steps.clone()
    }
}

impl Model for RaftActors {
    type State = Place;
    type Action = Step;

    fn init_states(&self) -> Vec<Place> {
        self.starts.clone()
    }

    fn actions(&self, place: &Place, actions: &mut Vec<Step>) {
        actions.extend_from_slice(&self.offers(place));
    }

    fn next_state(&self, place: &Place, step: Step) -> Option<Place> {
        let run = self.page.run.as_ref().map_or(&[][..], |(_, steps)| steps);
        let progress = place.progress.filter(|it| run.get(*it) == Some(&step)).map(|it| it + 1);

        let position = place.position.after(&step)?;
        Some(Place { fingerprint: position.fingerprint(), position, progress, ..*place })
    }

    fn within_boundary(&self, place: &Place) -> bool {
        place.progress.is_some()
    }

    /// Only the property of the page's run. After one run, the Explorer would say that all others hold.
    fn properties(&self) -> Vec<Property<RaftActors>> {
        let condition: fn(&RaftActors, &Place) -> bool = |model, place| {
            model.page.run.as_ref().is_some_and(|(name, _)| place.position.satisfies(name))
        };

        let served = self.page.run.as_ref().map(|(name, _)| *name);
        let all = self.page.start.properties().into_iter();
        let listed = all.filter(|(_, name)| Some(*name) == served);
        listed.map(|(expectation, name)| Property { expectation, name, condition }).collect()
    }

    fn format_action(&self, step: &Step) -> String {
        step.sentence()
    }

    /// Without this text, the Explorer shows the state's `Debug`, as it always does for the first.
    fn format_step(&self, _: &Place, _: Step) -> Option<String> {
        None
    }
}

impl Place {
    /// In the model's own order.
    pub(super) fn possible_steps(&self) -> impl Iterator<Item = Step> {
        self.position.steps().into_iter().filter(|step| self.position.after(step).is_some())
    }

    /// Whether both have the same state of the model. Their paths may differ.
    pub(super) fn is_like(&self, other: &Place) -> bool {
        self.fingerprint == other.fingerprint
    }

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
