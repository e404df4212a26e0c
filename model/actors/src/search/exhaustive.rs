//! Runs Stateright's search, which visits every state of a scenario.

use std::collections::BTreeSet;
use std::panic::resume_unwind;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use stateright::{Checker, HasDiscoveries, Model, Property};

use super::outcome::{Findings, Run};
use super::shorten::shorten;
use super::{Search, Sightings, Stage, decides, is_safety};
use crate::{Action, RaftModel, Setup, symmetry};

/// Stateright's own time limit does not stop a search with one thread. A property of this name does.
const STOP: &str = "Interrupted";

/// The way on which Stateright has reached a goal. It has many detours.
struct LongRun {
    goal: Property<RaftModel>,
    actions: Vec<Action>,
}

impl Search<'_> {
    /// The search begins anew. It keeps the `near` findings, because it may end early.
    pub(super) fn exhaust(&self, model: &RaftModel, near: &Findings) -> Findings {
        let (mut findings, mut long_run) = self.depth_first(model, self.threads, Stage::First);

        // Where several threads stop depends on their timing. One thread repeats itself exactly.
        if long_run.is_some() && self.threads > 1 {
            match self.depth_first(model, 1, Stage::Repeat) {
                repeated @ (_, Some(_)) => (findings, long_run) = repeated,
                // The time limit has ended the repeat. The violation still counts, without a run.
                (repeated, None) => {
                    findings.include(&repeated);
                    long_run = None;
                }
            }
        }

        findings.include(near);
        findings.run = long_run.and_then(|run| self.short_run(model, run));
        findings
    }

    fn depth_first(
        &self,
        model: &RaftModel,
        threads: usize,
        stage: Stage,
    ) -> (Findings, Option<LongRun>) {
        let watched = self.watched(model);
        let Setup { sightings, is_stopped, .. } = watched.cfg.clone();
        let ends = self.goals(model).map(|goal| goal.name).chain([STOP]).collect();
        is_stopped.store(self.is_stopped(stage, 0), Ordering::Relaxed);

        // Only Stateright's depth-first search knows symmetry.
        let builder = watched.checker().threads(threads).symmetry_fn(symmetry(&model.cfg));
        let mut checker = builder.finish_when(HasDiscoveries::AnyOf(ends)).spawn_dfs();

        // When one thread ends or panics, Stateright ends the others.
        let handles = checker.handles();
        while !handles.iter().all(JoinHandle::is_finished) {
            thread::sleep(Duration::from_millis(10));
            if self.is_stopped(stage, checker.unique_state_count()) {
                is_stopped.store(true, Ordering::Relaxed);
            }
        }
        for handle in handles {
            handle.join().unwrap_or_else(|panic| resume_unwind(panic));
        }

        let mut paths = checker.discoveries();
        let is_interrupted = paths.remove(STOP).is_some();
        let mut decided = BTreeSet::from_iter(paths.keys().copied());
        decided.extend(sightings.decided().map(|witness| witness.name));

        let long_run = self.goals(model).find_map(|goal| {
            let actions = paths.remove(goal.name)?.into_actions();
            Some(LongRun { goal: goal.clone(), actions })
        });
        let is_complete = long_run.is_none() && !is_interrupted;

        let states = checker.unique_state_count();
        (Findings { decided, states, run: None, is_complete }, long_run)
    }

    /// The model with the property [`STOP`], which also notes the witnesses. Stateright would store
    /// a new path for each state that shows a witness. It still judges all properties itself.
    fn watched(&self, model: &RaftModel) -> RaftModel {
        let all = model.properties.iter().cloned();
        let (judged, witnesses) = all.partition(|it| is_safety(it) || self.is_goal(it));

        let sightings = Arc::new(Sightings::of(witnesses));
        let cfg = Setup { sightings, ..Setup::from(model.cfg.scenario) };

        let mut watched = RaftModel { cfg, properties: judged, ..model.clone() };
        watched.properties.push(Property::sometimes(STOP, |model: &RaftModel, state| {
            model.cfg.sightings.note(model, state);
            model.cfg.is_stopped.load(Ordering::Relaxed)
        }));
        watched
    }

    /// `None` at the time limit, because no command could find a half-shortened run again.
    fn short_run(&self, model: &RaftModel, long_run: LongRun) -> Option<Run> {
        let near = self.breadth_first(model, self.most_states, Stage::Shorten);
        if near.run.is_some() {
            return near.run;
        }

        let is_stopped = || self.is_stopped(Stage::Shorten, near.states);
        let actions = shorten(model, long_run.actions, &|state| {
            is_stopped() || decides(&long_run.goal, model, state)
        });

        if is_stopped() { None } else { Some(Run::of(model, self.goals(model), &actions)) }
    }
}
