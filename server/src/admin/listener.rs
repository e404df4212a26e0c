//! Accepts the connections of operators, up to a limit, and keeps web pages out.

use std::collections::VecDeque;
use std::error::Error as _;
use std::io::{self, Write};
use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use axum::Router;
use axum::extract::{Request, State};
use axum::http::uri::Authority;
use axum::http::{StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use hyper::server::conn::http1;
use hyper::service::{Service, service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use quorate::NodeId;
use quorate::tcp::{ClusterId, Security};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{sleep, timeout};
use tracing::{debug, warn};

use super::{Admin, PATIENCE, Refused, monitoring, router};
use crate::serve::passwords::Login;

/// The most connections at a time, if the system allows as many files.
pub(crate) const MOST_OPERATORS: usize = 128;
pub(crate) const MOST_MONITORS: usize = 32;
/// How long a connection may take to send the head of its next request, and the most bytes of a head.
const HEAD_PATIENCE: Duration = Duration::from_secs(10);
const LONGEST_HEAD: usize = 128 << 10;

/// The cluster and the node to which an admin interface belongs.
pub(crate) type AdminOwner = (ClusterId, NodeId);

/// The admin interface of a node. `None` while the node starts.
pub(crate) type StartingAdmin = watch::Receiver<Option<Arc<Admin>>>;

pub(crate) async fn serve_operators(
    listener: TcpListener,
    security: Security,
    owner: AdminOwner,
    admin: StartingAdmin,
    most: usize,
) {
    serve(listener, from_the_start(admin, router), &security, &owner, most).await;
}

/// Serves the routes for monitoring to everybody.
pub(crate) async fn serve_monitors(
    listener: TcpListener,
    owner: AdminOwner,
    admin: StartingAdmin,
    most: usize,
) {
    let routes = from_the_start(admin, |admin| monitoring().with_state(admin));
    serve(listener, routes, &Security::Open, &owner, most).await;
}

/// While the node starts, it is healthy and not ready. Any other request waits for these routes.
fn from_the_start(admin: StartingAdmin, routes: fn(Arc<Admin>) -> Router) -> Router {
    let built = Arc::new(OnceLock::new());
    Router::new().fallback(move |request: Request| {
        let mut admin = admin.clone();
        let built = Arc::clone(&built);
        async move {
            let starting = || Refused::unavailable("the node is starting").into_response();
            let is_starting = admin.borrow().is_none();
            match request.uri().path() {
                "/health" if is_starting => return "healthy\n".into_response(),
                "/ready" if is_starting => return starting(),
                _ => {}
            }

            let started = admin.wait_for(Option::is_some).await.ok().and_then(|it| it.clone());
            let Some(admin) = started else { return starting() };
            let routes = TowerToHyperService::new(built.get_or_init(|| routes(admin)).clone());
            routes.call(request).await.into_response()
        }
    })
}

/// The task that serves one connection.
struct OpenConnection {
    task: AbortHandle,
    /// Whether the other side has sent a request.
    has_asked: Arc<AtomicBool>,
}

/// Serves at most so many connections at a time, until the task is aborted.
async fn serve(
    listener: TcpListener,
    router: Router,
    security: &Security,
    owner: &AdminOwner,
    most: usize,
) {
    let mut tasks = JoinSet::new();
    // From the oldest on.
    let mut open = VecDeque::<OpenConnection>::new();

    loop {
        let (stream, from) = accept(&listener).await;

        while tasks.try_join_next().is_some() {}
        open.retain(|connection| !connection.task.is_finished());
        if open.len() >= most && !close_oldest_silent(&mut open).await {
            turn_away(stream, most);
            continue;
        }

        let has_asked = Arc::new(AtomicBool::new(false));
        let served = serve_one(
            stream,
            from,
            security.clone(),
            owner.clone(),
            router.clone(),
            Arc::clone(&has_asked),
        );
        open.push_back(OpenConnection { task: tasks.spawn(served), has_asked });
    }
}

async fn accept(listener: &TcpListener) -> (TcpStream, SocketAddr) {
    loop {
        match listener.accept().await {
            Ok(accepted) => return accepted,
            Err(error) => warn!(%error, "cannot accept an operator, trying again"),
        }
        sleep(Duration::from_millis(100)).await;
    }
}

/// Silent connections must not keep a health check out. Returns whether there was one.
async fn close_oldest_silent(open: &mut VecDeque<OpenConnection>) -> bool {
    let place = open.iter().position(|connection| !connection.has_asked.load(Relaxed));
    let Some(silent) = place.and_then(|place| open.remove(place)) else { return false };

    silent.task.abort();
    // Lets the task close its file.
    tokio::task::yield_now().await;
    true
}

fn turn_away(stream: TcpStream, most: usize) {
    let body =
        format!(r#"{{"error":"the admin interface has {most} connections already: close some"}}"#);
    let head =
        format!("HTTP/1.1 503 Service Unavailable\r\nContent-Length: {}\r\n\r\n", body.len());
    // The operator may have gone.
    let _ = stream.into_std().and_then(|mut stream| stream.write_all((head + &body).as_bytes()));
}

async fn serve_one(
    stream: TcpStream,
    from: SocketAddr,
    security: Security,
    owner: AdminOwner,
    router: Router,
    has_asked: Arc<AtomicBool>,
) {
    let routes = TowerToHyperService::new(router);
    let login = Arc::new(Login::default());
    let service = service_fn(|mut request: Request<hyper::body::Incoming>| {
        request.extensions_mut().insert(Arc::clone(&login));
        has_asked.store(true, Relaxed);
        routes.call(request)
    });
    let mut http = http1::Builder::new();
    http.timer(TokioTimer::new()).header_read_timeout(HEAD_PATIENCE).max_buf_size(LONGEST_HEAD);

    let served = match &security {
        Security::Open => tokio::select! {
            biased;
            () = login.revoked() => return warn!(%from, "closed an operator's connection: its password has been removed"),
            served = http.serve_connection(TokioIo::new(stream), service) => served,
        },
        Security::Tls(tls) => {
            let (cluster, node) = &owner;
            match timeout(PATIENCE, tls.accept_operator_or_node(stream, cluster, *node)).await {
                Ok(Ok(stream)) => http.serve_connection(TokioIo::new(stream), service).await,
                Ok(Err(error)) => return warn!(%from, %error, "refused an operator"),
                Err(_) => return debug!(%from, "an operator did not finish the TLS handshake"),
            }
        }
    };

    let Err(error) = served else { return };
    match distrust(&error) {
        Some(error) => {
            warn!(%from, %error, "closed an operator's connection: its certificate is not trusted any more")
        }
        None => debug!(%from, %error, "the connection of an operator has ended"),
    }
}

/// The cause, if a reload has ended the connection. The library's streams then deny each read and write.
fn distrust(error: &hyper::Error) -> Option<&io::Error> {
    let cause = error.source()?.downcast_ref::<io::Error>();
    cause.filter(|cause| cause.kind() == io::ErrorKind::PermissionDenied)
}

/// No page may operate a cluster only because its reader can reach the address. A browser sends the header
/// `Origin` with what a page asks of another site. A page whose own name leads to this machine shows in
/// `Host`.
pub(super) async fn refuse_web_pages(
    State(admin): State<Arc<Admin>>,
    request: Request,
    next: Next,
) -> Response {
    let mut hosts = request.headers().get_all(header::HOST).iter();
    let is_foreign = hosts.any(|host| !is_loopback(host.as_bytes()));

    let why = if request.headers().contains_key(header::ORIGIN) {
        "web pages may not ask this"
    } else if is_foreign && matches!(admin.security, Security::Open) {
        "without certificates, the header Host must be localhost or a loopback address"
    } else {
        return next.run(request).await;
    };
    Refused(StatusCode::FORBIDDEN, why.to_owned()).into_response()
}

fn is_loopback(host: &[u8]) -> bool {
    let Ok(authority) = Authority::try_from(host) else { return false };
    if authority.as_str().contains('@') {
        return false;
    }

    let host = authority.host().trim_matches(['[', ']']);
    let is_address = host.parse::<IpAddr>().is_ok_and(|it| it.to_canonical().is_loopback());
    is_address || host.eq_ignore_ascii_case("localhost")
}
