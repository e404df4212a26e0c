//! The admin interface of a node: HTTP on an address of its own, on loopback or with mutual TLS.

mod change;
mod data;
mod nodes;
pub(crate) mod report;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::{DefaultBodyLimit, Request, State};
use axum::http::{StatusCode, header};
use axum::middleware::{self, Next};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::{Json, Router};
use hyper::server::conn::http1;
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use quorate::tcp::{ClusterId, LinkState, Security, TcpTransport};
use quorate::{Handle, NodeId, ReadLevel, RoleName};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Mutex;
use tokio::time::{sleep, timeout};
use tracing::{debug, warn};

use self::report::{NodeReport, Problem};
use crate::CommandError;
use crate::serve::listen_on;
use crate::serve::proposals::Proposals;

/// What the admin interface works with.
pub(crate) struct Admin {
    pub(crate) cluster: ClusterId,
    pub(crate) security: Security,
    pub(crate) node: Handle,
    pub(crate) network: Arc<TcpTransport>,
    pub(crate) proposals: Arc<Proposals>,
    pub(crate) directory: PathBuf,
    /// The address for Redis clients.
    pub(crate) clients: String,
    /// Held by a change of the members until the node has it. So no change undoes another.
    pub(crate) changes: Mutex<()>,
}

/// How long a node may take to show that it works.
const PATIENCE: Duration = Duration::from_secs(2);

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

/// Listens on the address. Without TLS it must be one of this machine alone.
pub(crate) async fn listen(
    address: &str,
    security: &Security,
) -> Result<TcpListener, CommandError> {
    let listener = listen_on(address, "--admin").await?;
    if matches!(security, Security::Open) && !listener.local_addr()?.ip().is_loopback() {
        let error = "without certificates, everybody who reaches the admin interface could change \
                     the cluster: choose an address like 127.0.0.1:8379, or use --authority, \
                     --certificate and --key";
        return Err(error.into());
    }
    Ok(listener)
}

/// Serves operators until the task is aborted.
pub(crate) async fn serve(listener: TcpListener, admin: Arc<Admin>) {
    let router = router(Arc::clone(&admin));
    loop {
        match listener.accept().await {
            Ok((stream, from)) => {
                drop(tokio::spawn(serve_one(stream, from, Arc::clone(&admin), router.clone())));
            }
            Err(error) => {
                warn!(%error, "cannot accept an operator, trying again");
                sleep(Duration::from_millis(100)).await;
            }
        }
    }
}

async fn serve_one(stream: TcpStream, from: SocketAddr, admin: Arc<Admin>, router: Router) {
    let service = TowerToHyperService::new(router);
    let mut http = http1::Builder::new();
    http.timer(TokioTimer::new());
    let served = match &admin.security {
        Security::Open => http.serve_connection(TokioIo::new(stream), service).await,
        Security::Tls(tls) => {
            let accepted = timeout(PATIENCE, tls.accept_operator(stream, &admin.cluster)).await;
            match accepted {
                Ok(Ok(stream)) => http.serve_connection(TokioIo::new(stream), service).await,
                Ok(Err(error)) => return warn!(%from, %error, "refused an operator"),
                Err(_) => return debug!(%from, "an operator did not finish the TLS handshake"),
            }
        }
    };
    if let Err(error) = served {
        debug!(%from, %error, "the connection of an operator has ended");
    }
}

fn router(admin: Arc<Admin>) -> Router {
    Router::new()
        .route("/health", get(health))
        .route("/ready", get(ready))
        .route("/metrics", get(metrics))
        .route("/status", get(nodes::status))
        .route("/nodes", get(nodes::nodes))
        .route("/members", post(nodes::members))
        .route("/transfer", post(nodes::transfer))
        .route("/campaign", post(change::campaign))
        .route("/backup", get(data::backup))
        .route("/restore", post(data::restore).layer(DefaultBodyLimit::disable()))
        .layer(middleware::from_fn(refuse_web_pages))
        .with_state(admin)
}

/// A browser sends the header `Origin` with what a web page asks. No page may operate a cluster only
/// because its reader can reach the address.
async fn refuse_web_pages(request: Request, next: Next) -> Response {
    if request.headers().contains_key(header::ORIGIN) {
        return Refused(StatusCode::FORBIDDEN, "web pages may not ask this".to_owned())
            .into_response();
    }
    next.run(request).await
}

/// The node runs and answers. Restart the process if this fails for long.
async fn health(State(admin): State<Arc<Admin>>) -> Result<&'static str, Refused> {
    let status = timeout(PATIENCE, admin.node.status()).await;
    let status = status.map_err(|_| Refused::unavailable("the node does not answer"))?;
    status.map(|_| "healthy\n").map_err(Refused::unavailable)
}

/// The node can serve clients: it has a leader, and has applied what was acknowledged.
async fn ready(State(admin): State<Arc<Admin>>) -> Result<&'static str, Refused> {
    let read = timeout(PATIENCE, admin.node.read(ReadLevel::ReadIndex)).await;
    let read = read.map_err(|_| Refused::unavailable("the node reaches no leader"))?;
    read.map(|_| "ready\n").map_err(Refused::unavailable)
}

async fn metrics(State(admin): State<Arc<Admin>>) -> impl IntoResponse {
    let format = "application/openmetrics-text; version=1.0.0; charset=utf-8";
    ([(header::CONTENT_TYPE, format)], admin.node.metrics())
}

impl Admin {
    /// The state of this node.
    async fn report(&self) -> Result<NodeReport, Refused> {
        let status = self.node.status().await.map_err(Refused::unavailable)?;
        let network = self.network.status();
        let numbers = |ids: &mut dyn Iterator<Item = NodeId>| ids.map(|id| id.0).collect();
        let down = network.peers.iter().filter_map(|(id, peer)| match &peer.link {
            LinkState::Connected(_) => None,
            LinkState::Connecting => Some((id.0, "connecting".to_owned())),
            LinkState::Down(fault) => Some((id.0, fault.to_string())),
        });
        let members = status.configuration.destination();
        Ok(NodeReport {
            id: status.id.0,
            cluster: self.cluster.to_string(),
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
            disk_bytes: data::bytes_in(&self.directory),
            keys: self.proposals.store.now().len() as u64,
            voters: numbers(&mut members.voters.iter().copied()),
            learners: numbers(&mut members.learners.iter().copied()),
            is_changing: status.configuration.is_joint() || status.configuration.target.is_some(),
            missing_founders: numbers(&mut network.missing_founders.iter().copied()),
            unreachable: down.collect(),
        })
    }
}

fn role(role: RoleName) -> &'static str {
    match role {
        RoleName::Leader => "leader",
        RoleName::Follower => "follower",
        RoleName::PreCandidate => "pre-candidate",
        RoleName::Candidate => "candidate",
    }
}
