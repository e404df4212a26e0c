//! Logs this node's entries for the comparison of the replicas, at a pace that costs the writes little.
//! `machine/comparison` decides what is due.

use std::sync::Arc;
use std::time::Duration;

use quorate_spec::Index;
use tokio::time::{Instant, timeout};
use tracing::warn;

use super::handle::Handle;
use super::shared::SharedParts;
use crate::driver::control::Control;
use crate::driver::operators::followers::{Follower, Replication};
use crate::machine::comparison::standing::{Duty, SharedStanding, Standing};
use crate::machine::comparison::{ComparisonEntry, Panel};
use crate::machine::level::ClusterLevel;
use crate::machine::sessions;
use crate::telemetry::comparison::{ComparisonStatus, NotCompared};

/// The time from a change to its mark, and between two attempts at an entry.
const PAUSE: Duration = Duration::from_secs(1);
/// Two marks are this many times the cost of a digest apart, unless a snapshot lies between them.
const COSTS_PER_ROUND: u32 = 40;
/// A round waits for missing reports for this time, plus so many times the cost of the leader's digest.
const PATIENCE: Duration = Duration::from_secs(5);
const COSTS_OF_PATIENCE: u32 = 4;
/// A node that has a leader for this time and still cannot compare says so.
const WARN_AFTER: Duration = Duration::from_secs(10);

/// What the clients of a node know of its part in the comparison.
#[derive(Clone, Debug)]
pub(crate) struct ComparisonWatch {
    pub(crate) standing: Arc<SharedStanding>,
    pub(crate) offers_digest: bool,
    /// The newest level that this program knows.
    pub(crate) known: ClusterLevel,
}

impl ComparisonWatch {
    /// Whether the node compares once its cluster allows that.
    pub(super) fn is_wanted(&self) -> bool {
        self.offers_digest && self.standing.takes_part()
    }

    fn obstacle(&self, has_letters: bool, level: ClusterLevel) -> Option<NotCompared> {
        if !self.standing.takes_part() {
            Some(NotCompared::TurnedOff)
        } else if !self.offers_digest {
            Some(NotCompared::NoDigest)
        } else if !has_letters {
            Some(NotCompared::NoLetters)
        } else if level != self.known {
            Some(NotCompared::LevelTooLow)
        } else {
            None
        }
    }

    /// Waits until this node's state does not differ.
    pub(super) async fn agrees(&self) {
        let mut changes = self.standing.subscribe();
        while self.standing.differs() && changes.changed().await.is_ok() {}
    }
}

impl Handle {
    /// Whether this node's state was found to differ from the other members' states. The node then refuses reads and
    /// writes, and hands out no snapshot. It still votes and stores the log. `docs/operate/differing-replicas.md` says
    /// what to do.
    #[must_use]
    pub fn state_differs(&self) -> bool {
        self.shared.comparison.standing.differs()
    }

    /// How far this node's state was compared with the other members' states, and which members differ.
    #[must_use]
    pub fn comparison(&self) -> ComparisonStatus {
        let standing = self.shared.comparison.standing.now();
        let level = *self.shared.level.borrow();
        let obstacle = self.shared.comparison.obstacle(self.shared.forwarder.is_some(), level);
        let failure = standing.has_failed_to_hash().then_some(NotCompared::DigestFailed);

        ComparisonStatus {
            compared: standing.compared,
            differing: standing.differing(),
            obstacle: obstacle.or(failure),
        }
    }
}

/// Starts the task, unless the node has no digests. The task ends with the node.
pub(crate) fn start(node: &Arc<SharedParts>) {
    if node.comparison.is_wanted() {
        let task = Comparer { node: Arc::clone(node) };
        node.spawn_until_stopped("comparing the replicas", task, |task| Box::pin(task.run()));
    }
}

struct Comparer {
    node: Arc<SharedParts>,
}

impl Comparer {
    /// Looks at the leadership once in each pause, because the view changes with every commit.
    async fn run(&self) {
        let mut changes = self.node.comparison.standing.subscribe();
        let mut pace = RoundPace::new(Index::ZERO, 0);
        let mut notice = ObstacleNotice::default();
        // A node that lags sees its entry late, and must not repeat it meanwhile.
        let mut done = None;

        loop {
            let standing = changes.borrow_and_update().clone();
            let leader = self.node.view.borrow().leader;
            let leads = leader == Some(self.node.id);
            let level = *self.node.level.borrow();
            let obstacle = self.node.comparison.obstacle(self.node.forwarder.is_some(), level);
            notice.look(obstacle.filter(|_| leader.is_some()));

            let duty = if obstacle.is_none() { standing.duty(leads) } else { Duty::Rest };
            let wait = pace.wait(&standing, duty, self.node.metrics.snapshots.get());
            let next = Some((standing.mark(), duty));
            if wait.is_zero() && next != done && self.perform(duty).await.is_some() {
                done = next;
            }
            if leads && self.node.comparison.standing.differs() {
                self.hand_over(&standing).await;
            }

            let wait = if wait.is_zero() { PAUSE } else { wait.min(PAUSE) };
            let _ = timeout(wait, changes.changed()).await;
        }
    }

    /// `None` unless an entry was logged.
    async fn perform(&self, duty: Duty) -> Option<()> {
        let from = self.node.id;
        let (entry, only_in) = match duty {
            Duty::Rest => return None,
            Duty::Request => (ComparisonEntry::Request, None),
            Duty::Report(mark, digest) => (ComparisonEntry::Report { mark, from, digest }, None),
            Duty::Mark => {
                let status = self.node.request(Control::Status).await.ok()?.await.ok()?;
                let panel = Panel {
                    leader: Some(from),
                    voters: status.configuration.all_voters().collect(),
                    members: status.configuration.members().collect(),
                };
                if panel.members.len() < 2 {
                    return None;
                }
                (ComparisonEntry::Mark(panel), Some(status.term))
            }
        };

        let entry = sessions::comparison(&entry.to_bytes());
        self.node.send_to_leader(entry, only_in).await.ok().map(drop)
    }

    /// A leader whose state differs has no snapshot for its followers, so a voter that serves should lead.
    async fn hand_over(&self, standing: &Standing) -> Option<()> {
        let followers = self.node.request(Control::Followers).await.ok()?.await.ok()?;
        let differing = standing.differing();
        let can_lead = |it: &&Follower| {
            let answers = it.last_contact.is_some_and(|silence| silence < PAUSE);
            let keeps_up = it.replication == Replication::Replicating;
            it.is_voter && answers && keeps_up && !differing.contains(&it.id)
        };
        let to = followers.iter().filter(can_lead).max_by_key(|it| it.match_index)?.id;

        warn!(%to, reason = "its state differs", "the node hands its leadership over");
        let outcome = self.node.request(|answer| Control::Transfer(Some(to), answer)).await.ok()?;
        outcome.await.ok()?.ok()
    }
}

/// Decides when the next mark or request is due.
struct RoundPace {
    mark: Index,
    /// When this node saw the mark, and how many snapshots it had taken by then.
    began: Instant,
    snapshots: u64,
    wanted_since: Option<Instant>,
}

impl RoundPace {
    fn new(mark: Index, snapshots: u64) -> RoundPace {
        RoundPace { mark, began: Instant::now(), snapshots, wanted_since: None }
    }

    /// How long this duty must still wait.
    fn wait(&mut self, standing: &Standing, duty: Duty, snapshots: u64) -> Duration {
        if standing.mark() != self.mark {
            *self = RoundPace::new(standing.mark(), snapshots);
        }
        if !matches!(duty, Duty::Mark | Duty::Request) {
            self.wanted_since = None;
            return Duration::ZERO;
        }

        let now = Instant::now();
        let mut due = *self.wanted_since.get_or_insert(now) + PAUSE;
        if duty == Duty::Mark && snapshots == self.snapshots {
            due = due.max(self.began + standing.cost * COSTS_PER_ROUND);
        }
        if duty == Duty::Mark && !standing.comparison.is_complete() {
            due = due.max(self.began + PATIENCE + standing.cost * COSTS_OF_PATIENCE);
        }
        due.saturating_duration_since(now)
    }
}

/// Warns once of an obstacle that lasts. Each start and each upgrade has one for a moment.
#[derive(Default)]
struct ObstacleNotice {
    since: Option<Instant>,
    has_warned: bool,
}

impl ObstacleNotice {
    fn look(&mut self, obstacle: Option<NotCompared>) {
        let Some(reason) = obstacle else {
            self.since = None;
            return;
        };

        if !self.has_warned && self.since.get_or_insert_with(Instant::now).elapsed() >= WARN_AFTER {
            self.has_warned = true;
            warn!(%reason, "the node does not compare its state with the other members' states");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_costly_state_waits_for_its_next_mark_or_for_a_snapshot() {
        let mut standing = Standing::default();
        let mut pace = RoundPace::new(Index::ZERO, 0);
        assert_eq!(pace.wait(&standing, Duty::Mark, 0), PAUSE);

        standing.cost = Duration::from_secs(2);
        assert_eq!(pace.wait(&standing, Duty::Mark, 0), Duration::from_secs(80));
        assert_eq!(pace.wait(&standing, Duty::Mark, 1), PAUSE);
        assert_eq!(pace.wait(&standing, Duty::Report(Index(1), None), 0), Duration::ZERO);
    }
}
