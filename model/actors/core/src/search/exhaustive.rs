//! Runs Stateright's search, which visits every state of a scenario.

use std::panic::resume_unwind;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use stateright::{Checker, HasDiscoveries, Model, Property};

use super::outcome::{Depth, Findings, Run};
use super::shorten::shorten;
use super::watched::{NO_GOAL, STOP, Watched};
use super::{Searcher, Sightings, Stage, decides};
use crate::{Action, RaftModel, SmallModel};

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

        let builder = self.watched(model, stage).checker().threads(threads);
        let mut checker =
            builder.finish_when(HasDiscoveries::AnyOf([NO_GOAL, STOP].into())).spawn_dfs();

        // When one thread ends or panics, Stateright ends the others.
        let handles = checker.handles();
        let watched = checker.model();
        while !handles.iter().all(JoinHandle::is_finished) {
            if self.is_stopped(stage, checker.unique_state_count()) {
                watched.is_stopped.store(true, Ordering::Relaxed);
            }
            thread::sleep(Duration::from_millis(5));
        }
        for handle in handles {
            handle.join()?;
        }

        let long_run = checker.discovery(NO_GOAL).map(|path| {
            let goal = watched.small.read(path.last_state(), |_, last| {
                self.goals(model).find(|goal| decides(goal, model, last))
            });
            let actions = path.into_actions().into_iter().map(|it| watched.small.action(it));
            LongRun {
                goal: goal.expect("the run ends at a goal").clone(),
                actions: actions.collect(),
            }
        });

        let decided = watched.goals.decided().chain(watched.others.decided());
        let findings = Findings {
            decided: decided.map(|it| it.name).collect(),
            states: checker.unique_state_count(),
            run: None,
            is_complete: long_run.is_none() && !watched.is_stopped(),
            // Stateright gives the first state the depth 1.
            depth: Depth { complete: 0, longest: checker.max_depth().saturating_sub(1) },
            coverage: watched.coverage(),
            ..Findings::default()
        };
        Ok((findings, long_run))
    }

    fn watched(&self, model: &RaftModel, stage: Stage) -> Watched {
        let (goals, others) = model.properties.iter().cloned().partition(|it| self.is_goal(it));
        Watched {
            small: SmallModel::new(model.clone()),
            goals: Sightings::of(goals),
            others: Sightings::of(others),
            has_run: AtomicBool::new(false),
            is_stopped: AtomicBool::new(false),
            coverage: self.new_coverage(model, stage).map(Mutex::new),
        }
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
