//! Finds out that a peer's process is gone, as its machine tells at once.
//!
//! A process is gone if nothing listens where it has last answered or at its other addresses, or if another process
//! answers there. Silence is no such sign, and nor is a refused handshake or certificate: a process has answered then.

use std::io::ErrorKind;

use quorate_spec::NodeId;
use tokio::time::timeout;

use super::dialer::Dialed;
use super::greeting::Purpose;
use super::identity::Incarnation;
use super::shared::TransportState;
use crate::runtime::lock::{PlainLock, lock};

/// What the attempts to connect have shown of a peer's process.
pub(crate) struct PeerProcess {
    peer: NodeId,
    seen: PlainLock<Seen>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Seen {
    /// No process has answered yet. The addresses may be wrong, so a refusal says nothing.
    Nothing,
    Running(Incarnation),
    Gone,
    /// The process was gone, and another one may have started since.
    Unknown,
}

/// What the attempts for one connection say about whether anything listens for the peer.
#[derive(Default)]
pub(crate) struct Vacancy {
    has_connected: bool,
    has_proven_socket_refused: bool,
    /// An address that is silent, or out of this machine's reach, says nothing.
    has_other_failure: bool,
}

impl Vacancy {
    pub(crate) fn note(&mut self, dialed: &Dialed) {
        match &dialed.outcome {
            Ok(_) => self.has_connected = true,
            Err(error) if error.kind() == ErrorKind::ConnectionRefused => {
                self.has_proven_socket_refused |= dialed.is_proven;
            }
            Err(_) => self.has_other_failure = true,
        }
    }

    /// Whether the socket at which the peer has last answered refuses, and no other one has accepted so far.
    pub(crate) fn is_proven(&self) -> bool {
        self.has_proven_socket_refused && !self.has_connected
    }

    /// The verdict after the last attempt.
    pub(crate) fn is_vacant(&self) -> bool {
        self.is_proven() || !(self.has_connected || self.has_other_failure)
    }
}

impl PeerProcess {
    pub(crate) fn new(peer: NodeId) -> PeerProcess {
        PeerProcess { peer, seen: PlainLock::new(Seen::Nothing) }
    }

    pub(crate) fn is_gone(&self) -> bool {
        *lock(&self.seen) == Seen::Gone
    }

    /// This process has passed the handshake.
    pub(crate) fn has_answered(&self, shared: &TransportState, process: Incarnation) {
        let before = std::mem::replace(&mut *lock(&self.seen), Seen::Running(process));
        if matches!(before, Seen::Running(earlier) if earlier != process) {
            self.report(shared);
        }
    }

    /// An attempt has failed. `is_vacant` is the verdict of its [`Vacancy`].
    pub(crate) async fn has_not_answered(&self, shared: &TransportState, is_vacant: bool) {
        let before = *lock(&self.seen);
        if before == Seen::Nothing {
            return;
        }

        if is_vacant && self.has_stopped_sending(shared).await {
            *lock(&self.seen) = Seen::Gone;
            if before != Seen::Gone {
                self.report(shared);
            }
        } else if before == Seen::Gone {
            *lock(&self.seen) = Seen::Unknown;
        }
    }

    /// Whether the peer's own connection ends too. All its packets are in the inbox then. If that connection
    /// stays, the peer lives, and a firewall has refused the attempt.
    async fn has_stopped_sending(&self, shared: &TransportState) -> bool {
        let seat = (self.peer, Purpose::Messages);
        if let Some(end) = shared.seats.disconnection(seat) {
            // The next attempt looks again.
            let _ = timeout(shared.limits.first_backoff, end).await;
        }
        !shared.seats.is_taken(seat)
    }

    fn report(&self, shared: &TransportState) {
        // A transport may run without a node.
        let _ = shared.lost_peers.send(self.peer);
    }
}

#[cfg(test)]
mod tests {
    use tokio::net::{TcpListener, TcpStream};

    use super::*;

    #[tokio::test]
    async fn only_the_proven_socket_outweighs_an_address_that_says_nothing() -> std::io::Result<()>
    {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let refused = Some(ErrorKind::ConnectionRefused);
        let unusable = Some(ErrorKind::AddrNotAvailable);
        let silent = Some(ErrorKind::TimedOut);

        // The proven socket comes first, and `None` is a connection.
        for (errors, is_vacant) in [
            ([refused, refused], true),
            ([refused, unusable], true),
            ([refused, silent], true),
            ([refused, None], false),
            ([unusable, refused], false),
            ([silent, refused], false),
            ([None, refused], false),
        ] {
            let mut vacancy = Vacancy::default();
            for (error, is_proven) in errors.into_iter().zip([true, false]) {
                let outcome = match error {
                    Some(kind) => Err(kind.into()),
                    None => Ok(TcpStream::connect(listener.local_addr()?).await?),
                };
                vacancy.note(&Dialed { address: String::new(), is_proven, outcome });
            }
            assert_eq!(vacancy.is_vacant(), is_vacant, "{errors:?}");
        }
        Ok(())
    }
}
