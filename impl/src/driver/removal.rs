//! Notices that this node was removed from the cluster, so that its clients go elsewhere at once.
//!
//! This only refuses clients. The protocol goes on, because the others may still need this node to
//! complete the change (bug E19).

use std::sync::Arc;

use quorate_spec::{Body, Configuration, Index, Message, Node};
use tracing::warn;

use crate::runtime::members::Members;

/// Keeps [`Members`] up to date.
pub(crate) struct RemovalWatch {
    pub(crate) members: Arc<Members>,
    /// The configuration that `members` shows.
    shown: Configuration,
    /// A node that joins replays configurations without itself, too. But it was in none before them.
    was_member: bool,
    /// The latest committed configuration without this node that a leader has sent. The log refuses that
    /// entry if the node lagged when it was removed.
    dismissed_at: Index,
}

impl RemovalWatch {
    pub(crate) fn new(node: &Node) -> RemovalWatch {
        let was_member = node.log().all_configurations().any(|(_, it)| it.is_member(node.id()));
        let (members, shown) = Default::default();
        let mut watch = RemovalWatch { members, shown, was_member, dismissed_at: Index::ZERO };
        watch.stepped(node);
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

    pub(super) fn stepped(&mut self, node: &Node) {
        let (at, latest) = node.log().latest_configuration();
        if *latest != self.shown {
            self.shown = latest.clone();
            self.members.set(latest.members().collect());
        }
        let is_member = latest.is_member(node.id());
        self.was_member |= is_member;
        // A leader serves until its removal is committed. After a restart, no node knows whether it is.
        let is_removed =
            self.was_member && !node.is_leader() && (!is_member || self.dismissed_at > at);
        if is_removed != self.members.is_removed() {
            self.members.set_removed(is_removed);
            if is_removed {
                warn!("this node was removed from the cluster, and refuses reads and writes");
            }
        }
    }
}
