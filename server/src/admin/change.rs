//! Changes of the members and of the leader.

use std::collections::BTreeSet;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use axum::extract::State;
use quorate::tcp::LinkState;
use quorate::{NodeId, Status};
use tokio::time::{Instant, sleep, timeout};

use super::nodes::AdminRequest;
use super::report::{Leader, MembersRequest, Membership, NodeReport, TransferRequest};
use super::{Admin, PATIENCE, Refused};
use crate::serve::options;
use crate::serve::proposals::Caller;
use crate::store::operation::StoreOperation;

type NodeIds = BTreeSet<u64>;

/// How long a new member may take to accept a connection of the leader, and the pause between two looks.
const CONNECTS: Duration = Duration::from_secs(10);
const PAUSE: Duration = Duration::from_millis(20);

impl Admin {
    /// Changes the members. Only the leader can. First every node learns the addresses of the new ones.
    pub(super) async fn change_members(
        &self,
        change: &MembersRequest,
    ) -> Result<Membership, Refused> {
        let turn = self.changes.lock().await;
        // A new leader can change the members once it has committed an entry.
        self.proposals.catch_up(&Caller::server()).await.map_err(Refused::unavailable)?;
        self.plan(change).await?;
        let mut tried = Vec::new();
        for (id, address) in &change.add {
            options::address(address).map_err(Refused::conflict)?;
            tried.push(self.reach(NodeId(*id), address).await?);
            self.check_level(NodeId(*id)).await?;
        }
        // Meanwhile, another node may have changed the members.
        let (status, after) = self.plan(change).await?;

        let known = self.proposals.store.nodes();
        let new = change.add.iter();
        let mut addresses: Vec<StoreOperation<'_>> = new
            .map(|(id, address)| StoreOperation::SetNode { id: *id, address: Some(address) })
            .collect();
        // A removed node keeps its address until the next change, so that it hears of its removal.
        let is_member = |id: &u64| {
            status.configuration.is_member(NodeId(*id))
                || after.voters.contains(id)
                || after.learners.contains(id)
        };
        let gone = known.keys().filter(|id| !is_member(id));
        addresses.extend(gone.map(|id| StoreOperation::SetNode { id: *id, address: None }));
        if !addresses.is_empty() {
            self.proposals.write(addresses).await.map_err(Refused::unavailable)?;
        }
        drop(tried);

        let nodes = |ids: &NodeIds| ids.iter().copied().map(NodeId).collect::<Vec<_>>();
        let mut changed =
            pin!(self.node.change_members(nodes(&after.voters), nodes(&after.learners)));
        // The first poll hands the change to the node. Later changes can then replace it.
        let first = poll_fn(|context| Poll::Ready(changed.as_mut().poll(context))).await;
        drop(turn);
        let outcome = match first {
            Poll::Ready(outcome) => outcome,
            Poll::Pending => changed.await,
        };
        outcome.map(|()| after).map_err(Refused::conflict)
    }

    /// The state of this leader, and the members after the change.
    async fn plan(&self, change: &MembersRequest) -> Result<(Status, Membership), Refused> {
        let status = self.node.status().await.map_err(Refused::unavailable)?;
        if status.leader != Some(status.id) {
            return Err(not_leader());
        }
        let present = status.configuration.destination();
        let ids =
            |ids: &mut dyn Iterator<Item = NodeId>| -> NodeIds { ids.map(|id| id.0).collect() };
        let before = Membership {
            voters: ids(&mut present.voters.iter().copied()),
            learners: ids(&mut present.learners.iter().copied()),
        };
        let after = before.after(change).map_err(Refused::conflict)?;
        Ok((status, after))
    }

    /// Connects to a new member. Without a connection, the change would never end.
    async fn reach<'a>(
        &'a self,
        id: NodeId,
        address: &'a str,
    ) -> Result<TentativeAddress<'a>, Refused> {
        let addresses = self.network.addresses();
        let tried = TentativeAddress { admin: self, id, address, before: addresses.of(id) };
        addresses.set(id, address);
        let end = Instant::now() + CONNECTS;
        loop {
            let peer = self.network.status().peers.remove(&id);
            // For a moment, there may still be the connection to the address from before.
            let why = match peer.filter(|peer| peer.address == address).map(|peer| peer.link) {
                Some(LinkState::Connected(_)) => return Ok(tried),
                Some(LinkState::Down(fault)) => fault.to_string(),
                Some(LinkState::Connecting) | None => format!("{address} does not answer"),
            };
            if Instant::now() >= end {
                return Err(Refused::conflict(format!(
                    "nothing was changed, because the leader cannot reach node {id}: {why}. Start node \
                     {id} with --join first"
                )));
            }
            sleep(PAUSE).await;
        }
    }

    /// Refuses a new member whose program would stop at the cluster's level. A node that does not know the
    /// leader's address yet cannot answer, and passes.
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
        if to.map(NodeId) != leader {
            self.node.transfer(to.map(NodeId)).await.map_err(Refused::conflict)?;
        }
        Ok(Leader { leader: self.node.view().leader.map(|leader| leader.0) })
    }
}

/// A new address that the leader tries. When this value ends, the address from before returns, unless the
/// log has the new one.
struct TentativeAddress<'a> {
    admin: &'a Admin,
    id: NodeId,
    address: &'a str,
    before: Option<String>,
}

impl Drop for TentativeAddress<'_> {
    fn drop(&mut self) {
        let (id, addresses) = (self.id, self.admin.network.addresses());
        let logged = self.admin.proposals.store.nodes();
        match self.before.take() {
            _ if logged.get(&id.0).is_some_and(|it| it == self.address) => {}
            Some(before) => addresses.set(id, before),
            None => addresses.remove(id),
        }
    }
}

impl Membership {
    /// These members after a change, or why the change makes no sense.
    fn after(&self, change: &MembersRequest) -> Result<Membership, String> {
        let Membership { mut voters, mut learners } = self.clone();
        for id in &change.remove {
            if !voters.remove(id) && !learners.remove(id) {
                return Err(format!("node {id} is no member, so it cannot be removed"));
            }
        }
        for id in &change.promote {
            if !learners.remove(id) {
                return Err(format!("node {id} is no learner, so it cannot be promoted"));
            }
            voters.insert(*id);
        }
        for id in change.add.keys() {
            if self.voters.contains(id) || self.learners.contains(id) {
                return Err(format!("node {id} is a member already"));
            }
            if change.as_learners {
                learners.insert(*id)
            } else {
                voters.insert(*id)
            };
        }
        Ok(Membership { voters, learners })
    }
}

/// Asks this node to stand for election.
pub(super) async fn campaign(State(admin): State<Arc<Admin>>) -> Result<&'static str, Refused> {
    admin.node.campaign().await.map(|()| "the node campaigns\n").map_err(Refused::conflict)
}

pub(super) fn not_leader() -> Refused {
    Refused::not_begun("the leader has just changed: try again")
}
