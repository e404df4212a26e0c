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

use super::membership::{Errand, WeakHandle};
use crate::driver::control::Control;
use crate::driver::followers::{Follower, Replication};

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

impl WeakHandle {
    /// Whether this node would be a good leader instead of `leader`: it is healthy, has applied the entry
    /// `committed`, and would not hand leadership back.
    pub(super) fn is_fit(&self, leader: NodeId, committed: Index) -> bool {
        let hands_back = self.preferred.before(self.id).any(|id| id == leader);
        !hands_back && self.vitals.can_serve().is_ok() && self.vitals.now().applied >= committed
    }

    /// Looks at the preferred members whenever this node leads, until it stops.
    pub(super) async fn follow_preference(&self, election_timeout: Duration) {
        let (pause, mut view) = (election_timeout / 2, self.view.clone());
        let (mut passed, mut doublings, mut tried) =
            (BTreeMap::<NodeId, u32>::new(), 0, Instant::now());
        while self.preferred.before(self.id).next().is_some() {
            if view.borrow().leader != Some(self.id) {
                passed.clear();
            }
            let leads = view.wait_for(|view| view.leader == Some(self.id)).await;
            let Ok(committed) = leads.map(|view| view.commit_index) else { return };
            sleep(pause).await;
            let fit = self.fit_members(committed, election_timeout).await;
            passed =
                fit.iter().map(|id| (*id, passed.get(id).map_or(1, |looks| looks + 1))).collect();
            if tried.elapsed() > pause.saturating_mul((2 * LOOKS) << MOST_DOUBLINGS) {
                doublings = 0;
            }
            if let Some(to) = fit.into_iter().find(|id| passed[id] >= LOOKS << doublings) {
                info!(%to, "the node hands its leadership to a preferred member");
                (doublings, tried) = (MOST_DOUBLINGS.min(doublings + 1), Instant::now());
                passed.clear();
                // The driver logs the outcome.
                let _ = self.request(|answer| Control::Transfer(Some(to), answer)).await;
            }
        }
    }

    /// The preferred voters that have stored and applied the entry `committed`, the best first.
    async fn fit_members(&self, committed: Index, patience: Duration) -> Vec<NodeId> {
        let Ok(followers) = self.request(Control::Followers).await else { return Vec::new() };
        let (followers, mut fit) = (followers.await.unwrap_or_default(), Vec::new());
        let keeps_up = |it: &Follower| {
            let is_current =
                it.replication == Replication::Replicating && it.match_index >= committed;
            it.is_voter && is_current && it.last_contact.is_some_and(|it| it < patience)
        };
        for id in self.preferred.before(self.id) {
            if followers.iter().any(|it| it.id == id && keeps_up(it))
                && self.says_it_is_fit(id, committed, patience).await
            {
                fit.push(id);
            }
        }
        fit
    }

    async fn says_it_is_fit(&self, id: NodeId, committed: Index, patience: Duration) -> bool {
        // Without letters, the leader can judge only the member's log.
        let Some(forwarder) = &self.forwarder else { return true };
        let answer =
            timeout(patience, forwarder.send_errand(id, Errand::Fitness(committed).to_bytes()));
        matches!(answer.await, Ok(Ok(answer)) if answer == [1])
    }
}
