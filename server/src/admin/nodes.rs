//! Passes an operator's requests on to other nodes, over the connections between the nodes. So an
//! operator needs to reach only one of them.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use quorate::{AskError, Handle, NodeId, Question};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::change::not_leader;
use super::report::{
    Leader, MemberReport, MembersRequest, Membership, NodeReport, TransferRequest,
};
use super::{Admin, PATIENCE, Refused};
use crate::serve::census::CensusQuestion;
use crate::serve::init_wait::WAITS_FOR_INIT;
use crate::serve::proposals::OLD_COPY;
use crate::serve::seekers::AskedAt;

/// What one node asks of another, as JSON.
#[derive(Serialize, Deserialize, Debug)]
pub(super) enum AdminRequest {
    Report,
    ChangeMembers(MembersRequest),
    Transfer(TransferRequest),
    Clock,
    /// From these addresses, Sentinel clients have asked for the master.
    SeekersByPort(Vec<(IpAddr, AskedAt)>),
    /// Asks for the report of the node's Sentinel, with the addresses of its clients after this one.
    Sentinel(Option<IpAddr>),
    /// Asks for the node's subscriptions. `serve/census.rs` sends this.
    Census(CensusQuestion),
}

/// What the other node answers, as JSON. An error has an HTTP status and a text.
type AdminAnswer<T> = Result<T, (u16, String)>;

/// The most addresses of clients in one request or answer. Each takes up to 70 bytes, and a request holds 64 KiB.
pub(super) const MOST_SEEKERS: usize = 512;

/// How long an operator's request waits for a leader, and the pause between two attempts.
const ELECTION: Duration = Duration::from_secs(10);
const PAUSE: Duration = Duration::from_millis(50);
/// How long a transfer of leadership may take, with the wait for a leader.
const TRANSFER: Duration = Duration::from_secs(20);

/// The state of this node: `GET /status`.
pub(super) async fn status(State(admin): State<Arc<Admin>>) -> Result<Json<NodeReport>, Refused> {
    admin.report().await.map(Json)
}

/// The states of all members, as far as this node can reach them: `GET /nodes`.
pub(super) async fn nodes(
    State(admin): State<Arc<Admin>>,
) -> Result<Json<BTreeMap<u64, MemberReport>>, Refused> {
    let own = admin.report().await?;
    let mut others = own.members();
    others.remove(&own.id);
    let mut reports = admin.reports_of(others.iter().copied()).await;

    let mut rows = BTreeMap::new();
    for id in others {
        let row = match (reports.remove(&id), own.unreachable.get(&id)) {
            (Some(report), _) => MemberReport::Node(Box::new(report)),
            (None, Some(why)) => MemberReport::Unreachable(why.clone()),
            (None, None) => MemberReport::Unreachable("it does not answer".to_owned()),
        };
        rows.insert(id, row);
    }
    rows.insert(own.id, MemberReport::Node(Box::new(own)));
    Ok(Json(rows))
}

/// Changes the members: `POST /members`.
pub(super) async fn members(
    State(admin): State<Arc<Admin>>,
    Json(change): Json<MembersRequest>,
) -> Result<Json<Membership>, Refused> {
    admin.ask_leader(&AdminRequest::ChangeMembers(change)).await.map(Json)
}

/// Hands leadership over: `POST /transfer`.
pub(super) async fn transfer(
    State(admin): State<Arc<Admin>>,
    Json(transfer): Json<TransferRequest>,
) -> Result<Json<Leader>, Refused> {
    let errand = AdminRequest::Transfer(transfer);
    let outcome = timeout(TRANSFER, admin.ask_leader(&errand)).await;
    let late = |_| Refused::unavailable("no other node leads yet: look at `quorate status`");
    outcome.map_err(late)?.map(Json)
}

impl Admin {
    /// Does what other nodes ask, until the node stops.
    pub(crate) async fn serve_nodes(self: Arc<Admin>) {
        let mut questions = self.node.questions();
        while let Some(question) = questions.recv().await {
            tokio::spawn(Arc::clone(&self).answer(question));
        }
    }

    async fn answer(self: Arc<Admin>, question: Question) {
        let answer = match serde_json::from_slice(&question.bytes) {
            Ok(errand) => match self.check(question.from, &errand).await {
                Ok(()) => self.run(&errand).await,
                Err(refused) => json::<()>(Err(refused)),
            },
            Err(error) => json::<()>(Err(Refused::conflict(format!(
                "this node runs another version and does not know the request: {error}"
            )))),
        };
        question.answer(answer);
    }

    /// Only members may pass on what changes the cluster. A removed node still has its certificate.
    async fn check(&self, from: NodeId, errand: &AdminRequest) -> Result<(), Refused> {
        if matches!(errand, AdminRequest::Report | AdminRequest::Clock | AdminRequest::Sentinel(_))
        {
            return Ok(());
        }

        let status = self.node.status().await.map_err(Refused::unavailable)?;
        let is_member = status.configuration.is_member(from);
        if matches!(errand, AdminRequest::SeekersByPort(_) | AdminRequest::Census(_)) {
            return if is_member { Ok(()) } else { Err(Refused::unavailable("no member")) };
        }

        if status.leader != Some(status.id) {
            // Only the leader surely knows the members.
            return Err(not_leader());
        }
        if !is_member {
            return Err(Refused::conflict(format!(
                "node {from} is no member, so it cannot pass on this request: ask a member"
            )));
        }
        Ok(())
    }

    async fn run(&self, errand: &AdminRequest) -> Vec<u8> {
        let seekers = &self.proposals.sentinel.seekers;
        match errand {
            AdminRequest::Report => json(self.report().await),
            AdminRequest::ChangeMembers(change) => json(self.change_members(change).await),
            AdminRequest::Transfer(transfer) => json(self.transfer(transfer).await),
            AdminRequest::Clock => json(Ok(self.clock_report())),
            AdminRequest::Sentinel(last_seeker) => json(Ok(self.sentinel_report(*last_seeker))),
            AdminRequest::Census(question) => {
                json(Ok(question.answer(self.proposals.store.subscribers())))
            }
            AdminRequest::SeekersByPort(addresses) => {
                addresses.iter().for_each(|(it, at)| _ = seekers.add(*it, *at));
                json(Ok(()))
            }
        }
    }

    /// Has a node do something.
    pub(super) async fn ask<T: DeserializeOwned>(
        &self,
        node: NodeId,
        errand: &AdminRequest,
    ) -> Result<T, Refused> {
        match node == self.node.id() {
            true => read(&self.run(errand).await),
            false => self.ask_other(node, errand).await,
        }
    }

    /// Has another node do something.
    pub(super) async fn ask_other<T: DeserializeOwned>(
        &self,
        node: NodeId,
        errand: &AdminRequest,
    ) -> Result<T, Refused> {
        ask_through(&self.node, node, errand).await
    }

    /// Asks these other nodes for their reports, all at once. Leaves out those that do not answer in time.
    pub(super) async fn reports_of(
        &self,
        ids: impl Iterator<Item = u64>,
    ) -> BTreeMap<u64, NodeReport> {
        let mut asked = JoinSet::new();
        for id in ids {
            let own = self.node.clone();
            asked.spawn(async move {
                let report = ask_through::<NodeReport>(&own, NodeId(id), &AdminRequest::Report);
                let report = timeout(PATIENCE, report).await.ok()?.ok()?;
                Some((id, report))
            });
        }
        asked.join_all().await.into_iter().flatten().collect()
    }

    /// Has the leader do something. During an election, waits for the next leader. Never asks again after
    /// a leader may have begun.
    async fn ask_leader<T: DeserializeOwned>(&self, errand: &AdminRequest) -> Result<T, Refused> {
        let end = Instant::now() + ELECTION;
        loop {
            match self.ask(self.leader(end).await?, errand).await {
                Err(Refused(StatusCode::MISDIRECTED_REQUEST, _)) if Instant::now() < end => {
                    sleep(PAUSE).await;
                }
                outcome => return outcome,
            }
        }
    }

    /// The leader. Waits for one until `end`.
    async fn leader(&self, end: Instant) -> Result<NodeId, Refused> {
        if self.proposals.init_wait.lasts() {
            return Err(Refused::unavailable(WAITS_FOR_INIT));
        }
        if self.proposals.is_old_copy() {
            return self.node.view().leader.ok_or_else(|| Refused::unavailable(OLD_COPY));
        }

        let mut view = self.node.watch();
        let led = timeout_at(end, view.wait_for(|view| view.leader.is_some())).await;
        let none = || Refused::unavailable("this node knows no leader: look at `quorate status`");
        let view = led.map_err(|_| none())?;
        view.map_err(Refused::unavailable)?.leader.ok_or_else(none)
    }
}

async fn ask_through<T: DeserializeOwned>(
    own: &Handle,
    node: NodeId,
    errand: &AdminRequest,
) -> Result<T, Refused> {
    let question = serde_json::to_vec(errand).map_err(Refused::conflict)?;
    match own.ask(node, question).await {
        Ok(answer) => read(&answer),
        Err(error @ AskError::Unreachable(_)) => Err(Refused::not_begun(error)),
        Err(error) => Err(Refused::unavailable(error)),
    }
}

fn read<T: DeserializeOwned>(answer: &[u8]) -> Result<T, Refused> {
    let answer: AdminAnswer<T> = serde_json::from_slice(answer).map_err(Refused::unavailable)?;
    answer.map_err(|(status, error)| {
        Refused(StatusCode::from_u16(status).unwrap_or(StatusCode::CONFLICT), error)
    })
}

fn json<T: Serialize>(result: Result<T, Refused>) -> Vec<u8> {
    let answer: AdminAnswer<T> = result.map_err(|Refused(status, error)| (status.as_u16(), error));
    serde_json::to_vec(&answer).expect("all of it is plain data")
}
