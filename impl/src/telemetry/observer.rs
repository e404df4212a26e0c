//! Measures a running node for metrics and logs: its condition, its latencies, and pauses in which
//! the process could not run.

use std::collections::VecDeque;
use std::sync::Arc;

use quorate_spec::{
    Configuration, Duration, Effects, Index, Instant, Node, NodeId, RoleName, WriteId,
};
use tokio::sync::watch;
use tracing::{debug, info, warn};

use crate::telemetry::health::Stalls;
use crate::telemetry::metrics::{Metrics, name, seconds, signed};
use crate::telemetry::vitals::Vitals;

/// The measurements of the task that owns the node.
#[derive(Debug)]
pub(crate) struct Observer {
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) stalls: Arc<Stalls>,
    vitals: watch::Sender<Vitals>,
    /// Writes that are not durable yet, with the time of issue.
    writes: VecDeque<(WriteId, Instant)>,
    /// A moving mean of the time that a write needs to become durable.
    pub(crate) usual_write: Duration,
    /// Uncommitted proposals: the last entry of each step, with the time of the step.
    proposals: VecDeque<(Index, Instant)>,
    /// The shortest interruption that counts as a pause. After this time, other nodes consider the
    /// node dead.
    pause: Duration,
    longest_pause: Duration,
    longest_step: Duration,
    /// The leader and the members that the log of this process named last.
    leader: Option<NodeId>,
    members: (Index, Configuration),
    /// When the owner wants to wake up.
    due: Instant,
    /// When the owner began to handle the current event. None until a step reads the clock, because
    /// the clock is read only for steps.
    woken: Option<Instant>,
}

impl Observer {
    pub(crate) fn new(
        metrics: Arc<Metrics>,
        stalls: Arc<Stalls>,
        node: &Node,
        pause: Duration,
    ) -> Observer {
        Observer {
            metrics,
            stalls,
            vitals: watch::Sender::new(Vitals::of(node, node.commit_index())),
            writes: VecDeque::new(),
            usual_write: Duration(0),
            proposals: VecDeque::new(),
            pause,
            longest_pause: Duration(0),
            longest_step: Duration(0),
            leader: None,
            members: latest_members(node),
            due: Instant(0),
            woken: None,
        }
    }

    /// Follows the condition of the node.
    pub(crate) fn vitals(&self) -> watch::Receiver<Vitals> {
        self.vitals.subscribe()
    }

    /// The owner starts. Time before this is not a pause.
    pub(crate) fn begins(&mut self, now: Instant) {
        self.due = now;
        self.woken = Some(now);
    }

    /// The owner is about to wait, at most until `deadline`.
    pub(crate) fn waits(
        &mut self,
        now: Instant,
        deadline: Instant,
        has_unapplied: impl FnOnce() -> bool,
    ) {
        self.wakes(now);

        let step = since(self.woken.take().unwrap_or(now), now);
        if step > self.longest_step {
            self.longest_step = step;
            self.metrics.longest_step.set(seconds(step));
        }
        self.look_for_pause(step);

        self.due = deadline.max(now);
        let oldest_write = self.writes.front().map(|(_, issued)| *issued);
        self.stalls.note(now, self.due, oldest_write, has_unapplied);
    }

    /// The owner runs again. If it is much too late, the process was stopped, the machine was
    /// suspended, or the processor was busy. Missed ticks are not repeated: a timer that is due
    /// fires once.
    pub(crate) fn wakes(&mut self, now: Instant) {
        if self.woken.is_some() {
            return;
        }

        let late = since(self.due, now);
        if late > self.longest_pause {
            self.longest_pause = late;
            self.metrics.longest_pause.set(seconds(late));
        }
        self.look_for_pause(late);
        self.woken = Some(now);
    }

    /// When the owner began to handle the current event, if it has taken a step.
    pub(crate) fn woken(&self) -> Option<Instant> {
        self.woken
    }

    fn look_for_pause(&self, away: Duration) {
        if away >= self.pause {
            self.metrics.pauses.inc();
            let seconds = seconds(away);
            warn!(
                seconds,
                "the node did not run for a while: the process was stopped or suspended, or the \
                 processors were busy"
            );
        }
    }

    /// The number of pauses.
    pub(crate) fn pauses(&self) -> u64 {
        self.metrics.pauses.get()
    }

    /// A write was issued.
    pub(crate) fn issued(&mut self, id: WriteId, now: Instant) {
        self.writes.push_back((id, now));
    }

    /// Every write up to this one is durable.
    pub(crate) fn persisted(&mut self, id: WriteId, now: Instant) {
        for issued in up_to(&mut self.writes, id) {
            let took = since(issued, now);
            self.metrics.write_seconds.observe(seconds(took));
            self.usual_write = Duration(self.usual_write.0 / 8 * 7 + took.0 / 8);
        }
    }

    /// The node has taken a step.
    pub(crate) fn stepped(&mut self, node: &Node, effects: &Effects, now: Instant) {
        self.note_roles(node, effects);
        self.log_leader(node);
        self.log_members(node);

        self.time_commits(node, effects, now);
        self.metrics.unwritten.set(signed(node.unwritten().len() as u64));
    }

    /// Logs and counts each change of the role.
    fn note_roles(&self, node: &Node, effects: &Effects) {
        let is_waiting = |role| matches!(role, RoleName::Follower | RoleName::PreCandidate);

        for (from, to, why) in &effects.changed {
            // Without a quorum, a node repeats its pre-vote after every election timeout.
            let is_routine = is_waiting(*from) && is_waiting(*to);
            let term = node.current_term().0;
            let from = name(*from);
            let to = name(*to);

            if is_routine {
                debug!(term, from, to, ?why, "the role changed");
            } else {
                info!(term, from, to, ?why, "the role changed");
            }
            self.metrics.changes_of_role.get_or_create(&[("to", to)]).inc();
        }
    }

    /// Measures how long the leader's proposals wait for their commit.
    fn time_commits(&mut self, node: &Node, effects: &Effects, now: Instant) {
        if !node.is_leader() {
            self.proposals.clear();
        }
        if let Some(proposed) = effects.proposed {
            let last = proposed.first.index.0 + proposed.count.saturating_sub(1);
            self.proposals.push_back((Index(last), now));
        }

        for taken in up_to(&mut self.proposals, node.commit_index()) {
            self.metrics.commit_seconds.observe(seconds(since(taken, now)));
        }
    }

    /// Logs whom this node follows, if that has changed.
    fn log_leader(&mut self, node: &Node) {
        if node.leader() == self.leader {
            return;
        }

        let term = node.current_term().0;
        match (node.leader(), self.leader) {
            (Some(leader), _) => info!(term, %leader, "the cluster has a leader"),
            (None, Some(before)) => info!(term, %before, "this node has lost its leader"),
            (None, None) => {}
        }
        self.leader = node.leader();
    }

    /// Logs which members the node's log has, if they have changed.
    fn log_members(&mut self, node: &Node) {
        let (known_entry, before) = &self.members;
        let (entry, members) = node.log().latest_configuration();
        if entry == *known_entry {
            return;
        }

        // A snapshot moves the place of the latest configuration, but does not change the members.
        if members != before {
            info!(entry = entry.0, ?before, ?members, "the members change");
        }
        self.members = latest_members(node);
    }

    /// Publishes the node's current condition.
    pub(crate) fn show(&self, vitals: Vitals) {
        self.vitals.send_if_modified(|shown| {
            // Subscribers get `applied` from another channel, so it does not count as a change.
            let same = Vitals { applied: shown.applied, ..vitals } == *shown;
            *shown = vitals;
            !same
        });
    }
}

/// The latest members in the log, and their entry.
fn latest_members(node: &Node) -> (Index, Configuration) {
    let (at, members) = node.log().latest_configuration();
    (at, members.clone())
}

/// Removes everything numbered up to `last` from the queue and returns when each item began.
fn up_to<N: PartialOrd>(
    queue: &mut VecDeque<(N, Instant)>,
    last: N,
) -> impl Iterator<Item = Instant> {
    let count = queue.iter().take_while(|(number, _)| *number <= last).count();
    queue.drain(..count).map(|(_, begin)| begin)
}

fn since(earlier: Instant, now: Instant) -> Duration {
    Duration(now.0.saturating_sub(earlier.0))
}
