//! Opens a connection to another node, and checks that the right node answers.

use std::net::SocketAddr;

use quorate_spec::NodeId;
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::dialer::{Attempts, Dialed};
use super::fault::Fault;
use super::founding::{self, SHOWS_BELONGING};
use super::greeting::{Greeting, Objection, Purpose};
use super::identity::Incarnation;
use super::peer::Peer;
use super::peer_process::Vacancy;
use super::peer_verification::{is_early, take_answer};
use super::shared::{Stream, TransportState};
use super::tls::Security;
use crate::peers::DirectoryId;

/// A connection after the handshake.
pub(crate) struct PeerConnection {
    pub(crate) stream: Stream,
    pub(crate) version: u8,
    /// The current life of the other node.
    pub(crate) incarnation: Incarnation,
    pub(crate) directory: Option<DirectoryId>,
    /// See [`is_early`].
    pub(crate) is_early: bool,
}

/// Connects to the peer at the first of its addresses where it answers. A failure has the reason that the
/// peer has given, or else the reason of the most promising address.
pub(crate) async fn open(
    shared: &TransportState,
    peer: &Peer,
    purpose: Purpose,
) -> Result<PeerConnection, Fault> {
    // The other connections follow the one for packets.
    let is_first = purpose == Purpose::Messages;
    let addresses = if is_first { shared.book.addresses(peer.id) } else { vec![peer.address()] };

    let mut attempts = peer.dialer.dial(addresses.clone());
    let mut faults = Vec::new();
    let mut vacancy = Vacancy::default();
    while let Some(dialed) =
        next_attempt(shared, peer, &mut attempts, is_first && vacancy.is_proven()).await
    {
        vacancy.note(&dialed);
        let Dialed { address, outcome, .. } = dialed;
        let socket = outcome.as_ref().ok().and_then(|stream| stream.peer_addr().ok());
        let greeted = match outcome {
            Ok(stream) => {
                note_ends(shared, peer, &stream);
                let greeting = async {
                    shared.screen.check(&stream).await?;
                    greet(shared, stream, peer.id, purpose).await
                };
                timeout(shared.limits.handshake_patience, greeting)
                    .await
                    .unwrap_or(Err(Fault::Slow))
            }
            Err(error) => {
                Err(Fault::Unreachable { address: address.clone(), error: error.to_string() })
            }
        };
        if is_first {
            let outcome = greeted.as_ref().map(drop);
            shared.book.attempted(peer.id, &address, outcome.map_err(Fault::to_string));
        }

        match greeted {
            Ok(link) => {
                peer.set_address(address);
                if is_first && let Some(socket) = socket {
                    peer.dialer.prove(socket);
                }
                if is_first {
                    peer.process.has_answered(shared, link.incarnation);
                }
                return Ok(link);
            }
            Err(fault) => faults.push((address, fault)),
        }
    }

    let most_telling = faults.into_iter().min_by_key(|(address, fault)| {
        let position = addresses.iter().position(|it| it == address);
        let is_unreachable = matches!(fault, Fault::Unreachable { .. });
        (!is_from_the_peer(fault), position, is_unreachable)
    });
    let (address, fault) = most_telling.ok_or(Fault::Closed)?;
    peer.set_address(address);
    if is_first {
        peer.process.has_not_answered(shared, vacancy.is_vacant()).await;
    }
    Err(fault)
}

/// Once the peer's own socket has refused, a silent address delays that news only for a moment.
async fn next_attempt(
    shared: &TransportState,
    peer: &Peer,
    attempts: &mut Attempts,
    has_refused: bool,
) -> Option<Dialed> {
    if has_refused {
        match timeout(shared.limits.first_backoff, attempts.next()).await {
            Ok(next) => return next,
            Err(_) => peer.process.has_not_answered(shared, true).await,
        }
    }
    attempts.next().await
}

fn is_from_the_peer(fault: &Fault) -> bool {
    let (Fault::Refused(objection) | Fault::TurnedAway(objection)) = fault else { return false };
    !matches!(objection, Objection::WrongNode | Objection::ForeignCluster)
}

/// Stores the machine to which the peer's address has led. A node that listens on all addresses of its own
/// machine learns here which one to announce.
fn note_ends(shared: &TransportState, peer: &Peer, stream: &TcpStream) {
    if let (Ok(own), Ok(reached)) = (stream.local_addr(), stream.peer_addr()) {
        peer.reached(reached.ip());
        shared.book.listens_at(SocketAddr::new(own.ip(), shared.listening.port()).to_string());
    }
}

/// Runs the caller's side of the handshake.
async fn greet(
    shared: &TransportState,
    stream: TcpStream,
    to: NodeId,
    purpose: Purpose,
) -> Result<PeerConnection, Fault> {
    stream.set_nodelay(true).map_err(Fault::of_io)?;
    let mut stream: Stream = match &shared.security {
        Security::Open => Box::new(stream),
        Security::Tls(tls) => {
            let connected = tls.connect(stream, &shared.me.cluster, to).await;
            Box::new(connected.map_err(Fault::of_io)?)
        }
    };

    let greeting = shared.greeting(to, purpose);
    let mut answer = exchange(&greeting, &mut stream).await?;
    let mut shown = None;
    if answer.verdict.is_none() && answer.judge(&shared.me).is_ok_and(|it| it >= SHOWS_BELONGING) {
        shown = Some(founding::exchange(shared, &mut stream).await?);
        answer = Greeting::read(&mut stream).await?;
    }

    Ok(PeerConnection {
        version: take_answer(shared, &greeting, &answer, shown).await?,
        stream,
        incarnation: answer.sender.incarnation,
        directory: answer.sender.directory,
        is_early: is_early(shared, shown),
    })
}

/// Sends the greeting, and reads the answer.
async fn exchange(greeting: &Greeting, stream: &mut Stream) -> Result<Greeting, Fault> {
    // The other side may have closed the connection after it sent the reason, so a failed write
    // is followed by a read too.
    let written = greeting.write(stream).await;
    match Greeting::read(stream).await {
        Ok(answer) => Ok(answer),
        Err(reason @ Fault::Tls(_)) => Err(reason),
        Err(fault) => written.and(Err(fault)),
    }
}
