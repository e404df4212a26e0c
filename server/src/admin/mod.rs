//! The admin interface of a node: HTTP on an address of its own, on loopback or with mutual TLS.

mod barrier;
mod change;
mod client_port;
mod clock;
mod data;
mod discovery;
mod init;
mod leader_removal;
pub(crate) mod lineage;
pub(crate) mod listener;
mod master_choice;
mod nodes;
pub(crate) mod password;
mod readiness;
pub(crate) mod report;
mod sentinels;
pub(crate) mod stream;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use axum::extract::{DefaultBodyLimit, State};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::{Json, Router, middleware};
use quorate::tcp::{
    ClusterId, Fault, LinkState, Objection, Security, TcpTransport, TransportStatus,
};
use quorate::{Handle, NodeId, RoleName};
use tokio::sync::Semaphore;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

pub(crate) use self::data::MOST_TRANSFERS;
use self::report::{NodeReport, Problem};
use crate::serve::access::ClientAccess;
use crate::serve::proposals::Proposals;
use crate::store::entry::LEVEL;

/// What the admin interface works with.
pub(crate) struct Admin {
    pub(crate) cluster: ClusterId,
    pub(crate) security: Security,
    pub(crate) node: Handle,
    pub(crate) network: Arc<TcpTransport>,
    pub(crate) proposals: Arc<Proposals>,
    pub(crate) directory: PathBuf,
    pub(crate) lineage: Arc<lineage::StoredLineage>,
    /// The address for Redis clients.
    pub(crate) clients: String,
    pub(crate) findings: sentinels::SharedFindings,
    /// Whether `/ready?peers` has succeeded in this run.
    pub(crate) has_met_peers: AtomicBool,
    pub(crate) access: Arc<ClientAccess>,
    /// A permit for each backup or restore that may run.
    pub(crate) transfers: Arc<Semaphore>,
}

/// How long a node may take to show that it works.
const PATIENCE: Duration = Duration::from_secs(2);
/// The most bytes of a request in JSON.
const LONGEST_BODY: usize = 2 << 20;

/// Why a request failed: an HTTP status, and what to do next.
pub(super) struct Refused(StatusCode, String);

impl Refused {
    /// The cluster is not in the state that the request needs.
    fn conflict(error: impl std::fmt::Display) -> Refused {
        Refused(StatusCode::CONFLICT, error.to_string())
    }

    /// Nothing has happened, because the node that was asked does not lead or cannot be reached. So it is
    /// safe to ask again.
    fn not_begun(error: impl std::fmt::Display) -> Refused {
        Refused(StatusCode::MISDIRECTED_REQUEST, error.to_string())
    }

    /// The node cannot answer now.
    fn unavailable(error: impl std::fmt::Display) -> Refused {
        Refused(StatusCode::SERVICE_UNAVAILABLE, error.to_string())
    }
}

impl IntoResponse for Refused {
    fn into_response(self) -> Response {
        (self.0, Json(Problem { error: self.1 })).into_response()
    }
}

/// The routes that change nothing, and show no data.
fn monitoring() -> Router<Arc<Admin>> {
    Router::new()
        .route("/health", get(health))
        .route("/ready", get(readiness::ready))
        .route("/metrics", get(metrics))
}

fn router(admin: Arc<Admin>) -> Router {
    Router::new()
        .route("/status", get(nodes::status))
        .route("/nodes", get(nodes::nodes))
        .route("/init", post(init::init))
        .route("/members", post(nodes::members))
        .route("/transfer", post(nodes::transfer))
        .route("/campaign", post(change::campaign))
        .route("/readmit", post(change::readmit))
        .route("/barrier", post(barrier::barrier))
        .route("/snapshot", post(data::snapshot))
        .route("/accept-replay", post(data::accept_replay))
        .route("/backup", get(data::backup))
        .route("/restore", post(data::restore))
        .route_layer(middleware::from_fn_with_state(Arc::clone(&admin), password::demand))
        .merge(monitoring())
        .layer(DefaultBodyLimit::max(LONGEST_BODY))
        .layer(middleware::from_fn_with_state(Arc::clone(&admin), listener::refuse_web_pages))
        .with_state(admin)
}

/// The node runs and answers, and none of its parts is stuck. Restart the process if this fails for long.
async fn health(State(admin): State<Arc<Admin>>) -> Result<&'static str, Refused> {
    admin.node.vitals().health().map_err(Refused::unavailable)?;
    let status = timeout(PATIENCE, admin.node.status()).await;
    let status = status.map_err(|_| Refused::unavailable("the node does not answer"))?;
    status.map(|_| "healthy\n").map_err(Refused::unavailable)
}

async fn metrics(State(admin): State<Arc<Admin>>) -> impl IntoResponse {
    let format = "application/openmetrics-text; version=1.0.0; charset=utf-8";
    let disk_use = data::disk_use(&admin.directory).await;
    let metrics = admin.proposals.metrics(disk_use, admin.access.certificate_expires());
    ([(header::CONTENT_TYPE, format)], metrics)
}

impl Admin {
    /// The state of this node.
    async fn report(&self) -> Result<NodeReport, Refused> {
        let status = self.node.status().await.map_err(Refused::unavailable)?;
        let followers = self.node.followers().await.map_err(Refused::unavailable)?;
        let network = self.network.status();
        let unreachable = self.unreachable(&network, status.configuration.members());

        let members = status.configuration.destination();
        let is_joint = status.configuration.is_joint();
        let is_changing = is_joint || status.configuration.target.is_some();
        let old_voters =
            if is_joint { &status.configuration.outgoing } else { &status.configuration.voters };

        let directory = self.directory.clone();
        let disk_bytes = spawn_blocking(move || data::bytes_in(&directory)).await.unwrap_or(0);

        Ok(NodeReport {
            id: status.id.0,
            cluster: self.cluster.to_string(),
            founding: self.node.founding().map(|id| id.to_string()),
            waits_for_init: network.waits_for_init,
            version: env!("CARGO_PKG_VERSION").to_owned(),
            clients: self.clients.clone(),
            role: role(status.role).to_owned(),
            term: status.term.0,
            leader: status.leader.map(|leader| leader.0),
            last: status.last.index.0,
            durable: status.durable_index.0,
            committed: status.commit_index.0,
            applied: status.applied.0,
            snapshot: status.base.index.0,
            disk_bytes,
            keys: self.proposals.store.now().len() as u64,
            voters: numbers(&members.voters),
            learners: numbers(&members.learners),
            is_changing,
            old_voters: if is_changing { numbers(old_voters) } else { BTreeSet::new() },
            is_joint,
            missing_founders: numbers(&network.missing_founders),
            unreachable,
            troubles: self.network.troubles().iter().map(Into::into).collect(),
            level: self.node.level(),
            known_level: LEVEL,
            is_removed: self.node.is_removed(),
            old_copies: numbers(&self.node.old_copies()),
            diverged_leader: self.node.diverged_leader().map(|id| id.0),
            has_lost_snapshot: self.node.has_lost_snapshot(),
            state_differs: self.node.state_differs(),
            contradicts_log: self.node.comparison().contradicted.contains(&self.node.id()),
            compared: self.node.comparison().compared.0,
            commit_obstacle: self.node.commit_obstacle().map(|it| it.to_string()),
            lineage: self.lineage.get(),
            followers: followers.iter().map(|it| (it.id.0, it.into())).collect(),
        })
    }

    /// Why this node has no connection to a peer or a member, for each one that it misses.
    fn unreachable(
        &self,
        network: &TransportStatus,
        members: impl Iterator<Item = NodeId>,
    ) -> BTreeMap<u64, String> {
        let mut reasons = BTreeMap::new();
        for (id, peer) in &network.peers {
            let reason = match &peer.link {
                LinkState::Connected(_) => continue,
                LinkState::Connecting => "connecting".to_owned(),
                LinkState::Down(
                    Fault::Refused(Objection::Founding) | Fault::TurnedAway(Objection::Founding),
                ) if network.waits_for_init => "it answers, but no cluster has begun".to_owned(),
                LinkState::Down(fault) => fault.to_string(),
            };
            reasons.insert(id.0, reason);
        }

        for id in members {
            if id != self.node.id() && self.node.address(id).is_none() {
                reasons.insert(id.0, "its address is unknown: add it to --members".to_owned());
            }
        }
        reasons
    }
}

fn numbers<'a>(ids: impl IntoIterator<Item = &'a NodeId>) -> BTreeSet<u64> {
    ids.into_iter().map(|id| id.0).collect()
}

fn role(role: RoleName) -> &'static str {
    match role {
        RoleName::Leader => "leader",
        RoleName::Follower => "follower",
        RoleName::PreCandidate => "pre-candidate",
        RoleName::Candidate => "candidate",
    }
}
