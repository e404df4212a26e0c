//! Keeps a node safe among peers with other settings. It only takes things away that the protocol may lose
//! anyway: a peer's packets, and the lease.

use quorate_spec::{Duration, Instant, Node, NodeId};

use crate::peers::{AddressBook, Standing};
use crate::runtime::safeguards::Safeguard;

/// The driver's copy of what the peers have said. A peer names its settings before its first packet.
pub(crate) struct PeerAgreement {
    pub(super) book: Option<AddressBook>,
    /// See [`AddressBook::changes`].
    changes: u64,
    pub(super) standing: Standing,
    have_promises_changed: bool,
    /// The lease may rest on another promise than it assumes, until this moment.
    no_lease_until: Instant,
}

impl PeerAgreement {
    pub(crate) fn new(book: Option<AddressBook>) -> PeerAgreement {
        PeerAgreement {
            book,
            changes: 0,
            standing: Standing::default(),
            have_promises_changed: false,
            no_lease_until: Instant(0),
        }
    }

    /// Reads what the peers have said by now.
    fn refresh(&mut self) {
        let Some(book) = self.book.as_ref().filter(|it| it.changes() != self.changes) else {
            return;
        };
        self.changes = book.changes();
        let before = std::mem::replace(&mut self.standing, book.standing());
        let Standing { other_promises, other_promises_seen, .. } = &self.standing;
        if (other_promises, *other_promises_seen)
            != (&before.other_promises, before.other_promises_seen)
        {
            self.have_promises_changed = true;
        }
    }

    /// A step begins. An answer that was given under another promise supports the lease for at most one
    /// election timeout.
    pub(super) fn steps(&mut self, now: impl FnOnce() -> Instant, election_timeout: Duration) {
        self.refresh();
        if std::mem::take(&mut self.have_promises_changed) {
            self.no_lease_until = now().after(election_timeout);
        }
    }

    /// Whether this peer would apply other commands than this node, or one of the two is an old copy.
    pub(super) fn refuses(&mut self, me: NodeId, peer: NodeId) -> bool {
        self.refresh();
        self.standing.other_sessions.contains(&peer) || self.has_old_copy(me, peer)
    }

    pub(super) fn has_old_copy(&self, me: NodeId, peer: NodeId) -> bool {
        [me, peer].iter().any(|id| self.standing.old_copies.contains(id))
            && Safeguard::RefusesOldCopies.is_on()
    }

    /// Whether that node has lost votes or entries, as far as any member knows.
    pub(super) fn objects_to(&self, id: NodeId) -> bool {
        self.book.as_ref().is_some_and(|book| book.objection_to(id).is_some())
    }

    /// Whether all members keep the promise that the lease assumes.
    pub(super) fn allows_lease(&self, node: &Node, now: Instant) -> bool {
        let is_member = |id: &NodeId| node.log().configuration().is_member(*id);
        now >= self.no_lease_until && !self.standing.other_promises.iter().any(is_member)
    }
}
