//! Hands leadership to a preferred member, by an ordinary transfer. Elections know no preference.
//!
//! The member must keep up and call itself fit for ten election timeouts in a row. That time doubles with
//! each transfer, so a member that fails whenever it leads is tried ever more rarely.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use quorate_spec::{Index, NodeId};
use tokio::time::{Instant, sleep, timeout};
use tracing::info;

use super::membership::Errand;
use super::shared::SharedParts;
use crate::driver::control::Control;
use crate::driver::operators::followers::{Follower, Replication};

/// How many looks in a row a member must pass at first. The leader looks twice in each election timeout.
const LOOKS: u32 = 20;
/// How often that number doubles at most.
const MOST_DOUBLINGS: u32 = 8;

/// See [`Builder::preferred_leaders`](crate::Builder::preferred_leaders).
#[derive(Clone, Debug, Default)]
pub(crate) struct PreferredLeaders(pub(crate) Arc<[NodeId]>);

impl PreferredLeaders {
    /// The members that come before this one, the best first.
    fn before(&self, id: NodeId) -> impl Iterator<Item = NodeId> + '_ {
        self.0.iter().copied().take_while(move |it| *it != id)
    }
}

/// Counts for how long the preferred members have been fit, and decides when one has waited long enough.
struct Probation {
    /// How many looks in a row each member has passed.
    passed: BTreeMap<NodeId, u32>,
    doublings: u32,
    last_transfer: Instant,
}

impl Probation {
    fn new() -> Probation {
        Probation { passed: BTreeMap::new(), doublings: 0, last_transfer: Instant::now() }
    }

    /// Counts a look that has found these members fit. Returns the first one that has passed enough looks.
    /// `pause` is the time between two looks.
    fn look(&mut self, fit: &[NodeId], pause: Duration) -> Option<NodeId> {
        let looks_of = |id: &NodeId| self.passed.get(id).map_or(1, |looks| looks + 1);
        self.passed = fit.iter().map(|id| (*id, looks_of(id))).collect();

        // Transfers are forgotten after twice the longest probation.
        if self.last_transfer.elapsed() > pause.saturating_mul((2 * LOOKS) << MOST_DOUBLINGS) {
            self.doublings = 0;
        }
        fit.iter().copied().find(|id| self.passed[id] >= LOOKS << self.doublings)
    }

    fn note_transfer(&mut self) {
        self.doublings = MOST_DOUBLINGS.min(self.doublings + 1);
        self.last_transfer = Instant::now();
        self.passed.clear();
    }
}

impl SharedParts {
    /// Whether this node would be a good leader instead of `leader`: it is healthy, has applied the entry
    /// `committed`, and would not hand leadership back.
    pub(super) fn is_fit(&self, leader: NodeId, committed: Index) -> bool {
        let hands_back = self.preferred.before(self.id).any(|id| id == leader);
        let serves = self.vitals.can_serve().is_ok() && !self.comparison.standing.differs();
        !hands_back && serves && self.vitals.now().applied >= committed
    }

    /// Looks at the preferred members whenever this node leads, until it stops.
    pub(super) async fn follow_preference(&self) {
        let pause = self.election_timeout / 2;
        let mut view = self.view.clone();
        let mut probation = Probation::new();

        while self.preferred.before(self.id).next().is_some() {
            if view.borrow().leader != Some(self.id) {
                probation.passed.clear();
            }
            let leads = view.wait_for(|view| view.leader == Some(self.id)).await;
            let Ok(committed) = leads.map(|view| view.commit_index) else { return };

            // The members have this pause to store and apply what is committed now.
            sleep(pause).await;
            let fit = self.fit_members(committed, self.election_timeout).await;

            if let Some(to) = probation.look(&fit, pause) {
                info!(%to, "the node hands its leadership to a preferred member");
                probation.note_transfer();
                // The driver logs the outcome.
                let _ = self.request(|answer| Control::Transfer(Some(to), answer)).await;
            }
        }
    }

    /// The preferred voters that have stored and applied the entry `committed`, the best first.
    async fn fit_members(&self, committed: Index, patience: Duration) -> Vec<NodeId> {
        let Ok(answer) = self.request(Control::Followers).await else { return Vec::new() };
        let followers = answer.await.unwrap_or_default();

        let mut fit = Vec::new();
        for id in self.preferred.before(self.id) {
            let looks_fit =
                followers.iter().any(|it| it.id == id && keeps_up(it, committed, patience));
            if looks_fit && self.says_it_is_fit(id, committed, patience).await {
                fit.push(id);
            }
        }
        fit
    }

    async fn says_it_is_fit(&self, id: NodeId, committed: Index, patience: Duration) -> bool {
        // Without letters, the leader can judge only the member's log.
        let Some(forwarder) = &self.forwarder else { return true };

        let question = Errand::Fitness(committed).to_bytes();
        let answer = timeout(patience, forwarder.send_errand(id, question)).await;
        matches!(answer, Ok(Ok(answer)) if answer == [1])
    }
}

/// Whether this is a voter that has stored the entry `committed`, and has answered lately.
fn keeps_up(follower: &Follower, committed: Index, patience: Duration) -> bool {
    let is_current =
        follower.replication == Replication::Replicating && follower.match_index >= committed;
    let answers = follower.last_contact.is_some_and(|silence| silence < patience);
    follower.is_voter && is_current && answers
}
