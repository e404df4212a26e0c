//! The built-in transport's part in a founding: it shows each peer to which cluster this node belongs, and takes an
//! operator's word. `peers/founding` has the rules.

use std::sync::Arc;
use std::time::Duration;

use thiserror::Error;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::{sleep, timeout};

use super::fault::Fault;
use super::peer_verification::note;
use super::shared::{Stream, TransportState};
use super::status::LinkState;
use super::wire_error::WireError;
use crate::peers::founding::{Belonging, FoundingEvent, FoundingId};

/// From this version of the protocol on, a handshake shows the cluster of each side.
pub(super) const SHOWS_BELONGING: u8 = 6;

/// The bytes of a [`Belonging`], which is filled up with zeros and followed by a checksum.
const SHOWN: usize = 12;

/// How long [`init`] waits for the founders.
const PATIENCE: Duration = Duration::from_secs(10);
/// How often the log says that the cluster has not begun.
const REMINDER: Duration = Duration::from_secs(30);

/// Why [`TcpTransport::init`](super::TcpTransport::init) has founded no cluster. Nothing has changed.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
#[non_exhaustive]
pub enum InitError {
    /// The node belongs to a cluster.
    #[error("this node already belongs to a cluster. A cluster is founded only once")]
    AlreadyFounded,
    /// The node was started to join a cluster.
    #[error("this node was started to join a cluster, so it cannot found one. Ask a founder")]
    NotAFounder,
    /// A founder is silent, refuses this node, or belongs to a cluster. The text names each one, with the reason.
    #[error("no cluster was founded, because not all founders have agreed. {0}")]
    Unconfirmed(String),
}

/// Each side sends its belonging, and reads the other's.
pub(super) async fn exchange(
    shared: &TransportState,
    stream: &mut Stream,
) -> Result<Belonging, Fault> {
    let mut own = postcard::to_vec(&shared.register.belonging()).expect("all lengths are known");
    own.resize(SHOWN, 0);
    own.extend(crc32c::crc32c(&own).to_le_bytes());
    stream.write_all(&own).await.map_err(Fault::of_io)?;
    stream.flush().await.map_err(Fault::of_io)?;

    let mut other = [0; SHOWN + 4];
    stream.read_exact(&mut other).await.map_err(Fault::of_io)?;
    let (shown, checksum) = other.split_at(SHOWN);
    if checksum != crc32c::crc32c(shown).to_le_bytes() {
        return Err(WireError::Checksum.into());
    }
    Ok(postcard::from_bytes(shown).map_err(|_| WireError::Malformed)?)
}

pub(super) async fn init(shared: &TransportState) -> Result<FoundingId, InitError> {
    let register = &shared.register;
    match register.belonging() {
        Belonging::Member(_) => return Err(InitError::AlreadyFounded),
        Belonging::Joining => return Err(InitError::NotAFounder),
        Belonging::Meeting | Belonging::Proposing(_) => {}
    }

    let step = async |event| {
        let noted = note(shared, move |register| register.step(event)).await;
        noted.map_err(|fault| InitError::Unconfirmed(fault.to_string()))
    };
    let found = async {
        step(FoundingEvent::InitBegun).await?;
        // Another call may begin meanwhile, and ask all founders again.
        while register.is_founding() {
            shared.book.wait_until(|_| register.missing_founders().is_empty()).await;
            step(FoundingEvent::Init).await?;
        }
        Ok(())
    };
    timeout(PATIENCE, found).await.unwrap_or(Ok(()))?;

    shared.book.follow_register();
    register.founding().ok_or_else(|| InitError::Unconfirmed(reasons(shared)))
}

/// Why each missing founder is missing.
fn reasons(shared: &TransportState) -> String {
    let reasons = shared.register.missing_founders().into_iter().map(|id| {
        match shared.peer(id).map(|peer| peer.status().link) {
            Some(LinkState::Down(fault)) => format!("Node {id}: {fault}"),
            _ => format!("Node {id} has not answered"),
        }
    });
    reasons.collect::<Vec<_>>().join(". ")
}

/// Says in the log why the cluster has not begun, until it has.
pub(super) async fn warn_while_founding(shared: Arc<TransportState>) {
    sleep(shared.limits.silence).await;
    while shared.register.is_founding() {
        shared.register.warn_of_founding();
        sleep(REMINDER).await;
    }
}
