//! Keeps a node safe among peers with other settings. It only takes things away that the protocol may lose
//! anyway: a peer's packets, and the lease.

use std::sync::Arc;

use quorate_spec::{Envelope, Instant, Node, NodeId};

use crate::peers::promise::confirmed::ConfirmedPromises;
use crate::peers::promise::{PromiseAction, PromiseEvent};
use crate::peers::{AddressBook, Standing};
use crate::runtime::lock::{PlainLock, lock};
use crate::runtime::safeguards::Safeguard;

/// The driver's copy of what the peers have said. A peer names its settings before its first packet.
pub(crate) struct PeerAgreement {
    pub(crate) book: Option<AddressBook>,
    /// See [`AddressBook::has_changed`].
    changes: u64,
    pub(super) standing: Standing,
    /// What the peers without a handshake have said in letters. `None` for a node without leases.
    pub(super) confirmed: Option<Arc<PlainLock<ConfirmedPromises>>>,
}

impl PeerAgreement {
    pub(crate) fn new(book: Option<AddressBook>, confirmed: Option<ConfirmedPromises>) -> Self {
        let confirmed = confirmed.map(|it| Arc::new(PlainLock::new(it)));
        PeerAgreement { book, changes: 0, standing: Standing::default(), confirmed }
    }

    /// Reads what the peers have said by now.
    pub(crate) fn refresh(&mut self) {
        if let Some(book) = &self.book
            && book.has_changed(&mut self.changes)
        {
            self.standing = book.standing();
        }
    }

    /// Whether this peer would apply other commands than this node, or one of the two is an old copy.
    pub(crate) fn refuses(&mut self, me: NodeId, peer: NodeId) -> bool {
        self.refresh();
        self.standing.other_sessions.contains(&peer) || self.has_old_copy(me, peer)
    }

    pub(crate) fn has_old_copy(&self, me: NodeId, peer: NodeId) -> bool {
        let old_copies = &self.standing.old_copies;
        (old_copies.contains(&me) || old_copies.contains(&peer))
            && Safeguard::RefusesOldCopies.is_on()
    }

    /// Whether that node has lost votes or entries, as far as any member knows.
    pub(crate) fn objects_to(&self, id: NodeId) -> bool {
        self.book.as_ref().is_some_and(|book| book.objection_to(id).is_some())
    }

    /// Lets a peer without a handshake support only as much of a lease as its letters have confirmed.
    pub(crate) fn limit_lease(&self, envelope: &mut Envelope) {
        if let Some(confirmed) = &self.confirmed
            && !self.standing.introduced.contains(&envelope.from)
        {
            lock(confirmed).limit(envelope);
        }
    }

    /// Whether all members with a handshake keep the promise that the lease assumes.
    pub(crate) fn allows_lease(&self, node: &Node, now: Instant) -> bool {
        let event = PromiseEvent::Publishing(now, node.log().configuration());
        self.book.as_ref().is_none_or(|it| it.keep_promises(event) == PromiseAction::Proceed)
    }
}
