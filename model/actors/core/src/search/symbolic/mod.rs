//! Runs the searches of `quorate-symbolic`: on any network, or with messages on each link.

mod guide;
mod merges;
mod reads;

use std::ops::ControlFlow;

use quorate_symbolic::{AnyNetwork, Progress, Question, Reads};
use stateright::Property;

use super::outcome::{Findings, Outcome, Run, Verdict};
use super::shorten::shorten;
use super::{Search, Searcher, Stage, decides, is_safety};
use crate::origin::has_usual_boundary;
use crate::{Action, PROPERTIES, RaftModel};
pub use guide::Outline;
use guide::RaftGuide;
use reads::reads;
pub use reads::{slow_conditions, vetted_reads};

/// After a goal, so many states are searched breadth first, for a shortest run.
const NEAR_STATES: usize = 30_000;

/// The search for harm takes so many combinations on any network for each state that it may list.
const COMBINATIONS_FOR_A_STATE: usize = 20;

impl Searcher<'_> {
    /// Visits every state, unless a goal or an interruption ends the search.
    pub(super) fn symbolic(&self, model: &RaftModel, stage: Stage) -> Outcome {
        assert_can_search(model, &self.search);

        let mut questions = Vec::new();
        let mut skipped = Vec::new();
        for (position, property) in model.properties.iter().enumerate() {
            let is_goal = self.is_goal(property);
            if is_goal || matters(model, property) {
                questions.push(Question { property: position, reads: reads(property), is_goal });
            } else {
                skipped.push(property.name);
            }
        }

        let mut outcome = self.judge(self.find(model, &questions, stage), model);
        for (_, verdict) in outcome.verdicts.iter_mut().filter(|it| skipped.contains(&it.0)) {
            *verdict = Verdict::Unchecked;
        }
        outcome
    }

    fn find(&self, model: &RaftModel, questions: &[Question], stage: Stage) -> Findings {
        // A bug may make the combinations on any network endless.
        let most = self.search.most_states.saturating_mul(COMBINATIONS_FOR_A_STATE);
        let most = if model.cfg.is_any_network { most } else { usize::MAX };

        let progress = |progress: Progress| {
            let stage = match progress.stage {
                quorate_symbolic::Stage::Search => stage,
                quorate_symbolic::Stage::Run => Stage::Shorten,
            };
            let states = countable(progress.states);
            let is_stopped =
                self.is_stopped(stage, states) || (stage == Stage::Harm && states > most);
            if is_stopped { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        };

        let (guide, room) = (RaftGuide(&model.cfg), model.cfg.in_flight);
        let found = if model.cfg.is_any_network {
            AnyNetwork { questions, progress: &progress }.run(model, &guide)
        } else {
            quorate_symbolic::Search { room, questions, progress: &progress }.run(model, &guide)
        };
        let found = found.unwrap_or_else(|error| panic!("{error}"));

        let states = countable(found.states);
        Findings {
            decided: found.decided.iter().map(|it| model.properties[*it].name).collect(),
            states,
            combinations: found.is_complete.then(|| countable(found.combinations)),
            repeats: found.repeats,
            run: found.run.and_then(|(goal, actions)| self.shortened(model, goal, actions, states)),
            is_complete: found.is_complete,
            ..Findings::default()
        }
    }

    /// `None` after an interruption, because no command could find a half-shortened run again.
    fn shortened(
        &self,
        model: &RaftModel,
        goal: usize,
        actions: Vec<Action>,
        states: usize,
    ) -> Option<Run> {
        let near = self.breadth_first(model, NEAR_STATES, Stage::Shorten);
        if near.run.is_some() {
            return near.run;
        }

        let is_stopped = || self.is_stopped(Stage::Shorten, states);
        let goal = &model.properties[goal];
        let actions = shorten(model, actions, &|it| is_stopped() || decides(goal, model, it));

        if is_stopped() { None } else { Some(Run::of(model, self.goals(model), &actions)) }
    }
}

/// A witness that never occurs is as costly as a property. So the search leaves out each built-in
/// witness that no verdict depends on, and that the scenario does not demand.
fn matters(model: &RaftModel, property: &Property<RaftModel>) -> bool {
    let mut stakes = PROPERTIES.iter().flat_map(|it| it.witnesses);
    let is_stake = stakes.any(|(name, _)| *name == property.name);

    let is_needed = match reads(property) {
        Reads::Outlines | Reads::Servers => is_stake,
        // These stakes are about snapshots and slow disks. On any network, a rival is always at hand.
        Reads::OutlinesAndOneLink | Reads::OneLink => {
            let has_cause = model.cfg.has_snapshots || model.cfg.has_slow_disks;
            is_stake && has_cause && !model.cfg.is_any_network
        }
        Reads::Everything => true,
    };
    is_needed || is_safety(property) || model.cfg.witnesses.contains(&property.name)
}

fn assert_can_search(model: &RaftModel, search: &Search) {
    let name = model.cfg.name;
    assert!(
        has_usual_boundary(model),
        "The symbolic search of `{name}` cannot obey a boundary of your own. Narrow the fields of the \
         scenario instead."
    );
    assert!(
        !model.cfg.is_sampled(),
        "The walks of `{name}` cannot bound each link, or keep each message. Set `steps` to 0."
    );
    if let Some(slow) = slow_conditions(model).first().filter(|_| model.cfg.is_any_network) {
        panic!(
            "{slow} could read all messages, and `{name}` has no bound on those. If the condition reads \
             only servers, add it with `property_of_servers`. Otherwise choose another scenario."
        );
    }
    assert!(
        !search.counts_steps,
        "The symbolic search of `{name}` counts no steps. Set `counts_steps` to false."
    );
}

fn countable(states: u128) -> usize {
    usize::try_from(states).unwrap_or_else(|_| {
        panic!(
            "The search has reached {states} states, which a report cannot count. Lower a bound."
        )
    })
}
