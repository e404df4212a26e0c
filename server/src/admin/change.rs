//! Changes of the members and of the leader.

use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::State;
use quorate::{MemberChange, MemberError, NodeId};
use tokio::time::{sleep, timeout};

use super::nodes::AdminRequest;
use super::report::{Leader, MembersRequest, Membership, NodeReport, Readmission, TransferRequest};
use super::{Admin, PATIENCE, Refused, numbers};
use crate::serve::options;

/// The pause between two questions to a new member.
const PAUSE: Duration = Duration::from_millis(20);

impl Admin {
    /// Changes the members. Only the leader can.
    pub(super) async fn change_members(
        &self,
        request: &MembersRequest,
    ) -> Result<Membership, Refused> {
        let change = request.to_change().map_err(Refused::conflict)?;
        self.node.prepare(&change).await?;
        for id in request.add.keys() {
            self.check_level(NodeId(*id)).await?;
        }
        if !request.even_if_writes_stop {
            self.check_succession(request).await?;
        }

        let after = self.node.change(&change).await?;
        Ok(Membership { voters: numbers(&after.voters), learners: numbers(&after.learners) })
    }

    /// Refuses a new member whose program would stop at the cluster's level. An older program that does not
    /// know the leader's address yet cannot answer, and passes.
    async fn check_level(&self, id: NodeId) -> Result<(), Refused> {
        let report = async {
            loop {
                match self.ask_other::<NodeReport>(id, &AdminRequest::Report).await {
                    Ok(report) => return report,
                    Err(_) => sleep(PAUSE).await,
                }
            }
        };

        match timeout(PATIENCE, report).await {
            Ok(report) if report.known_level < self.node.level() => {
                Err(Refused::conflict(format!(
                    "nothing was changed, because node {id} runs an older version than the cluster needs: \
                 upgrade it first"
                )))
            }
            _ => Ok(()),
        }
    }

    /// Hands leadership over, and answers once the other node leads. Succeeds if it leads already.
    pub(super) async fn transfer(
        &self,
        TransferRequest { to }: &TransferRequest,
    ) -> Result<Leader, Refused> {
        let leader = self.node.view().leader;
        if leader != Some(self.node.id()) {
            return Err(not_leader());
        }

        // An attempt would hold all writes back for an election timeout.
        if let Some(to) = to
            && self.node.old_copies().contains(&NodeId(*to))
        {
            return Err(Refused::conflict(format!(
                "node {to} cannot lead, because it runs on an old copy of its directory: look at \
                 `quorate status`"
            )));
        }

        if to.map(NodeId) != leader {
            self.node.transfer(to.map(NodeId)).await.map_err(Refused::conflict)?;
        }
        Ok(Leader { leader: self.node.view().leader.map(|leader| leader.0) })
    }
}

impl MembersRequest {
    fn to_change(&self) -> Result<MemberChange, String> {
        let mut change = MemberChange::new();
        for id in &self.remove {
            change = change.remove(NodeId(*id));
        }
        for id in &self.promote {
            change = change.promote(NodeId(*id));
        }

        let add =
            if self.as_learners { MemberChange::add_learner } else { MemberChange::add_voter };
        for (id, address) in &self.add {
            change = add(change, NodeId(*id), options::address(address)?);
        }

        if self.even_if_writes_stop {
            change = change.even_if_writes_stop();
        }
        Ok(change)
    }
}

impl From<MemberError> for Refused {
    fn from(error: MemberError) -> Refused {
        match error {
            MemberError::NoLeader => not_leader(),
            MemberError::Stopped => Refused::unavailable(error),
            MemberError::Unreachable { id, reason } => Refused::conflict(format!(
                "nothing was changed, because the leader cannot reach node {id}: {reason}. Check that node \
                 {id} runs at this address, with --join and the name of this cluster"
            )),
            error => Refused::conflict(error),
        }
    }
}

/// Asks this node to stand for election.
pub(super) async fn campaign(State(admin): State<Arc<Admin>>) -> Result<&'static str, Refused> {
    admin.node.campaign().await.map(|()| "the node campaigns\n").map_err(Refused::conflict)
}

pub(super) fn not_leader() -> Refused {
    Refused::not_begun("the leader has just changed: try again")
}

/// Lifts the verdict on this node. No other node passes the request on, because they may refuse this one.
pub(super) async fn readmit(
    State(admin): State<Arc<Admin>>,
    Json(Readmission { id }): Json<Readmission>,
) -> Result<Json<Readmission>, Refused> {
    let own = admin.node.id().0;
    if own != id {
        let wrong = format!("this is node {own}. Give the admin address of node {id} with --admin");
        return Err(Refused::conflict(wrong));
    }

    admin.node.readmit().await.map_err(Refused::unavailable)?;
    Ok(Json(Readmission { id }))
}
