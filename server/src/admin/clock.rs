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

impl Admin {
    pub(super) fn clock_report(&self) -> ClockReport {
        let clock = &self.proposals.clock;
        ClockReport { is_guess: clock.now().is_none(), time: clock.guess(), wall: time::now() }
    }

    /// Runs until the node stops.
    pub(crate) async fn keep_time(self: Arc<Admin>) {
        let (clock, mut view) = (&self.proposals.clock, self.node.watch());
        // The leader about whose clock this node has warned.
        let mut warned = None;
        loop {
            let leader = view.borrow().leader;
            let mut pause = PAUSE;
            match leader {
                Some(leader) if leader != self.node.id() => {
                    pause = self.follow(leader, &mut warned).await;
                }
                Some(_) if clock.now().is_none() => {
                    self.find_time().await;
                    pause = SHORT_PAUSE;
                }
                Some(_) => clock.lead(),
                None => {}
            }
            if let Some((file, text)) = clock.unsaved() {
                let saved = spawn_blocking(move || files::replace(&file, &text)).await;
                if let Ok(Err(error)) = saved {
                    warn!(%error, "cannot save the distance between this node's clock and the cluster's");
                }
            }
            if let Ok(Err(_)) = timeout(pause, view.wait_for(|view| view.leader != leader)).await {
                return;
            }
        }
    }

    /// Asks the leader for the time. Returns the pause before the next question.
    async fn follow(&self, leader: NodeId, warned: &mut Option<NodeId>) -> Duration {
        let clock = &self.proposals.clock;
        let (asked, before) = (clock.ticks(), time::now());
        let report = match self.ask_time(leader).await {
            Some(Some(report)) if !report.is_guess => report,
            Some(None) => return PAUSE,
            _ => return SHORT_PAUSE,
        };
        clock.hear(report.time, asked);
        // Only the part of the difference that the way of the answer cannot explain.
        let [least, most] =
            [before, time::now()].map(|own| own.cast_signed() - report.wall.cast_signed());
        let difference = least.max(0) + most.min(0);
        clock.set_difference(difference);
        let before = std::mem::replace(warned, (difference.abs() > TOLERATED).then_some(leader));
        if warned.is_some() && *warned != before {
            warn!(
                %leader, ahead_by_ms = difference,
                "this node's clock differs from the leader's by more than a second: set both with NTP"
            );
        }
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
        let (clock, own) = (&self.proposals.clock, self.node.id());
        let logged = self.proposals.store.time();
        let mut questions = JoinSet::new();
        for id in status.configuration.members().filter(|id| *id != own) {
            let admin = Arc::clone(self);
            questions.spawn(async move {
                (id, admin.ask_time(id).await, admin.proposals.clock.ticks())
            });
        }
        let (mut answered, mut guesses) = (vec![own], Vec::new());
        while let Some(Ok((id, answer, heard))) = questions.join_next().await {
            match answer {
                Some(Some(report)) if !report.is_guess => return clock.hear(report.time, heard),
                Some(report) => {
                    answered.push(id);
                    let guess = report.map(|report| report.time).filter(|time| *time > logged);
                    guesses.extend(guess.map(|time| time.cast_signed() - heard));
                }
                None => {}
            }
        }
        if status.configuration.is_quorum(|id| answered.contains(&id)) {
            let ticks = clock.ticks();
            let guess = clock.guess();
            if guess > logged || guesses.is_empty() {
                guesses.push(guess.cast_signed() - ticks);
            }
            guesses.sort_unstable();
            // The lower median: a single clock that was set forward ends no key.
            clock.hear((ticks + guesses[(guesses.len() - 1) / 2]).cast_unsigned(), ticks);
        }
    }

    /// `None` if the node does not answer, and `Some(None)` if its version has no such clock.
    async fn ask_time(&self, node: NodeId) -> Option<Option<ClockReport>> {
        match timeout(PATIENCE, self.ask_other(node, &AdminRequest::Clock)).await.ok()? {
            Ok(report) => Some(Some(report)),
            Err(Refused(StatusCode::CONFLICT, _)) => Some(None),
            Err(_) => None,
        }
    }
}
