//! Logs this node's entries for the comparison of the replicas. `machine/comparison` decides what is due, and when.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use quorate_spec::{Index, NodeId, Term};
use tokio::time::{Instant, timeout};
use tracing::warn;

use super::handle::Handle;
use super::shared::SharedParts;
use crate::driver::control::Control;
use crate::driver::operators::followers::{Follower, Replication};
use crate::machine::comparison::pace::{PAUSE, RoundPace};
use crate::machine::comparison::standing::{Duty, SharedStanding, Standing};
use crate::machine::comparison::{ComparisonEntry, Panel};
use crate::machine::errors::ProposeError;
use crate::machine::sessions;
use crate::telemetry::comparison::{ComparisonStatus, NotCompared};

/// A node that has a leader for this time and still cannot compare says so.
const WARN_AFTER: Duration = Duration::from_secs(10);

/// What the clients of a node know of its part in the comparison.
#[derive(Clone, Debug)]
pub(crate) struct ComparisonWatch {
    pub(crate) standing: Arc<SharedStanding>,
    pub(crate) offers_digest: bool,
}

impl ComparisonWatch {
    /// Whether the node compares once its cluster allows that.
    pub(super) fn is_wanted(&self) -> bool {
        self.offers_digest && self.standing.takes_part()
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
        let obstacle = self.shared.obstacle_to_comparison();
        self.shared.comparison.standing.look(|standing| {
            let failure = standing.has_failed_to_hash().then_some(NotCompared::DigestFailed);
            ComparisonStatus {
                compared: standing.compared,
                differing: standing.differing(),
                contradicted: standing.contradicted(),
                obstacle: obstacle.or(failure),
            }
        })
    }

    /// Accepts the new states of all members whose replay has [contradicted](ComparisonStatus::contradicted) their
    /// log. One call at any member is enough. The members then compare their states as usual, and the majority serves.
    /// **Clients may have seen the earlier state, which is given up.**
    ///
    /// Returns false, and does nothing, if this node knows of no such member.
    ///
    /// # Errors
    /// As for [`Handle::propose`]. You can retry after any error.
    pub async fn accept_replay(&self) -> Result<bool, ProposeError> {
        if self.comparison().contradicted.is_empty() {
            return Ok(false);
        }
        self.shared.log_comparison(&ComparisonEntry::Accept, None).await.map(|()| true)
    }
}

impl SharedParts {
    fn obstacle_to_comparison(&self) -> Option<NotCompared> {
        if !self.comparison.standing.takes_part() {
            Some(NotCompared::TurnedOff)
        } else if !self.comparison.offers_digest {
            Some(NotCompared::NoDigest)
        } else if self.forwarder.is_none() {
            Some(NotCompared::NoLetters)
        } else if !self.level.borrow().allows_comparison(self.known_level, self.typed.is_some()) {
            Some(NotCompared::LevelTooLow)
        } else {
            None
        }
    }

    async fn log_comparison(
        &self,
        entry: &ComparisonEntry,
        only_in: Option<Term>,
    ) -> Result<(), ProposeError> {
        self.send_to_leader(sessions::comparison(&entry.to_bytes()), only_in).await.map(drop)
    }
}

/// Starts the tasks, unless the node has no digests. They end with the node.
pub(crate) fn start(node: &Arc<SharedParts>) {
    if !node.comparison.is_wanted() {
        return;
    }

    let task = || Comparer { node: Arc::clone(node) };
    node.spawn_until_stopped("comparing the replicas", task(), |task| Box::pin(task.run()));
    if node.typed.is_some() {
        node.spawn_until_stopped("examining copies", task(), |task| Box::pin(task.examine()));
    }
}

struct Comparer {
    node: Arc<SharedParts>,
}

impl Comparer {
    /// Looks at the leadership once in each pause, because the view changes with every commit.
    async fn run(&self) {
        let mut changes = self.node.comparison.standing.subscribe();
        let mut pace = RoundPace::new(Instant::now());
        let mut notice = ObstacleNotice::default();
        // A node that lags sees its entry late, and must not repeat it meanwhile.
        let mut done = None;

        loop {
            let standing = changes.borrow_and_update().clone();
            let leader = self.node.view.borrow().leader;
            let leads = leader == Some(self.node.id);
            let obstacle = self.node.obstacle_to_comparison();
            notice.look(obstacle.filter(|_| leader.is_some()));

            let duty = if obstacle.is_none() { standing.duty(leads) } else { Duty::Rest };
            let wait =
                pace.wait(&standing, duty, self.node.metrics.snapshots.get(), Instant::now());
            let next = Some((standing.mark(), duty));
            if wait.is_zero()
                && next != done
                && self.perform(duty, &standing, &mut pace).await.is_some()
            {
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
    async fn perform(&self, duty: Duty, standing: &Standing, pace: &mut RoundPace) -> Option<()> {
        let entry = match duty {
            Duty::Rest => return None,
            Duty::Mark | Duty::Confirm => return self.mark(standing, pace).await,
            Duty::Request => ComparisonEntry::Request,
            Duty::Report(mark, report) => {
                ComparisonEntry::Report { mark, from: self.node.id, report }
            }
        };
        self.node.log_comparison(&entry, None).await.ok()
    }

    async fn mark(&self, standing: &Standing, pace: &mut RoundPace) -> Option<()> {
        let status = self.node.status().await.ok()?;
        let panel = Panel {
            leader: Some(self.node.id),
            voters: status.configuration.all_voters().collect(),
            members: status.configuration.members().collect(),
        };
        // A single member needs a round only to end the verdicts from a time with more members.
        if panel.members.len() < 2 && standing.differing().is_empty() {
            return None;
        }

        let has_copies = pace.wants_copies(standing, Instant::now());
        let entry = match self.node.typed {
            Some(_) => ComparisonEntry::TypedMark { panel, has_copies },
            None => ComparisonEntry::Mark(panel),
        };
        self.node.log_comparison(&entry, Some(status.term)).await.ok()?;

        if has_copies {
            pace.examines(standing, Instant::now());
        }
        Some(())
    }

    /// Logs this node's findings. A slow copy must not delay the node's other entries, so this is a task of its own.
    async fn examine(&self) {
        let mut changes = self.node.comparison.standing.subscribe();
        // As in `run`.
        let mut done = BTreeSet::new();

        loop {
            changes.mark_unchanged();
            let (mark, members) =
                self.node.comparison.standing.look(|it| (it.mark(), it.unexamined()));
            done.retain(|(at, _)| *at == mark);

            for other in members.iter().copied() {
                if !done.contains(&(mark, other)) && self.log_finding(mark, other).await.is_some() {
                    done.insert((mark, other));
                }
            }

            if members.is_empty() {
                let _ = changes.changed().await;
            } else {
                let _ = timeout(PAUSE, changes.changed()).await;
            }
        }
    }

    /// `None` unless an entry was logged.
    async fn log_finding(&self, mark: Index, other: NodeId) -> Option<()> {
        // An earlier finding may have settled this member too.
        if !self.node.comparison.standing.look(|it| it.unexamined().contains(&other)) {
            return None;
        }

        let finding = self.node.examine(mark, other).await?;
        let entry = ComparisonEntry::Finding { mark, from: self.node.id, other, finding };
        self.node.log_comparison(&entry, None).await.ok()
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
