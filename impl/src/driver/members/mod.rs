//! Watches the cluster's members: their settings, their disks, and whether this node is still one of them.

mod agreement;
mod old_copies;
mod removal;

use std::sync::Arc;

use quorate_spec::{Envelope, Instant, Message, Node, Params};

use self::agreement::PeerAgreement;
use self::old_copies::OldCopyWatch;
use self::removal::RemovalWatch;
use crate::peers::AddressBook;
use crate::peers::admission::Ruling;
use crate::peers::promise::confirmed::ConfirmedPromises;
use crate::runtime::lock::PlainLock;
use crate::runtime::members::Members;

/// What the driver knows of the members, beyond the protocol's configuration.
pub(crate) struct MemberWatch {
    pub(super) agreement: PeerAgreement,
    removal: RemovalWatch,
    old_copies: OldCopyWatch,
}

impl MemberWatch {
    /// `run` differs each time that the node starts.
    pub(crate) fn new(
        node: &Node,
        run: u64,
        book: Option<AddressBook>,
        confirmed: Option<ConfirmedPromises>,
    ) -> MemberWatch {
        MemberWatch {
            removal: RemovalWatch::new(node, book.clone()),
            old_copies: OldCopyWatch::new(node, run, book.clone()),
            agreement: PeerAgreement::new(book, confirmed),
        }
    }

    /// The members as clients see them.
    pub(crate) fn shown(&self) -> &Arc<Members> {
        &self.removal.members
    }

    /// Where the peers' letters about their promises go. `None` if the node needs none.
    pub(crate) fn confirmed_promises(&self) -> Option<Arc<PlainLock<ConfirmedPromises>>> {
        self.agreement.confirmed.clone()
    }

    /// Whether this node is the only founder, and waits for an operator's word. No transport keeps it from leading.
    pub(super) fn waits_alone(&self) -> bool {
        let register = self.agreement.book.as_ref().map(AddressBook::register);
        register.is_some_and(|it| it.is_founding() && it.founds_alone())
    }

    /// Whether this node was removed, or runs on an old copy of its directory.
    pub(super) fn is_shut_out(&self) -> bool {
        self.shown().is_removed() || self.shown().is_old_copy()
    }

    /// Whether the protocol may get this message.
    pub(super) fn admits(
        &mut self,
        node: &Node,
        params: &Params,
        envelope: &Envelope,
        now: impl FnOnce() -> Instant,
    ) -> Ruling {
        self.old_copies.admits(node, params, envelope, now)
    }

    /// Looks at a message before the protocol gets it.
    pub(super) fn received(&mut self, node: &Node, message: &Message) {
        self.removal.received(node, message);
    }

    /// Looks at the node after a step. Returns how many members are old copies.
    pub(super) fn stepped(&mut self, node: &Node, params: &Params, now: Instant) -> usize {
        let standing = &self.agreement.standing;
        self.removal.stepped(node, standing.dismissed_at);
        self.old_copies.stepped(node, params, now, &standing.old_copies, &self.removal.members)
    }
}
