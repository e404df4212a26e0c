//! Raises the cluster's level once all members know a higher one.
//!
//! The leader asks all members in one round, and remembers nothing from earlier rounds. So a node
//! that went back to an older program since its last answer keeps the level down.

use std::collections::BTreeSet;
use std::time::Duration;

use quorate_spec::{NodeId, ReadView};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{sleep, timeout};

use crate::client::handle::Handle;
use crate::driver::control::Control;
use crate::machine::errors::ProposeError;
use crate::machine::level::ClusterLevel;
use crate::machine::pending::Proposer;
use crate::machine::sessions;
use crate::runtime::task::panics;
use crate::transport::forward::Forwarder;

/// How long all members together may take to answer.
const PATIENCE: Duration = Duration::from_secs(2);
/// The pause between two rounds. It doubles up to the longest one.
const FIRST_PAUSE: Duration = Duration::from_millis(10);
const LONGEST_PAUSE: Duration = Duration::from_millis(500);

/// The parts of a [`Handle`] that the task needs. A whole handle would keep the node running.
struct LevelRaiser {
    id: NodeId,
    known: ClusterLevel,
    level: watch::Receiver<ClusterLevel>,
    view: watch::Receiver<ReadView>,
    control: mpsc::WeakSender<Control>,
    proposer: Proposer,
    forwarder: Option<Forwarder>,
}

impl Handle {
    /// Raises the cluster's [level](Handle::level) to the one that this program knows, without asking the members.
    ///
    /// The leader does this by itself once all members have answered. Call it in a new cluster that should not
    /// wait for a founder which is down. **A member whose program is older stops until you upgrade it.**
    ///
    /// # Errors
    /// As for [`Handle::propose`]. You can retry after any error.
    pub async fn raise_level(&self) -> Result<(), ProposeError> {
        self.send_to_leader(sessions::rise(self.wanted_level()), None).await.map(drop)
    }

    fn wanted_level(&self) -> ClusterLevel {
        self.known_level.wanted(self.typed.is_some() || self.comparison.is_wanted())
    }
}

/// Starts the task, unless the cluster is at the level that the program wants. The task ends with the node.
pub(crate) fn start(handle: &Handle) {
    let known = handle.wanted_level();
    if handle.level.borrow().covers(known) {
        return;
    }

    let Handle { id, level, view, control, proposer, forwarder, .. } = handle.clone();
    let control = control.downgrade();
    let node = proposer.clone();
    let mut raiser = LevelRaiser { id, known, level, view, control, proposer, forwarder };

    tokio::spawn(async move {
        tokio::select! {
            biased;
            () = node.closed() => {}
            () = async { while panics("raising the level", raiser.run()).await {} } => {}
        }
    });
}

impl LevelRaiser {
    async fn run(&mut self) {
        let mut pause = FIRST_PAUSE;
        while self.view.wait_for(|view| view.leader == Some(self.id)).await.is_ok() {
            let level = *self.level.borrow();
            if level.covers(self.known) {
                return;
            }

            if let Ok(Some(common)) = timeout(PATIENCE, self.common_level()).await
                && !level.covers(common)
            {
                // After an error, the next round tries again.
                let _ = self.proposer.propose(sessions::rise(common)).await;
            }

            sleep(pause).await;
            pause = (pause * 2).min(LONGEST_PAUSE);
        }
    }

    /// The highest level that all members know. `None` if one is silent, or the members change.
    async fn common_level(&self) -> Option<ClusterLevel> {
        let members = self.members().await?;

        let mut common = self.known;
        for member in members.iter().filter(|member| **member != self.id) {
            let known = self.forwarder.as_ref()?.known_level(*member).await?;
            common = common.meet(known);
        }

        if self.members().await? == members { Some(common) } else { None }
    }

    /// All voters and learners, and those that a change is adding.
    async fn members(&self) -> Option<BTreeSet<NodeId>> {
        let (answer, status) = oneshot::channel();
        self.control.upgrade()?.send(Control::Status(answer)).await.ok()?;
        let configuration = status.await.ok()?.configuration;

        let coming = configuration.destination();
        let coming = coming.voters.iter().chain(&coming.learners).copied();
        Some(configuration.members().chain(coming).collect())
    }
}
