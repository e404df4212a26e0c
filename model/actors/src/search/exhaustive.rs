//! Runs Stateright's search, which visits every state of a scenario.

use std::collections::BTreeSet;
use std::panic::resume_unwind;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use stateright::{Checker, HasDiscoveries, Model, Property};

use super::outcome::{Depth, Findings, Run};
use super::shorten::shorten;
use super::{Coverage, Searcher, Sightings, Stage, decides, is_safety};
use crate::symmetry::symmetry_of;
use crate::{Action, RaftModel, Setup};

/// Stateright's own time limit does not stop a search with one thread. A property of this name does.
/// The null character keeps it apart from the names that users choose.
const STOP: &str = "\0stop";

const UNPOISONED: &str = "no thread panics with this lock";

/// The way on which Stateright has reached a goal. It has many detours.
struct LongRun {
    goal: Property<RaftModel>,
    actions: Vec<Action>,
}

impl Searcher<'_> {
    /// The search begins anew. It keeps the `near` findings, because it may end early.
    pub(super) fn exhaust(&self, model: &RaftModel, near: &Findings) -> Findings {
        let (mut findings, long_run) = self.as_with_one_thread(model);

        findings.include(near);
        findings.run = long_run.and_then(|run| self.short_run(model, run));
        findings
    }

    /// Where several threads stop depends on their timing, and so does whether they meet a run or a
    /// panic first. One thread repeats itself exactly.
    fn as_with_one_thread(&self, model: &RaftModel) -> (Findings, Option<LongRun>) {
        // Without a thread, Stateright would end at once, as if it had judged every state.
        let threads = self.search.threads.max(1);

        let first = self.depth_first(model, threads, Stage::First);
        if threads == 1 || matches!(first, Ok((_, None))) {
            return or_panic(first);
        }

        let (repeated, long_run) = or_panic(self.depth_first(model, 1, Stage::Repeat));
        if long_run.is_some() {
            return (repeated, long_run);
        }

        // A limit has ended the repeat. The panic still counts, and so does a violation.
        let (mut findings, _) = or_panic(first);
        findings.include(&repeated);
        (findings, None)
    }

    /// The error is the panic of one of Stateright's threads.
    fn depth_first(
        &self,
        model: &RaftModel,
        threads: usize,
        stage: Stage,
    ) -> thread::Result<(Findings, Option<LongRun>)> {
        if self.is_stopped(stage, 0) {
            return Ok((Findings::default(), None));
        }

        let watched = self.watched(model, stage);
        let Setup { sightings, is_stopped, coverage, .. } = watched.cfg.clone();
        let ends = self.goals(model).map(|goal| goal.name).chain([STOP]).collect();

        // Only Stateright's depth-first search knows symmetry.
        let mut builder = watched.checker().threads(threads);
        if let Some(representative) = symmetry_of(model) {
            builder = builder.symmetry_fn(representative);
        }
        let mut checker = builder.finish_when(HasDiscoveries::AnyOf(ends)).spawn_dfs();

        // When one thread ends or panics, Stateright ends the others.
        let handles = checker.handles();
        while !handles.iter().all(JoinHandle::is_finished) {
            if self.is_stopped(stage, checker.unique_state_count()) {
                is_stopped.store(true, Ordering::Relaxed);
            }
            thread::sleep(Duration::from_millis(5));
        }
        for handle in handles {
            handle.join()?;
        }

        let mut paths = checker.discoveries();
        paths.remove(STOP);
        let mut decided = BTreeSet::from_iter(paths.keys().copied());
        decided.extend(sightings.decided().map(|witness| witness.name));

        let long_run = self.goals(model).find_map(|goal| {
            let actions = paths.remove(goal.name)?.into_actions();
            Some(LongRun { goal: goal.clone(), actions })
        });
        let is_complete = long_run.is_none() && !is_stopped.load(Ordering::Relaxed);

        let states = checker.unique_state_count();
        let coverage = coverage.map(|counts| counts.lock().expect(UNPOISONED).clone());

        // Stateright gives the first state the depth 1.
        let depth = Depth { complete: 0, longest: checker.max_depth().saturating_sub(1) };
        Ok((Findings { decided, states, run: None, is_complete, depth, coverage }, long_run))
    }

    /// The model with the property [`STOP`], which also notes the witnesses and counts the steps.
    /// Stateright would store a new path for each state that shows a witness.
    /// It still judges all properties itself.
    fn watched(&self, model: &RaftModel, stage: Stage) -> RaftModel {
        let all = model.properties.iter().cloned();
        let (judged, witnesses) = all.partition(|it| is_safety(it) || self.is_goal(it));

        let sightings = Arc::new(Sightings::of(witnesses));
        let coverage = self.new_coverage(model, stage).map(|counts| Arc::new(Mutex::new(counts)));
        let cfg = Setup {
            sightings,
            coverage,
            boundary: model.within_boundary,
            ..Setup::new(model.cfg.scenario)
        };

        let mut watched = RaftModel { cfg, properties: judged, ..model.clone() };

        // Stateright looks for an end only after 1,500 states, whose successors can take gigabytes.
        watched.within_boundary = |setup, state| {
            !setup.is_stopped.load(Ordering::Relaxed) && (setup.boundary)(setup, state)
        };

        watched.properties.push(Property::sometimes(STOP, |model: &RaftModel, state| {
            model.cfg.sightings.note(model, state);

            let is_stopped = model.cfg.is_stopped.load(Ordering::Relaxed);
            if let Some(total) = model.cfg.coverage.as_ref().filter(|_| !is_stopped) {
                let counts = Coverage::of_state(model, state);
                total.lock().expect(UNPOISONED).add(&counts);
            }
            is_stopped
        }));
        watched
    }

    /// `None` after an interruption, because no command could find a half-shortened run again.
    fn short_run(&self, model: &RaftModel, long_run: LongRun) -> Option<Run> {
        let near = self.breadth_first(model, self.search.most_states, Stage::Shorten);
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

fn or_panic<T>(result: thread::Result<T>) -> T {
    result.unwrap_or_else(|panic| resume_unwind(panic))
}
