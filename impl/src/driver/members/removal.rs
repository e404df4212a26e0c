//! Notices that this node was removed from the cluster, so that its clients go elsewhere at once.
//!
//! This only refuses clients. The protocol goes on, because the others may still need this node to
//! complete the change (bug E19).

use std::sync::Arc;

use quorate_spec::{Body, Configuration, Index, Message, Node};
use tracing::warn;

use crate::peers::AddressBook;
use crate::runtime::members::Members;

/// Keeps [`Members`] and the members of the address book up to date.
pub(crate) struct RemovalWatch {
    pub(crate) members: Arc<Members>,
    book: Option<AddressBook>,
    /// The configuration that `members` shows.
    shown: Configuration,
    /// The index of the last committed configuration that the book has.
    settled_at: Option<Index>,
    /// A node that joins replays configurations without itself, too. But it was in none before them.
    was_member: bool,
    /// The latest committed configuration without this node that a leader has sent. The log refuses that
    /// entry if the node lagged when it was removed.
    dismissed_at: Index,
}

impl RemovalWatch {
    pub(crate) fn new(node: &Node, book: Option<AddressBook>) -> RemovalWatch {
        let was_member = node.log().all_configurations().any(|(_, it)| it.is_member(node.id()))
            || book.as_ref().is_some_and(AddressBook::was_member);

        let mut watch = RemovalWatch {
            members: Arc::default(),
            book,
            shown: Configuration::default(),
            settled_at: None,
            was_member,
            dismissed_at: Index::ZERO,
        };

        watch.show(node.log().configuration());
        watch.stepped(node, Index::ZERO);
        watch
    }

    /// Looks at a message before the protocol gets it.
    pub(super) fn received(&mut self, node: &Node, message: &Message) {
        if let Body::AppendEntries { entries, leader_commit, .. } = &message.body
            && let Some((at, configuration)) = entries.configurations.last()
            && at <= leader_commit
            && !configuration.is_member(node.id())
        {
            self.dismissed_at = self.dismissed_at.max(*at);
        }
    }

    fn show(&mut self, latest: &Configuration) {
        self.shown = latest.clone();
        self.members.set(latest.members().collect());
        if let Some(book) = &self.book {
            book.set_members(latest.members().collect());
        }
    }

    /// `told` is the latest committed configuration without this node that a peer has named. So a node
    /// learns of its removal even if the entry was compacted while the node was down.
    pub(super) fn stepped(&mut self, node: &Node, told: Index) {
        let (at, latest) = node.log().latest_configuration();
        if *latest != self.shown {
            self.show(latest);
        }
        if at <= node.commit_index() && self.settled_at != Some(at) {
            self.settle(at, latest);
        }

        let is_member = latest.is_member(node.id());
        self.was_member |= is_member;
        self.dismissed_at = self.dismissed_at.max(told);

        let is_left_out = !is_member || self.dismissed_at > at;
        // A leader serves until its removal is committed. After a restart, no node knows whether it is.
        self.show_removal(self.was_member && is_left_out && !node.is_leader());
    }

    /// Tells the address book that the configuration in the entry `at` is committed.
    fn settle(&mut self, at: Index, committed: &Configuration) {
        self.settled_at = Some(at);
        if let Some(book) = &self.book {
            book.set_settled(at, committed.members().collect());
        }
    }

    fn show_removal(&self, is_removed: bool) {
        if is_removed == self.members.is_removed() {
            return;
        }

        self.members.set_removed(is_removed);
        if is_removed {
            warn!(
                "this node was removed from the cluster, and refuses writes and linearizable reads"
            );
        }
    }
}
