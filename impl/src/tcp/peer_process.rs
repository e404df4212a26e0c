//! Finds out that a peer's process is gone, as its machine tells at once.
//!
//! A process is gone if nothing listens at any of its addresses, or if another process answers there. Silence
//! is no such sign, and nor is a refused handshake or certificate: a process has answered then.

use std::sync::Mutex;

use quorate_spec::NodeId;
use tokio::time::timeout;

use super::greeting::Purpose;
use super::identity::Incarnation;
use super::shared::TransportState;
use crate::runtime::lock::lock;

/// What the attempts to connect have shown of a peer's process.
pub(crate) struct PeerProcess {
    peer: NodeId,
    seen: Mutex<Seen>,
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

impl PeerProcess {
    pub(crate) fn new(peer: NodeId) -> PeerProcess {
        PeerProcess { peer, seen: Mutex::new(Seen::Nothing) }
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

    /// An attempt has failed. `is_vacant` says whether the system has refused it at each address.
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
        let connection = || shared.seats.connection(self.peer, Purpose::Messages);
        if let Some(mut open) = connection() {
            // The next attempt looks again.
            let _ = timeout(shared.limits.first_backoff, open.changed()).await;
        }
        connection().is_none()
    }

    fn report(&self, shared: &TransportState) {
        // A transport may run without a node.
        let _ = shared.lost_peers.send(self.peer);
    }
}
