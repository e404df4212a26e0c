//! Answers `/ready`: whether the node can serve clients, and with `?peers`, whether its peers can rely on it.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use axum::extract::{RawQuery, State};
use quorate::{Index, NodeId, ReadLevel};
use tokio::time::timeout;

use super::nodes::AdminRequest;
use super::report::NodeReport;
use super::{Admin, PATIENCE, Refused};
use crate::serve::init_wait::WAITS_FOR_INIT;
use crate::serve::proposals::{LOST_SNAPSHOT, OLD_COPY};

const NO_LEADER: &str = "the node reaches no leader";

/// The node can serve clients: it has a leader, and has applied what was acknowledged.
pub(super) async fn ready(
    State(admin): State<Arc<Admin>>,
    RawQuery(query): RawQuery,
) -> Result<&'static str, Refused> {
    if admin.proposals.init_wait.lasts() {
        return Err(Refused::unavailable(WAITS_FOR_INIT));
    }
    if admin.proposals.is_old_copy() {
        return Err(Refused::unavailable(OLD_COPY));
    }
    if admin.node.has_lost_snapshot() {
        return Err(Refused::unavailable(LOST_SNAPSHOT));
    }

    let Ok(read) = timeout(PATIENCE, admin.node.read(ReadLevel::ReadIndex)).await else {
        return Err(Refused::unavailable(NO_LEADER));
    };
    let committed = read.map_err(Refused::unavailable)?;

    if query.as_deref() == Some("peers") {
        admin.serve_peers(committed).await?;
    }
    Ok("ready\n")
}

impl Admin {
    /// Fails unless the node stores what is committed, and can form a majority with any of its peers.
    async fn serve_peers(&self, committed: Index) -> Result<(), Refused> {
        self.await_disk(committed).await?;

        // Only once in a run: a later fault of a peer must not take this node away from its clients. And everybody
        // may ask this route, so it must not keep adding to the log.
        if !self.has_met_peers.load(Relaxed) {
            self.meet_peers().await?;
            self.await_disk(self.commit_barrier(PATIENCE).await?).await?;
            self.has_met_peers.store(true, Relaxed);
        }
        Ok(())
    }

    /// Waits until the log is on this node's disk up to this entry.
    async fn await_disk(&self, index: Index) -> Result<(), Refused> {
        let mut vitals = self.node.vitals();
        let synced = async {
            while vitals.now().durable < index {
                vitals.changed().await?;
            }
            Some(())
        };

        let late =
            || Refused::unavailable("committed entries wait for this node's disk: check the disk");
        timeout(PATIENCE, synced).await.ok().flatten().ok_or_else(late)
    }

    /// Asks each voter that the leader reaches. An answer needs the connections in both directions.
    async fn meet_peers(&self) -> Result<(), Refused> {
        let leader = self.node.view().leader.ok_or_else(|| Refused::unavailable(NO_LEADER))?;
        let leader = self.report_of(leader).await?;

        for id in &leader.voters {
            let is_reached =
                !leader.unreachable.contains_key(id) && !leader.old_copies.contains(id);
            if is_reached && *id != leader.id {
                self.report_of(NodeId(*id)).await?;
            }
        }
        Ok(())
    }

    async fn report_of(&self, id: NodeId) -> Result<NodeReport, Refused> {
        let report = timeout(PATIENCE, self.ask(id, &AdminRequest::Report)).await;
        report.ok().and_then(Result::ok).ok_or_else(|| {
            Refused::unavailable(format!("node {id} and this node do not reach each other yet"))
        })
    }
}
