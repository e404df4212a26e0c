//! Keeps this node's copy of the cluster's clock in step with the leader's: see `time.rs`.

use std::sync::Arc;
use std::time::Duration;

use axum::http::StatusCode;
use quorate::{NodeId, ReadLevel};
use serde::{Deserialize, Serialize};
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::timeout;
use tracing::warn;

use super::nodes::AdminRequest;
use super::{Admin, Refused};
use crate::store::entry::ClusterMillis;
use crate::store::operation::UnixMillis;
use crate::{files, time};

/// The pause between two questions, and the shorter one while the node does not know the time.
const PAUSE: Duration = Duration::from_millis(250);
const SHORT_PAUSE: Duration = Duration::from_millis(20);
/// How long an answer may take.
const PATIENCE: Duration = Duration::from_secs(1);
/// A greater difference between two times of day is logged, in milliseconds.
const TOLERATED: i64 = 1_000;

/// What a node's clocks show.
#[derive(Clone, Copy, Serialize, Deserialize, Debug)]
pub(super) struct ClockReport {
    time: ClusterMillis,
    /// Whether `time` is only judged by the time of day.
    is_guess: bool,
    wall: UnixMillis,
}

/// What comes of asking another node for the time.
enum TimeAnswer {
    Report(ClockReport),
    /// The node's version has no such clock.
    NoClock,
    Silence,
}

impl Admin {
    pub(super) fn clock_report(&self) -> ClockReport {
        let clock = &self.proposals.clock;
        ClockReport { is_guess: clock.now().is_none(), time: clock.guess(), wall: time::now() }
    }

    /// Runs until the node stops.
    pub(crate) async fn keep_time(self: Arc<Admin>) {
        let mut view = self.node.watch();
        // The leader about whose clock this node has warned.
        let mut warned = None;

        loop {
            let leader = view.borrow().leader;
            let pause = self.set_clock(leader, &mut warned).await;
            self.save_distance().await;

            // A new leader ends the pause, and the end of the node ends this task.
            if let Ok(Err(_)) = timeout(pause, view.wait_for(|view| view.leader != leader)).await {
                return;
            }
        }
    }

    /// Sets the clock once. Returns the pause before the next time.
    async fn set_clock(
        self: &Arc<Admin>,
        leader: Option<NodeId>,
        warned: &mut Option<NodeId>,
    ) -> Duration {
        let clock = &self.proposals.clock;
        match leader {
            Some(leader) if leader != self.node.id() => self.follow(leader, warned).await,
            Some(_) if clock.now().is_none() => {
                self.find_time().await;
                SHORT_PAUSE
            }
            Some(_) => {
                clock.lead();
                PAUSE
            }
            None => PAUSE,
        }
    }

    async fn save_distance(&self) {
        let Some((file, text)) = self.proposals.clock.unsaved() else { return };
        let saved = spawn_blocking(move || files::replace(&file, &text)).await;
        if let Ok(Err(error)) = saved {
            warn!(%error, "cannot save the distance between this node's clock and the cluster's");
        }
    }

    /// Asks the leader for the time. Returns the pause before the next question.
    async fn follow(&self, leader: NodeId, warned: &mut Option<NodeId>) -> Duration {
        let clock = &self.proposals.clock;
        let asked = clock.ticks();
        let before = time::now();
        let report = match self.ask_time(leader).await {
            TimeAnswer::Report(report) if !report.is_guess => report,
            TimeAnswer::Report(_) | TimeAnswer::Silence => return SHORT_PAUSE,
            TimeAnswer::NoClock => return PAUSE,
        };
        clock.hear(report.time, asked);

        // Only the part of the difference that the way of the answer cannot explain.
        let least = before.cast_signed() - report.wall.cast_signed();
        let most = time::now().cast_signed() - report.wall.cast_signed();
        let difference = least.max(0) + most.min(0);
        clock.set_difference(difference);
        warn_of_difference(leader, difference, warned);

        PAUSE
    }

    /// Sets the clock of a leader that has not heard the time since its start. A quorum must answer, so
    /// that the leader does not guess while its voters know better.
    async fn find_time(self: &Arc<Admin>) {
        let Ok(status) = self.node.status().await else { return };
        // A guess that is not after the last entry comes from a clock that is behind, and says nothing.
        let Ok(Ok(_)) = timeout(PATIENCE, self.node.read(ReadLevel::ReadIndex)).await else {
            return;
        };
        let clock = &self.proposals.clock;
        let own = self.node.id();
        let logged = self.proposals.store.time();

        let mut questions = JoinSet::new();
        for id in status.configuration.members().filter(|id| *id != own) {
            let admin = Arc::clone(self);
            questions.spawn(async move {
                let answer = admin.ask_time(id).await;
                (id, answer, admin.proposals.clock.ticks())
            });
        }

        let mut answered = vec![own];
        let mut guesses = Vec::new();
        while let Some(Ok((id, answer, heard))) = questions.join_next().await {
            match answer {
                TimeAnswer::Report(report) if !report.is_guess => {
                    return clock.hear(report.time, heard);
                }
                TimeAnswer::Report(report) => {
                    answered.push(id);
                    if report.time > logged {
                        guesses.push(report.time.cast_signed() - heard);
                    }
                }
                TimeAnswer::NoClock => answered.push(id),
                TimeAnswer::Silence => {}
            }
        }

        if status.configuration.is_quorum(|id| answered.contains(&id)) {
            self.adopt_median(guesses, logged);
        }
    }

    /// Sets the clock by this node's guess and those of the others. Each of theirs is a distance to the ticks.
    fn adopt_median(&self, mut guesses: Vec<i64>, logged: ClusterMillis) {
        let clock = &self.proposals.clock;
        let ticks = clock.ticks();
        let own = clock.guess();
        if own > logged || guesses.is_empty() {
            guesses.push(own.cast_signed() - ticks);
        }

        // The lower median: a single clock that was set forward ends no key.
        guesses.sort_unstable();
        let median = guesses[(guesses.len() - 1) / 2];
        clock.hear((ticks + median).cast_unsigned(), ticks);
    }

    async fn ask_time(&self, node: NodeId) -> TimeAnswer {
        match timeout(PATIENCE, self.ask_other(node, &AdminRequest::Clock)).await {
            Ok(Ok(report)) => TimeAnswer::Report(report),
            Ok(Err(Refused(StatusCode::CONFLICT, _))) => TimeAnswer::NoClock,
            Ok(Err(_)) | Err(_) => TimeAnswer::Silence,
        }
    }
}

/// Warns once for each leader, and again only after the clocks have agreed in between.
fn warn_of_difference(leader: NodeId, difference: i64, warned: &mut Option<NodeId>) {
    if difference.abs() <= TOLERATED {
        *warned = None;
    } else if *warned != Some(leader) {
        *warned = Some(leader);
        warn!(
            %leader, ahead_by_ms = difference,
            "this node's clock differs from the leader's by more than a second: set both with NTP"
        );
    }
}
