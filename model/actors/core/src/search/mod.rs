//! Searches one scenario, and gives each property a verdict.
//!
//! `exhaustive.rs` lets Stateright search the model of `watched.rs`, and `symbolic/` calls the symbolic searches. Only these can say
//! that a property holds. `outcome.rs` decides the verdicts, and `refusals.rs` checks the question first.
//! The other files look for runs, shorten them, count their steps, and watch the memory.

mod coverage;
mod exhaustive;
mod harm;
mod memory;
mod outcome;
mod partial;
mod refusals;
mod shorten;
mod shortest;
mod sightings;
mod symbolic;
mod watched;

use std::cell::Cell;
use std::ops::ControlFlow;

use stateright::{Expectation, Property};

use crate::names::built_in;
use crate::{REFINES, RaftModel, State};
pub use coverage::{Coverage, StepCounts, StepKind};
pub use harm::SearchForHarm;
use memory::MemoryGauge;
pub use memory::{parse_size, usable_memory};
use outcome::Findings;
pub use outcome::{Depth, Outcome, Run, Verdict};
use sightings::Sightings;
pub use symbolic::{Outline, slow_conditions, vetted_reads};

/// The seed of the walks, unless the user chooses another.
pub const DEFAULT_SEED: u64 = 1;

/// The default of [`Search::most_states`].
const MOST_STATES: usize = 1_000_000;

/// What to look for, and with which means.
#[derive(Clone, Copy)]
pub struct Search<'a> {
    /// The search ends when this property or witness is decided, or else when any property fails.
    ///
    /// A search that ends at a witness is incomplete, and does not pass. To demand a witness of a
    /// complete search, name it only in the `Report`.
    pub wanted: Option<&'a str>,
    /// Only walks use the seed.
    pub seed: u64,
    /// The number of Stateright's threads. It changes no outcome, and 0 counts as 1.
    pub threads: usize,
    /// So many states are searched breadth first, before Stateright's search begins. Within wide bounds,
    /// a depth-first search can pass by a short run for millions of states.
    pub near_states: usize,
    /// After a failure: how far to look for the shortest run, and for the harm of a rejected step.
    pub most_states: usize,
    /// The search ends when the process has more bytes in memory. The default is three quarters of
    /// [`usable_memory`]. Only Linux reports either number.
    pub memory: Option<u64>,
    /// Whether the outcome gets a [`Coverage`]. Each step is then computed twice.
    pub counts_steps: bool,
    /// Gets the number of states in the present stage. To end the search, it returns `Break`.
    pub progress: &'a dyn Fn(Stage, usize) -> ControlFlow<Interruption>,
}

/// Why a search has ended before it had an answer.
#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Interruption {
    /// Its time was over.
    TimeLimit,
    /// The user has ended it.
    CtrlC,
    /// The process has had more than so many bytes in memory.
    MemoryLimit(u64),
}

/// A [`Search`] while it runs.
struct Searcher<'a> {
    search: Search<'a>,
    interruption: Cell<Option<Interruption>>,
    memory: MemoryGauge,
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
            near_states: 0,
            most_states: MOST_STATES,
            memory: memory::default_limit(),
            counts_steps: false,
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
        ControlFlow::Continue(())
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
    /// - If a symbolic scenario has a boundary of your own, is a walk, or must count its steps.
    /// - If a scenario on any network has a condition of your own that could read messages.
    /// - If the model's servers, network or crashes differ from its scenario.
    /// - If the scenario has a lease but no clocks.
    pub fn run(&self, model: &RaftModel) -> Outcome {
        refusals::assert_can_judge(model, self.wanted);

        let searcher =
            Searcher { search: *self, interruption: Cell::new(None), memory: MemoryGauge::new() };
        let mut outcome = searcher.outcome(model);

        // Each built-in property has a verdict already, but a witness only if the model has it.
        if let Some(name) = self.wanted.and_then(built_in)
            && outcome.verdicts.iter().all(|(it, _)| *it != name)
        {
            outcome.verdicts.push((name, Verdict::Unchecked));
        }
        outcome
    }
}

impl Searcher<'_> {
    fn outcome(&self, model: &RaftModel) -> Outcome {
        if self.is_stopped(Stage::First, 0) {
            return self.judge(Findings::default(), model);
        }

        let outcome = if model.cfg.is_symbolic() {
            self.symbolic(model, Stage::First)
        } else if model.cfg.is_sampled() {
            self.walk(model, Stage::First)
        } else {
            self.visit_all(model)
        };

        let only_refines_fails = outcome.run.as_ref().is_some_and(|run| run.property == REFINES);
        if only_refines_fails && self.search.wanted.is_none() {
            return self.add_harm(model, outcome);
        }
        outcome
    }

    fn visit_all(&self, model: &RaftModel) -> Outcome {
        let near = match self.search.near_states {
            0 => Findings::default(),
            most => self.breadth_first(model, most, Stage::First),
        };

        let findings = if near.run.is_some() { near } else { self.exhaust(model, &near) };
        self.judge(findings, model)
    }

    fn judge(&self, findings: Findings, model: &RaftModel) -> Outcome {
        findings.judge(model, self.interruption.get())
    }

    /// The properties that end the search, or the wanted witness.
    fn goals<'m>(&self, model: &'m RaftModel) -> impl Iterator<Item = &'m Property<RaftModel>> {
        model.properties.iter().filter(|it| self.is_goal(it))
    }

    fn is_goal(&self, property: &Property<RaftModel>) -> bool {
        self.search.wanted.map_or(is_safety(property), |name| name == property.name)
    }

    /// A breadth-first search keeps whole states. It ends early, to leave room for Stateright's search.
    fn has_used_half_of_the_memory(&self) -> bool {
        self.search.memory.is_some_and(|limit| self.memory.exceeds(limit / 2))
    }

    /// Empty counts, if this stage counts its steps. The later stages only prepare a run.
    fn new_coverage(&self, model: &RaftModel, stage: Stage) -> Option<Coverage> {
        let is_counted = self.search.counts_steps && matches!(stage, Stage::First | Stage::Repeat);
        is_counted.then(|| Coverage::new(model))
    }

    /// Also reports the progress.
    fn is_stopped(&self, stage: Stage, states: usize) -> bool {
        let exceeded = self.search.memory.filter(|limit| self.memory.exceeds(*limit));
        let asked = (self.search.progress)(stage, states).break_value();

        let present = asked.or(exceeded.map(Interruption::MemoryLimit));
        self.interruption.set(self.interruption.get().or(present));
        self.interruption.get().is_some()
    }
}

/// Otherwise it is a witness.
fn is_safety(property: &Property<RaftModel>) -> bool {
    property.expectation == Expectation::Always
}

/// Whether the state breaks this property, or shows this witness.
#[doc(hidden)]
pub fn decides(property: &Property<RaftModel>, model: &RaftModel, state: &State) -> bool {
    (property.condition)(model, state) != is_safety(property)
}
