//! Accepts Redis clients, up to a limit.

use std::collections::VecDeque;
use std::io::{self, Write};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use socket2::{SockRef, TcpKeepalive};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{sleep, timeout};
use tracing::{debug, warn};

use super::access::ClientAccess;
use super::closings::CloseReason;
use super::connection;
use super::passwords::Login;
use super::planned_stop::{PlannedStop, StopStage};
use super::proposals::Proposals;
use super::sentinel_port::SentinelPort;
use super::socket::{ClientSocket, ClientStream};

/// How long a TLS handshake may take.
const HANDSHAKE: Duration = Duration::from_secs(10);
/// After a minute of silence, the system probes the client every ten seconds.
const KEEPALIVE: TcpKeepalive =
    TcpKeepalive::new().with_time(Duration::from_secs(60)).with_interval(Duration::from_secs(10));

/// What a new connection needs.
pub(super) struct NewClient {
    pub(super) id: u64,
    pub(super) address: IpAddr,
    pub(super) proposals: Arc<Proposals>,
    pub(super) sentinel: Option<Arc<SentinelPort>>,
    pub(super) access: Arc<ClientAccess>,
    pub(super) login: Arc<Login>,
    pub(super) stop: Arc<PlannedStop>,
    /// Whether the client has finished the handshake and given the password, as far as the port needs them.
    pub(super) is_admitted: Arc<AtomicBool>,
}

/// A connection that was not admitted when the node last looked.
struct Stranger {
    task: AbortHandle,
    address: IpAddr,
    is_admitted: Arc<AtomicBool>,
}

/// Accepts clients until the server stops, then waits for their last replies.
pub(crate) async fn accept(
    listener: TcpListener,
    sentinel_listener: Option<TcpListener>,
    proposals: Arc<Proposals>,
    access: Arc<ClientAccess>,
    stop: Arc<PlannedStop>,
    most: usize,
) {
    let mut served = JoinSet::new();
    let mut id = 0;
    // From the oldest on. Some have been admitted or have left since.
    let mut strangers = VecDeque::<Stranger>::new();

    loop {
        let (accepted, sentinel) = tokio::select! {
            biased;
            () = stop.reached(StopStage::Closing) => break,
            Some(_) = served.join_next() => continue,
            accepted = listener.accept() => (accepted, None),
            Some(accepted) = accept_at(sentinel_listener.as_ref()) => {
                (accepted, proposals.sentinel.port.clone())
            }
        };
        let (stream, from) = match accepted {
            Ok(accepted) => accepted,
            Err(error) => {
                warn!(%error, "cannot accept a client, trying again");
                sleep(Duration::from_millis(100)).await;
                continue;
            }
        };
        let address = from.ip().to_canonical();

        if served.len() >= most || strangers.len() / 2 > most {
            strangers.retain(|it| !it.task.is_finished() && !it.is_admitted.load(Relaxed));
        }
        if served.len() >= most {
            let closed = &proposals.counters.closed;
            // Connections without the password must not keep out a client that has it.
            let Some(oldest) = strangers.pop_front() else {
                closed.note(address, CloseReason::TooManyClients, "the node has too many clients");
                refuse(stream);
                continue;
            };

            let why = "the node has too many clients, and this one has not given the password";
            closed.note(oldest.address, CloseReason::TooManyClients, why);
            oldest.task.abort();
            served.join_next().await;
        }

        id += 1;
        proposals.counters.connections.fetch_add(1, Relaxed);
        let is_open_port = !access.has_password() && access.tls().is_none();
        let is_admitted = Arc::new(AtomicBool::new(is_open_port));
        let client = NewClient {
            id,
            address,
            sentinel,
            proposals: Arc::clone(&proposals),
            access: Arc::clone(&access),
            login: Arc::default(),
            stop: Arc::clone(&stop),
            is_admitted: Arc::clone(&is_admitted),
        };
        // An error only means that the client has gone.
        let task = served.spawn(serve(stream, client));
        strangers.push_back(Stranger { task, address, is_admitted });
    }

    drop((listener, sentinel_listener));
    while served.join_next().await.is_some() {}
}

async fn accept_at(listener: Option<&TcpListener>) -> Option<io::Result<(TcpStream, SocketAddr)>> {
    Some(listener?.accept().await)
}

fn refuse(stream: TcpStream) {
    let refusal = b"-ERR max number of clients reached\r\n";
    // The client may have gone.
    let _ = stream.into_std().and_then(|mut stream| stream.write_all(refusal));
}

async fn serve(stream: TcpStream, client: NewClient) -> io::Result<()> {
    stream.set_nodelay(true)?;
    SockRef::from(&stream).set_tcp_keepalive(&KEEPALIVE)?;

    let stream: Box<dyn ClientStream> = match client.access.tls() {
        None => Box::new(stream),
        Some(tls) => {
            let shaken = timeout(HANDSHAKE, Box::pin(tls.accept(stream))).await;
            let shaken = shaken.unwrap_or_else(|late| Err(late.into()));
            Box::new(shaken.inspect_err(|error| note_failed_handshake(&client, error))?)
        }
    };
    client.is_admitted.store(!client.access.has_password(), Relaxed);

    let account = client.proposals.budget.open(client.id);
    let socket = ClientSocket::new(stream, Arc::clone(&account), Arc::clone(&client.is_admitted));
    let login = Arc::clone(&client.login);
    let proposals = Arc::clone(&client.proposals);
    let address = client.address;

    tokio::select! {
        // No request may run after the reload. No error is sent, because a write that is under way may still apply.
        biased;
        () = login.revoked() => {
            let why = "its password has been removed";
            proposals.counters.closed.note(address, CloseReason::RemovedPassword, why);
            Ok(())
        }
        served = connection::serve(socket, &account, client) => served,
    }
}

impl Proposals {
    pub(crate) fn count_wrong_password(&self) {
        self.counters.wrong_passwords.fetch_add(1, Relaxed);
    }
}

fn note_failed_handshake(client: &NewClient, error: &io::Error) {
    let counters = &client.proposals.counters;
    counters.refused_handshakes.fetch_add(1, Relaxed);

    let why = format!("the TLS handshake has failed: {error}");
    match error.kind() {
        // The client has closed the connection, as a load balancer's check does.
        io::ErrorKind::UnexpectedEof | io::ErrorKind::ConnectionReset => debug!("{why}"),
        _ => counters.closed.note(client.address, CloseReason::Handshake, &why),
    }
}
