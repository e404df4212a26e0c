//! Searches one scenario, and gives each property a verdict.
//!
//! `exhaustive.rs` calls Stateright, and only that search can say that a property holds. `outcome.rs`
//! decides the verdicts, and `refusals.rs` checks the question first.
//! The other files look for runs, and shorten them.

mod exhaustive;
mod harm;
mod outcome;
mod partial;
mod refusals;
mod shorten;
mod shortest;
mod sightings;

use std::ops::ControlFlow;

use stateright::{Expectation, Property};

use crate::names::built_in;
use crate::{REFINES, RaftModel, State, deprecated};
pub use harm::SearchForHarm;
use outcome::Findings;
pub use outcome::{Outcome, Run, Verdict};
pub(crate) use sightings::Sightings;

/// The seed of the walks, unless the user chooses another.
pub const DEFAULT_SEED: u64 = 1;

/// Under a wider bound, so many states are searched breadth first, before Stateright's search begins.
const NEAR_STATES: usize = 300_000;

/// The default of [`Search::most_states`].
const MOST_STATES: usize = 1_000_000;

/// What to look for, and with which means.
#[derive(Clone, Copy)]
pub struct Search<'a> {
    /// The search ends when this property or witness is decided, or else when any property fails.
    ///
    /// A search that ends at a witness is incomplete, and does not pass. To demand a witness of a
    /// complete search, name it only in the [`Report`](crate::results::Report).
    pub wanted: Option<&'a str>,
    /// Only walks use the seed.
    pub seed: u64,
    /// The number of Stateright's threads. It changes no outcome, and 0 counts as 1.
    pub threads: usize,
    /// After a failure: how far to look for the shortest run, and for the harm of a rejected step.
    pub most_states: usize,
    /// Gets the number of states in the present stage. To end the search, it returns `Break` from then on.
    pub progress: &'a dyn Fn(Stage, usize) -> ControlFlow<()>,
}

/// What a search is doing.
#[derive(Clone, Copy, Default, PartialEq, Debug)]
pub enum Stage {
    /// It has found no run yet.
    #[default]
    First,
    /// Several threads have found a run or have panicked, and one thread repeats their search.
    Repeat,
    /// It looks for a shorter run.
    Shorten,
    /// Only Refines has failed, so it looks for harm without the monitor.
    Harm,
}

impl Default for Search<'_> {
    fn default() -> Self {
        Search {
            wanted: None,
            seed: DEFAULT_SEED,
            threads: 1,
            most_states: MOST_STATES,
            progress: &|_, _| ControlFlow::Continue(()),
        }
    }
}

/// A [`Search`] with one thread and no time limit.
///
/// # Panics
/// Where [`Search::run`] does.
pub fn search(
    model: RaftModel,
    wanted: Option<&str>,
    seed: u64,
    progress: &dyn Fn(usize),
) -> Outcome {
    let progress = |_, states| {
        progress(states);
        if deprecated::is_interrupted() {
            ControlFlow::Break(())
        } else {
            ControlFlow::Continue(())
        }
    };
    Search { wanted, seed, progress: &progress, ..Search::default() }.run(&model)
}

impl Search<'_> {
    /// The same search gives the same run, and so does a search for that run's property.
    ///
    /// # Panics
    /// - If a condition panics.
    /// - If the model has an `Eventually` property, or one name for two conditions.
    /// - If the model lacks a name of your own that the search wants or the scenario lists. A wanted
    ///   built-in name that the model lacks is [`Verdict::Unchecked`].
    /// - If the first state is outside the bounds.
    pub fn run(&self, model: &RaftModel) -> Outcome {
        refusals::assert_can_judge(model, self.wanted);

        let mut outcome = self.outcome(model);

        // Each built-in property has a verdict already, but a witness only if the model has it.
        if let Some(name) = self.wanted.and_then(built_in)
            && outcome.verdicts.iter().all(|(it, _)| *it != name)
        {
            outcome.verdicts.push((name, Verdict::Unchecked));
        }
        outcome
    }

    fn outcome(&self, model: &RaftModel) -> Outcome {
        if self.is_stopped(Stage::First, 0) {
            return Findings::default().judge(model);
        }

        let outcome = if model.cfg.is_sampled() {
            self.walk(model, Stage::First)
        } else {
            self.visit_all(model)
        };

        let only_refines_fails = outcome.run.as_ref().is_some_and(|run| run.property == REFINES);
        if only_refines_fails && self.wanted.is_none() {
            return self.add_harm(model, outcome);
        }
        outcome
    }

    fn visit_all(&self, model: &RaftModel) -> Outcome {
        // Within wide bounds, a depth-first search can pass by a short run for millions of states.
        let near = if model.cfg.has_wider_bound() {
            self.breadth_first(model, NEAR_STATES, Stage::First)
        } else {
            Findings::default()
        };

        if near.run.is_some() {
            return near.judge(model);
        }
        self.exhaust(model, &near).judge(model)
    }

    /// The properties that end the search, or the wanted witness.
    fn goals<'m>(&self, model: &'m RaftModel) -> impl Iterator<Item = &'m Property<RaftModel>> {
        model.properties.iter().filter(|it| self.is_goal(it))
    }

    fn is_goal(&self, property: &Property<RaftModel>) -> bool {
        self.wanted.map_or(is_safety(property), |name| name == property.name)
    }

    /// Also reports the progress.
    fn is_stopped(&self, stage: Stage, states: usize) -> bool {
        (self.progress)(stage, states).is_break()
    }
}

/// Otherwise it is a witness.
fn is_safety(property: &Property<RaftModel>) -> bool {
    property.expectation == Expectation::Always
}

/// Whether the state breaks this property, or shows this witness.
fn decides(property: &Property<RaftModel>, model: &RaftModel, state: &State) -> bool {
    (property.condition)(model, state) != is_safety(property)
}
