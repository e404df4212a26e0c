//! Checks part of a scenario, by random walks or by a breadth-first search that stops early.

use quorate_spec::Term;
use stateright::Property;

use super::outcome::{Depth, Findings, Outcome, Run};
use super::shorten::shorten;
use super::shortest::{End, shortest};
use super::{Coverage, Searcher, Sightings, Stage, decides};
use crate::walk::sample;
use crate::{RaftModel, SmallModel, State, servers_of};

impl Searcher<'_> {
    /// Looks for a shortest run to a goal, within so many states.
    pub(super) fn breadth_first(&self, model: &RaftModel, most: usize, stage: Stage) -> Findings {
        let mut visits = Visits::new(self, model, stage);
        let mut coverage = self.new_coverage(model, stage);
        let mut longest = 0;

        let small = SmallModel::new(model.clone());
        let end = shortest(&small, most, &mut |state, depth| {
            longest = depth;
            if let Some(total) = &mut coverage {
                total.add(&Coverage::of_state(&small, state));
            }
            small.read(state, |_, state| visits.ends_at(state))
                || self.has_used_half_of_the_memory()
        });

        let depth = Depth { complete: longest.saturating_sub(1), longest };
        let findings = Findings { depth, coverage, ..visits.findings() };
        match end {
            End::Run(actions) => {
                let run = visits.reached_goal().map(|goal| Run::of(model, [goal], &actions));
                Findings { run, ..findings }
            }
            End::AllStates => Findings { is_complete: true, ..findings },
            End::Limit => findings,
        }
    }

    pub(super) fn walk(&self, model: &RaftModel, stage: Stage) -> Outcome {
        let mut visits = Visits::new(self, model, stage);
        let mut highest_term = Term(0);

        let coverage = self.new_coverage(model, stage);
        let sample = sample(model, self.search.seed, coverage, &mut |state| {
            highest_term =
                servers_of(state).map(|s| s.node.current_term()).fold(highest_term, Term::max);
            visits.ends_at(state)
        });

        let is_complete = sample.run.is_none();
        let run = visits.reached_goal().zip(sample.run).map(|(goal, actions)| {
            let actions = shorten(model, actions, &|state| decides(goal, model, state));
            Run::of(model, [goal], &actions)
        });

        let depth = Depth { complete: 0, longest: sample.longest };
        let coverage = sample.coverage;
        let findings = Findings { run, is_complete, depth, coverage, ..visits.findings() };
        Outcome {
            states: sample.steps,
            walks: sample.walks,
            highest_term,
            ..self.judge(findings, model)
        }
    }
}

/// Counts and judges the visited states.
struct Visits<'a> {
    search: &'a Searcher<'a>,
    model: &'a RaftModel,
    stage: Stage,
    sightings: Sightings,
    states: usize,
}

impl<'a> Visits<'a> {
    fn new(search: &'a Searcher<'a>, model: &'a RaftModel, stage: Stage) -> Self {
        // After a failure, only the run matters.
        let mut properties = model.properties.clone();
        properties.retain(|it| stage == Stage::First || search.is_goal(it));

        Visits { search, model, stage, sightings: Sightings::of(properties), states: 0 }
    }

    /// Notes what this state decides. A goal ends the search, and so does an interruption.
    fn ends_at(&mut self, state: &State) -> bool {
        self.states += 1;

        let reaches_goal = self.sightings.note(self.model, state) && self.reached_goal().is_some();
        reaches_goal || self.search.is_stopped(self.stage, self.states)
    }

    fn reached_goal(&self) -> Option<&Property<RaftModel>> {
        self.sightings.decided().find(|it| self.search.is_goal(it))
    }

    fn findings(&self) -> Findings {
        let decided = self.sightings.decided().map(|it| it.name).collect();
        Findings { decided, states: self.states, ..Findings::default() }
    }
}
