//! Accepts Redis clients, up to a limit.

use std::collections::VecDeque;
use std::io::{self, Write};
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use socket2::{SockRef, TcpKeepalive};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{sleep, timeout};
use tracing::{debug, warn};

use super::access::ClientAccess;
use super::connection;
use super::proposals::Proposals;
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
    pub(super) access: Arc<ClientAccess>,
    pub(super) stopping: watch::Receiver<bool>,
    /// Whether the client has finished the handshake and given the password, as far as the port needs them.
    pub(super) is_admitted: Arc<AtomicBool>,
}

/// Accepts clients until the server stops, then waits for their last replies.
pub(crate) async fn accept(
    listener: TcpListener,
    proposals: Arc<Proposals>,
    access: Arc<ClientAccess>,
    mut stops: watch::Receiver<bool>,
    most: usize,
) {
    let (mut served, mut id) = (JoinSet::new(), 0);
    // From the oldest on. Some have been admitted or have left since.
    let mut strangers = VecDeque::<(AbortHandle, Arc<AtomicBool>)>::new();
    loop {
        let accepted = tokio::select! {
            biased;
            _ = stops.wait_for(|stopping| *stopping) => break,
            Some(_) = served.join_next() => continue,
            accepted = listener.accept() => accepted,
        };
        let Ok((stream, from)) =
            accepted.inspect_err(|error| warn!(%error, "cannot accept a client, trying again"))
        else {
            sleep(Duration::from_millis(100)).await;
            continue;
        };
        if served.len() >= most || strangers.len() > 2 * most {
            strangers
                .retain(|(task, is_admitted)| !task.is_finished() && !is_admitted.load(Relaxed));
        }
        if served.len() >= most {
            // Connections without the password must not keep out a client that has it.
            let Some((oldest, _)) = strangers.pop_front() else {
                let refusal = b"-ERR max number of clients reached\r\n";
                // The client may have gone.
                let _ = stream.into_std().and_then(|mut stream| stream.write_all(refusal));
                continue;
            };
            oldest.abort();
            served.join_next().await;
        }
        id += 1;
        proposals.counters.connections.fetch_add(1, Relaxed);
        let is_admitted =
            Arc::new(AtomicBool::new(!access.has_password() && access.tls().is_none()));
        let client = NewClient {
            id,
            address: from.ip().to_canonical(),
            proposals: Arc::clone(&proposals),
            access: Arc::clone(&access),
            stopping: stops.clone(),
            is_admitted: Arc::clone(&is_admitted),
        };
        // An error only means that the client has gone.
        strangers.push_back((served.spawn(serve(stream, client)), is_admitted));
    }
    drop(listener);
    while served.join_next().await.is_some() {}
}

async fn serve(stream: TcpStream, client: NewClient) -> io::Result<()> {
    stream.set_nodelay(true)?;
    SockRef::from(&stream).set_tcp_keepalive(&KEEPALIVE)?;
    let stream: Box<dyn ClientStream> = match client.access.tls() {
        None => Box::new(stream),
        Some(tls) => {
            let shaken = timeout(HANDSHAKE, Box::pin(tls.accept(stream))).await?;
            Box::new(shaken.inspect_err(|error| {
                client.proposals.counters.refused_handshakes.fetch_add(1, Relaxed);
                debug!(%error, "the TLS handshake of a client has failed");
            })?)
        }
    };
    client.is_admitted.store(!client.access.has_password(), Relaxed);
    let account = client.proposals.budget.open(client.id);
    let socket = ClientSocket::new(stream, Arc::clone(&account), Arc::clone(&client.is_admitted));
    connection::serve(socket, &account, client).await
}
