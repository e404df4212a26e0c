//! Raises the cluster's level once all members know a higher one. A cluster without a founding id then adopts one.
//!
//! The leader asks all members in one round, and remembers nothing from earlier rounds. So a node
//! that went back to an older program since its last answer keeps the level down.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use quorate_spec::NodeId;
use tokio::time::{sleep, timeout};

use crate::client::handle::Handle;
use crate::client::shared::SharedParts;
use crate::machine::comparison::standing::Standing;
use crate::machine::errors::ProposeError;
use crate::machine::level::ClusterLevel;
use crate::machine::sessions;
use crate::peers::founding::{Belonging, FoundingId};
use crate::runtime::host::{NodeHost, Process};

/// How long all members together may take to answer.
const PATIENCE: Duration = Duration::from_secs(2);
/// The pause between two rounds. It doubles up to the longest one.
const FIRST_PAUSE: Duration = Duration::from_millis(10);
const LONGEST_PAUSE: Duration = Duration::from_millis(500);

impl Handle {
    /// Raises the cluster's [level](Handle::level) to the one that this program knows, without asking the members.
    ///
    /// The leader does this by itself once all members have answered. Call it in a new cluster that should not
    /// wait for a founder which is down. **A member whose program is older stops until you upgrade it.**
    ///
    /// # Errors
    /// As for [`Handle::propose`]. You can retry after any error.
    pub async fn raise_level(&self) -> Result<(), ProposeError> {
        self.send_to_leader(sessions::rise(self.shared.wanted_level()), None).await.map(drop)
    }
}

/// Starts the task, unless the cluster has its id and the level that the program wants. The task ends with the node.
pub(crate) fn start(node: &Arc<SharedParts>) {
    let may_lack_id = node.register.as_ref().is_some_and(|it| it.founding().is_none());
    if may_lack_id || !node.level.borrow().covers(node.wanted_level()) {
        node.spawn_until_stopped("raising the level", Arc::clone(node), |node| {
            Box::pin(node.keep_raising_level())
        });
    }
}

impl SharedParts {
    fn wanted_level(&self) -> ClusterLevel {
        self.known_level
            .wanted(self.typed.is_some() || self.comparison.is_wanted() || self.lacks_id())
    }

    fn lacks_id(&self) -> bool {
        let register = self.register.as_ref();
        register.is_some_and(|it| it.is_on_disk() && it.belonging() == Belonging::Member(None))
    }

    async fn keep_raising_level(&self) {
        let mut view = self.view.clone();
        let mut pause = FIRST_PAUSE;
        while view.wait_for(|view| view.leader == Some(self.id)).await.is_ok() {
            let level = *self.level.borrow();
            if level.covers(self.wanted_level()) && !self.lacks_id() {
                return;
            }

            // After an error, the next round tries again.
            if level.has_founding_ids() && self.lacks_id() {
                let id = FoundingId::of_old_cluster(Process.unique());
                let _ = self.proposer.propose(sessions::founding(id)).await;
            } else if let Ok(Some(common)) = timeout(PATIENCE, self.common_level()).await
                && !level.covers(common)
            {
                let _ = self.proposer.propose(sessions::rise(common)).await;
            }

            sleep(pause).await;
            pause = (pause * 2).min(LONGEST_PAUSE);
        }
    }

    /// The highest level that all members know. `None` if one is silent or checks its replay, or the members change.
    async fn common_level(&self) -> Option<ClusterLevel> {
        if self.comparison.standing.look(Standing::holds_level_down) {
            return None;
        }
        let members = self.present_and_coming_members().await?;

        let mut common = self.wanted_level();
        for member in members.iter().filter(|member| **member != self.id) {
            let known = self.forwarder.as_ref()?.known_level(*member).await?;
            common = common.meet(known);
        }

        if self.present_and_coming_members().await? == members { Some(common) } else { None }
    }

    /// All voters and learners, and those that a change is adding.
    async fn present_and_coming_members(&self) -> Option<BTreeSet<NodeId>> {
        let configuration = self.status().await.ok()?.configuration;

        let coming = configuration.destination();
        let coming = coming.voters.iter().chain(&coming.learners).copied();
        Some(configuration.members().chain(coming).collect())
    }
}
