//! Opens a connection to another node, and checks that the right node answers.

use quorate_spec::NodeId;
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::fault::Fault;
use super::founding;
use super::greeting::{Greeting, Objection, Purpose};
use super::identity::Incarnation;
use super::peer_verification::{OpenedBy, meet};
use super::shared::{Stream, TransportState};
use super::tls::Security;

/// A connection after the handshake.
pub(crate) struct PeerConnection {
    pub(crate) stream: Stream,
    pub(crate) version: u8,
    /// The current life of the other node.
    pub(crate) incarnation: Incarnation,
}

/// Connects to the node at this address.
pub(crate) async fn open(
    shared: &TransportState,
    to: NodeId,
    address: &str,
    purpose: Purpose,
) -> Result<PeerConnection, Fault> {
    let unreachable = |error: String| Fault::Unreachable { address: address.to_owned(), error };
    let stream = timeout(shared.limits.connect_patience, TcpStream::connect(address))
        .await
        .map_err(|_| unreachable("no answer".to_owned()))?
        .map_err(|error| unreachable(error.to_string()))?;
    if let (Some(peer), Ok(reached)) = (shared.peer(to), stream.peer_addr()) {
        peer.reached(reached.ip());
    }
    timeout(shared.limits.handshake_patience, greet(shared, stream, to, purpose))
        .await
        .unwrap_or(Err(Fault::Slow))
}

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
    let written = Greeting::new(&shared.me, to, purpose).write(&mut stream).await;
    let answer = match (written, Greeting::read(&mut stream).await) {
        (_, Ok(answer)) => answer,
        // The other side may have closed the connection after it sent the reason.
        (_, Err(said @ Fault::Tls(_))) | (Ok(()), Err(said)) | (Err(said), Err(_)) => {
            return Err(said);
        }
    };
    // A node that answers "not yet" also sends its identity. This node saves it before it ends the
    // attempt.
    if let Some(objection) = answer.verdict.filter(|it| !it.is_not_yet()) {
        return Err(Fault::Refused(objection));
    }
    let version = answer.judge(&shared.me).map_err(Fault::TurnedAway)?;
    if answer.sender.id != to {
        return Err(Fault::TurnedAway(Objection::WrongNode));
    }
    meet(shared, &answer.sender, OpenedBy::Out).await.map_err(|unmet| unmet.fault)?;
    // Every other answer shows that the other node has saved this node's directory.
    if answer.verdict != Some(Objection::NotMet) {
        founding::confirmed_by(shared, to).await?;
    }
    match answer.verdict {
        Some(objection) => Err(Fault::Refused(objection)),
        None if founding::is_in_progress(shared) => Err(Fault::TurnedAway(Objection::Founding)),
        None => Ok(PeerConnection { stream, version, incarnation: answer.sender.incarnation }),
    }
}
